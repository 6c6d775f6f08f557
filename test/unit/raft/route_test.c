#include "raft/requests/route.h"

#include <stdio.h>

#include "base/pile.h"
#include "unit/lib/stage.h"

static struct pile *watcher;

static struct sim *open_watched(int count)
{
    static struct node_settings settings;
    sim_configure(&settings, 1, count);
    watcher = pile_new();
    settings.watcher = watcher;
    return stage_open_with(&settings);
}

static void close_watched(struct sim *sim)
{
    pile_free(watcher);
    stage_close(sim);
}

/* Takes the watcher's next LETTER_STATUS, as text: "LEADER in 1, leader 1, open". "": there is none. Sets *view. */
static const char *next_status(uint64_t *view)
{
    static char text[100];
    int64_t now_us;
    struct letter *letter = pile_try(watcher, LANE_CLIENTS, &now_us);
    if (letter == NULL)
        return "";
    const struct status *status = letter->status;
    cr_assert_eq(letter->kind, LETTER_STATUS);
    *view = status->view;
    snprintf(text, sizeof text, "%s in %d, leader %d%s", status->role, (int)status->term, status->leader_id,
             status->open ? ", open" : "");
    letter_free(letter);
    return text;
}

/* The newest status, whatever came before it. */
static const char *last_status(uint64_t *view)
{
    static char last[100];
    const char *next;
    last[0] = '\0';
    while ((next = next_status(view))[0] != '\0')
        snprintf(last, sizeof last, "%s", next);
    return last;
}

/* A follower of member 2 in term 1 that knows that the cluster is born. */
static struct sim *open_follower(uint64_t *view)
{
    struct sim *sim = open_watched(3);
    stage_meet_all(sim);
    stage_server(sim)->cluster_uuid.bytes[0] = 1;
    stage_deliver(sim, REQUEST_APPEND_ENTRIES, 2, 1);
    cr_assert_str_eq(last_status(view), "FOLLOWER in 1, leader 2, open");
    return sim;
}

/* ---- The present route ---- */

Test(route, leads_to_this_node_once_it_leads_a_cluster_that_is_born)
{
    uint64_t view;
    struct sim *sim = open_watched(3);
    stage_unborn_leader(sim);
    cr_assert_str_eq(last_status(&view), "LEADER in 1, leader 1");
    stage_acknowledge(sim, 2, 1, 1);
    cr_assert_str_eq(last_status(&view), "LEADER in 1, leader 1, open");
    close_watched(sim);
}

Test(route, is_closed_when_the_node_stops)
{
    uint64_t view;
    struct sim *sim = open_watched(3);
    stage_leader(sim);
    stage_ask_command(sim, 1, "add 1"); /* so that it does not stop at once */
    last_status(&view);
    sim_stop(sim, 1);
    sim_settle(sim);
    cr_assert(sim_lives(sim, 1));
    cr_assert_str_eq(last_status(&view), "LEADER in 1, leader 1");
    close_watched(sim);
}

Test(route, is_closed_for_a_candidate)
{
    uint64_t view;
    struct sim *sim = open_follower(&view);
    stage_pre_candidate(sim);
    cr_assert_str_eq(last_status(&view), "CANDIDATE in 1, leader 2");
    close_watched(sim);
}

Test(route, needs_both_bulk_connections_with_the_leader)
{
    uint64_t view, open;
    struct sim *sim = open_follower(&open);
    sim_lose_peer(sim, 1, 2, CHANNEL_CLIENTS);
    cr_assert_str_eq(last_status(&view), "FOLLOWER in 1, leader 2");
    sim_reach_peer(sim, 1, 2, CHANNEL_CLIENTS);
    cr_assert_str_eq(last_status(&view), "FOLLOWER in 1, leader 2, open");
    cr_assert_eq(view, open + 2, "each change has its own number");
    sim_close_channel(sim, 1, 2, CHANNEL_CLIENTS);
    cr_assert_str_eq(last_status(&view), "FOLLOWER in 1, leader 2");
    sim_open_channel(sim, 1, 2, CHANNEL_CLIENTS);
    cr_assert_str_eq(last_status(&view), "FOLLOWER in 1, leader 2, open");
    cr_assert_eq(view, open + 4);
    close_watched(sim);
}

Test(route, is_closed_while_the_leader_may_be_dead)
{
    uint64_t view;
    struct sim *sim = open_follower(&view);
    sim_close_peer(sim, 1, 2);
    cr_assert_str_eq(next_status(&view), "FOLLOWER in 1, leader 2");
    close_watched(sim);
}

Test(route, changes_with_the_term_even_if_the_leader_stays)
{
    uint64_t view, before;
    struct sim *sim = open_follower(&before);
    stage_deliver(sim, REQUEST_APPEND_ENTRIES, 2, 2);
    cr_assert_str_eq(last_status(&view), "FOLLOWER in 2, leader 2, open");
    cr_assert_gt(view, before);
    close_watched(sim);
}

Test(route, does_not_depend_on_members_that_do_not_lead)
{
    uint64_t view;
    struct sim *sim = open_follower(&view);
    sim_lose_peer(sim, 1, 3, CHANNEL_CLIENTS);
    sim_close_channel(sim, 1, 3, CHANNEL_CLIENTS);
    stage_deliver(sim, REQUEST_APPEND_ENTRIES, 2, 1);
    cr_assert_str_eq(next_status(&view), "");
    close_watched(sim);
}

/* ---- Who is told ---- */

Test(route, is_reported_to_the_watcher_from_the_start)
{
    uint64_t view;
    struct sim *sim = open_watched(3);
    cr_assert_str_eq(next_status(&view), "FOLLOWER in 0, leader -1");
    cr_assert_eq(view, 1);
    cr_assert_str_eq(next_status(&view), "");
    close_watched(sim);
}

Test(route, names_the_leader_when_it_refuses_a_request)
{
    struct sim *sim = stage_open(3);
    stage_propose_line(sim, 1, "add 1");
    cr_assert_str_eq(stage_reply(sim), "1 NOT_EXECUTED 0 leader=-1");
    stage_follower(sim);
    stage_propose_line(sim, 2, "add 1");
    cr_assert_str_eq(stage_reply(sim), "2 NOT_EXECUTED 0 leader=2");
    sim_run_us(sim, 301 * US);
    cr_assert_eq(stage_server(sim)->role, CANDIDATE);
    stage_propose_line(sim, 3, "add 1");
    cr_assert_str_eq(stage_reply(sim), "3 NOT_EXECUTED 0 leader=2", "it has heard of no other leader");
    stage_close(sim);
}

Test(route, refuses_requests_to_a_leader_without_a_state_machine)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    stage_server(sim)->settings.machine = NULL;
    stage_propose_line(sim, 1, "add 1");
    cr_assert_str_eq(stage_reply(sim), "1 NOT_EXECUTED 0 leader=-1", "the leader does not name itself");
    stage_close(sim);
}
