#include "raft/housekeeping.h"

#include "base/memory.h"
#include "raft/inbox.h"
#include "raft/members/roster.h"
#include "raft/report/reports.h"
#include "raft/requests/dispatch.h"

/* ---- The start ---- */

void housekeeping_init(struct server *server)
{
    server->machine.deadline_us = MAILRAFT_NO_DEADLINE;
    server->forwarding.due_us = CLOCK_NEVER;
    slots_init(&server->forwarding.requests, sizeof(struct forwarded));
    roster_begin(server);
}

void housekeeping_begin(struct server *server, struct snapshot *snapshot)
{
    scrub_begin(server);
    membership_compare(server);
    membership_warn(server);
    compaction_begin(server, snapshot);
    if (snapshot->index != 0) { /* the state begins with it, and all its entries are committed */
        membership_take_uuid(server, &snapshot->cluster_uuid);
        commit_load(server, snapshot);
    }
    namesakes_begin(server);
}

/* ---- Around each wait ---- */

void housekeeping_look_at_route(struct server *server)
{
    forward_expire(server);
    bool changed = route_update(server);
    if (changed)
        forward_leave_behind(server);
    if (changed || server->routing.members_changed)
        route_tell(server);
}

int64_t housekeeping_before_wait(struct server *server)
{
    /* 1. Judge our standing: who leads, whether there is a second cluster, whether we keep up, which links work. */
    evidence_review(server);
    succession_watch(server);
    namesakes_go_on(server);
    level_floor_go_on(server);
    catchup_go_on(server);
    overflow_go_on(server);
    int64_t probe_us = links_go_on(server);

    /* 2. Serve the clients, whose route depends on that. While a ballot is being saved, nothing is known of the new
     * term, so the route stays as it is. */
    if (!server->waiting)
        housekeeping_look_at_route(server);
    trials_check(server);
    backlog_report(server);
    late_forwards_poll(server);
    int64_t heartbeat_us = backpressure_go_on(server);
    int64_t barrier_us = barriers_go_on(server);

    /* 3. Look after the disk, the peers and the memory. Healing may ask for a snapshot, so compaction follows it. */
    healing_go_on(server);
    compaction_go_on(server);
    roster_sweep(server);
    applier_check_fragmentation(server->applier);
    int64_t scrub_us = scrub_go_on(server);

    /* 4. Show operators the result. */
    int64_t due_us = clock_earlier(clock_earlier(probe_us, scrub_us), clock_earlier(barrier_us, heartbeat_us));
    return clock_earlier(clock_earlier(due_us, interruptions_due_us(server)), publish_status(server));
}

void housekeeping_after_wait(struct server *server)
{
    server_watch_machine(server);
    evidence_watch(server);
    if (interruptions_watch(server) && !server->waiting)
        housekeeping_look_at_route(server);
    if (server->letter != NULL)
        publish_letter(server);
}

/* ---- Letters ---- */

static void note_uuid(struct server *server)
{
    char text[ID_TEXT_MAX];
    server->cluster_uuid = server->letter->cluster_uuid;
    log_info(server->log, "The cluster is born cluster_uuid=%s", id_format(server->cluster_uuid.bytes, text));
}

void housekeeping_open_letter(struct server *server)
{
    const struct letter *letter = server->letter;
    switch (letter->kind) {
    case LETTER_NAMESAKE:
        namesakes_note(server);
        break;
    case LETTER_FLOWING:
        if (letter->link.peer == server->leader_id) /* large entries may be arriving */
            server->forwarding.log_moved_us = server->now_us;
        route_flows(server);
        dispatch_flows(server);
        break;
    case LETTER_UUID_SAVED:
        note_uuid(server);
        break;
    case LETTER_SYNC_TESTED:
        disk_check_synced(server);
        break;
    case LETTER_SNAPSHOT_SAVED:
        if (letter->saved.received)
            install_saved(server);
        else
            compaction_saved(server);
        break;
    case LETTER_SNAPSHOT_BAD:
        healing_found_in_snapshot(server, letter->number, letter->error);
        break;
    case LETTER_SCRUBBED:
        scrub_answered(server);
        break;
    case LETTER_PART_READ:
        install_read(server);
        break;
    case LETTER_PART_SAVED:
        install_saved_part(server);
        break;
    case LETTER_TRIED:
        trials_tried(server);
        break;
    case LETTER_OWN_ANSWERS:
        tags_answered_many(server);
        break;
    case LETTER_REPLY:
        if (letter->reply.link.peer != 0)
            dispatch_reply(server);
        else if (letter->number != 0)
            tags_answered(server);
        else
            trials_settle(server);
        break;
    case LETTER_STATUS_WANTED:
        if (letter->proposer.pile != NULL)
            route_send_status(server, letter->proposer.pile);
        else
            route_tell(server);
        break;
    case LETTER_SAVE_WANTED:
        compaction_ask(server);
        break;
    case LETTER_SAVE_AWAITED:
        server->compaction.is_awaited = server->compaction.status.saving || server->compaction.status.asked;
        break;
    case LETTER_REWRITE_WANTED:
        rewrite_ask(server);
        break;
    case LETTER_FILE_BEGUN:
        rewrite_file_begun(server);
        break;
    case LETTER_FILES_REMOVED:
        server->compaction.removed_file = letter->number;
        break;
    case LETTER_FETCH:
        if (letter->fetch.is_log)
            server->letter->fetch.place = raft_log_durable_run(&server->raft_log, letter->fetch.previous);
        keeper_fetch(server->keeper, letter->number, &letter->fetch);
        break;
    case LETTER_DIARIES_WANTED:
        reports_gather_diaries(server);
        break;
    case LETTER_CLIENTS_WANTED:
        reports_gather_clients(server);
        break;
    case LETTER_CLIENTS_LISTED:
        reports_send_clients(server, letter->link.peer, letter->number, &server->letter->large);
        break;
    case LETTER_HISTORY:
        server->compaction.history = letter->history;
        break;
    case LETTER_ROOM:
        room_note(server);
        break;
    default: /* the node takes the other kinds, before the server starts and after it has stopped */
        break;
    }
}

/* ---- The end ---- */

/* Refuses the requests of clients that are still on the pile. */
static void refuse_mail(struct server *server)
{
    inbox_drop(server);
    backpressure_release(server);
    while ((server->letter = pile_try(server->pile, LANE_CLIENTS, &server->now_us)) != NULL) {
        enum letter_kind kind = server->letter->kind;
        if (kind == LETTER_PROPOSE || kind == LETTER_READ || kind == LETTER_BARRIER || kind == LETTER_REPLICAS ||
            kind == LETTER_ADMIN)
            route_refuse(server, &server->letter->proposer);
        inbox_drop(server);
    }
}

void housekeeping_fini(struct server *server)
{
    proposals_abandon(server);
    reads_abandon(server);
    barriers_fini(server);
    trials_fini(server);
    forward_fini(server);
    dispatch_fini(server);
    tags_fini(server);
    refuse_mail(server);
    memory_free(server->proposals.pending);
    buffer_fini(&server->proposals.command);
    diary_fini(&server->diary);
    remnant_fini(&server->healing.remnant);
}
