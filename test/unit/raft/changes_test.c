/* The node leads the voters 1, 2 and 3. Node 4 is connected, but is not a member. */
#include "raft/members/changes.h"

#include <string.h>

#include "unit/lib/played_peers.h"

static struct sim *sim;

static raft_index last_index(void)
{
    return raft_log_last_index(&stage_server(sim)->raft_log);
}

/* Nodes 2 to last_id acknowledge the whole log, until the leader appends no more. */
static void acknowledge(raft_id last_id)
{
    for (raft_index last = 0; last < last_index();) {
        last = last_index();
        for (raft_id id = 2; id <= last_id; id++)
            stage_acknowledge(sim, id, 1, last);
    }
}

/* Sends a request three times, as a session would. Returns the stage that it has reached. */
static enum admin_stage pursue(struct admin *admin, raft_id last_id)
{
    for (int i = 0; i < 3 && admin->stage < ADMIN_DONE; i++) {
        stage_admin(sim, admin);
        acknowledge(last_id);
    }
    return admin->stage;
}

static void expect_refusal(enum admin_verb verb, raft_id id, raft_id leaving_id, const char *reason)
{
    struct admin admin = {verb, ADMIN_NEW, id, leaving_id, 0};
    const char *text = stage_admin(sim, &admin);
    cr_assert(strstr(text, reason) != NULL, "%s", text);
    cr_assert(admin.stage == ADMIN_NEW || admin.stage == ADMIN_REFUSED);
}

static bool is_shown(const char *part)
{
    return strstr(stage_admin(sim, &(struct admin){.verb = ADMIN_MEMBERS}), part) != NULL;
}

static void begin(void)
{
    sim = stage_open(4);
    stage_leader(sim);
    cr_assert_eq(pursue(&(struct admin){ADMIN_CHANGE, ADMIN_NEW, 0, 4, 0}, 3), ADMIN_DONE);
}

static void end(void)
{
    stage_close(sim);
}

TestSuite(changes, .init = begin, .fini = end);

Test(changes, that_cannot_work_are_refused_with_a_reason)
{
    expect_refusal(0, 0, 0, "does not understand");
    expect_refusal(ADMIN_CHANGE, 2, 0, "node 2 is a voter already");
    expect_refusal(ADMIN_CHANGE, 5, 0, "node 5 is not connected to leader 1");
    expect_refusal(ADMIN_CHANGE, 0, 4, "node 4 is not a member");
    expect_refusal(ADMIN_CHANGE, 2, 2, "cannot replace itself");
    expect_refusal(ADMIN_ADD_LEARNER, 3, 0, "node 3 is a member already");
    expect_refusal(ADMIN_CANCEL, 0, 0, "no change is under way");
    expect_refusal(ADMIN_TRANSFER, 4, 0, "node 4 is not a voter");
    sim_introduction(sim, 1, 4)->memory_bytes_max = 1;
    sim_connect_peer(sim, 1, 4, 99, 1);
    expect_refusal(ADMIN_CHANGE, 4, 0, "max_memory_bytes of node 4 is 1");
    struct message full = stage_acknowledgement(sim, 3, CHANNEL_BULK, last_index());
    full.room = MAILRAFT_ROOM_SHORT;
    sim_deliver(sim, 1, &full);
    expect_refusal(ADMIN_CHANGE, 0, 2, "too few voters answer");
    stage_acknowledge(sim, 3, 1, last_index());
    sim_close_peer(sim, 1, 3);
    expect_refusal(ADMIN_CHANGE, 0, 2, "too few voters answer");
    expect_refusal(ADMIN_TRANSFER, 3, 0, "node 3 is not ready to lead");
    for (raft_id id = 3; id >= 2; id--)
        cr_assert_eq(pursue(&(struct admin){ADMIN_CHANGE, ADMIN_NEW, 0, id, 0}, 2), ADMIN_DONE);
    expect_refusal(ADMIN_CHANGE, 0, 1, "node 1 is the only voter");
}

Test(changes, wait_until_the_new_node_has_caught_up_and_may_be_asked_for_again)
{
    struct admin first = {ADMIN_CHANGE, ADMIN_NEW, 4, 2, 0}, again = first;
    cr_assert_eq(pursue(&first, 3), ADMIN_BEGUN);
    cr_assert(is_shown("id=4 role=learner peer=node4:7100 client=- state=behind "));
    cr_assert(is_shown("change=leaving\nid=3"));
    expect_refusal(ADMIN_CHANGE, 0, 3, "another change is under way");
    struct message loading = stage_acknowledgement(sim, 4, CHANNEL_BULK, last_index());
    loading.loading = true;
    sim_deliver(sim, 1, &loading);
    cr_assert(is_shown("id=4 role=learner peer=node4:7100 client=- state=snapshot "));
    cr_assert_eq(pursue(&again, 4), ADMIN_DONE);
    cr_assert_eq(pursue(&first, 4), ADMIN_DONE);
    cr_assert(is_shown("id=4 role=voter") && !is_shown("id=2") && !is_shown("change="));
}

Test(changes, that_are_cancelled_leave_the_members_as_they_were)
{
    for (int was_learner = 0; was_learner < 2; was_learner++) {
        struct admin replace = {ADMIN_CHANGE, ADMIN_NEW, 4, 2, 0};
        if (was_learner)
            cr_assert_eq(pursue(&(struct admin){ADMIN_ADD_LEARNER, ADMIN_NEW, 4, 0, 0}, 4), ADMIN_DONE);
        stage_admin(sim, &replace);
        stage_admin(sim, &replace); /* the session does not hear that its entry was committed */
        acknowledge(3);
        cr_assert_eq(pursue(&(struct admin){.verb = ADMIN_CANCEL}, 3), ADMIN_DONE);
        cr_assert_str_eq(stage_admin(sim, &replace), "the change was cancelled");
        cr_assert(is_shown("id=2 role=voter") && !is_shown("change="));
        cr_assert_eq(is_shown("id=4 role=learner"), was_learner);
    }
}

/* Node 3 has just failed, and the leader has not noticed it yet. */
Test(changes, remove_no_voter_until_a_majority_of_the_rest_has_answered_since)
{
    struct admin admin = {ADMIN_CHANGE, ADMIN_NEW, 0, 2, 0};
    cr_assert_eq(pursue(&admin, 2), ADMIN_BEGUN);
    cr_assert(is_shown("id=2 role=voter"));
    cr_assert_eq(pursue(&admin, 3), ADMIN_DONE);
}
