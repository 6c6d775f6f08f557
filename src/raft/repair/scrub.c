#include "raft/repair/scrub.h"

#include "raft/server.h"

#define FIRST_PASS_US 60000000 /* after the start, unless the interval is shorter */
#define RETRY_US      5000000  /* after a stage was given up, unless the interval is shorter */
#define PAUSE_FACTOR  100      /* a pause lasts this many times as long as the work before it */
#define HALVINGS_MAX  3        /* of the pauses, one for each attempt that was given up */
#define MAIL_US       200      /* the work of waking two threads for a step */
#define STEP_US_MAX   1000     /* the process may have stood still during a step of the applier */
#define BYTES_PER_US  1000 /* the work of reading a file goes by its size, because waiting for the disk is no work */

static void wait_at_most(struct server *server, int64_t us)
{
    server->scrub.due_us = server->now_us + clock_earlier(us, server->settings.scrub_interval_us);
}

void scrub_begin(struct server *server)
{
    server->scrub = (struct scrub){.stage = SCRUB_RESTING, .due_us = CLOCK_NEVER};
    if (server->settings.scrub_interval_us > 0)
        wait_at_most(server, FIRST_PASS_US);
}

/* ---- Stages ---- */

static void enter(struct server *server, enum scrub_stage stage)
{
    struct scrub *scrub = &server->scrub;
    scrub->stage = stage;
    scrub->has_stepped = false;
    scrub->given_up = 0;
    scrub->next_index = 0;
    scrub->last_index = server->raft_log.durable_index;
}

static void begin_pass(struct server *server)
{
    server->scrub.began_us = server->now_us;
    server->scrub.bytes = 0;
    enter(server, SCRUB_MEMORY);
}

static void end_pass(struct server *server)
{
    struct scrub *scrub = &server->scrub;
    scrub->ended_wall_us = clock_wall_us();
    scrub->took_us = server->now_us - scrub->began_us;
    scrub->due_us = server->now_us + server->settings.scrub_interval_us;
    server->publishing.due_us = 0;
    log_debug(server->log, "Scrubbed bytes=%" PRIu64 " took_ms=%.1f", scrub->bytes, (double)scrub->took_us / 1000);
    enter(server, SCRUB_RESTING);
}

/* Returns the letter for a step. Nothing is due until it has come back. */
static struct letter *new_step(struct server *server)
{
    struct letter *letter = letter_new(LETTER_SCRUB);
    letter->scrub.is_first = !server->scrub.has_stepped;
    server->scrub.has_stepped = true;
    server->scrub.due_us = CLOCK_NEVER;
    return letter;
}

/* An attempt that has begun goes on until the applier ends it. */
static void scrub_memory(struct server *server)
{
    bool has_state =
        server->applied_index > 0 && !server->digests.parted && applier_has_snapshots(server->settings.machine);
    bool is_checked = server->compaction.checked_us >= server->scrub.began_us;
    if (server->scrub.has_stepped || (has_state && !is_checked))
        applier_scrub(server->applier, new_step(server));
    else
        enter(server, SCRUB_SNAPSHOT);
}

static void scrub_snapshot(struct server *server)
{
    bool has_good_one = server->compaction.status.index > 0 && server->healing.snapshot_index == 0;
    if (!server->healing.standing.is_aligned)
        end_pass(server);
    else if (has_good_one || server->scrub.has_stepped)
        keeper_scrub(server->keeper, new_step(server));
    else
        enter(server, SCRUB_LOG);
}

/* Returns the run that the scrub reads next, or NULL. The log may have been cut at both ends since the last step. */
static const struct run *next_run(const struct server *server)
{
    const struct catalog *catalog = &server->raft_log.catalog;
    raft_index index = server->scrub.next_index;
    if (catalog->count > 0 && index < catalog->list[0].first)
        index = catalog->list[0].first;
    return index <= server->scrub.last_index ? catalog_find(catalog, index) : NULL;
}

static void scrub_log(struct server *server)
{
    struct scrub *scrub = &server->scrub;
    const struct run *run = next_run(server);
    if (run == NULL) {
        end_pass(server);
        return;
    }
    struct letter *letter = new_step(server);
    scrub->next_index = run->last + 1;
    const struct run *next = next_run(server);
    letter->scrub.place = *run;
    letter->scrub.is_first |= run->file != scrub->file;
    letter->scrub.is_last = next == NULL || next->file != run->file;
    scrub->file = run->file;
    log_reader_scrub(server->log_reader, letter);
}

int64_t scrub_go_on(struct server *server)
{
    struct scrub *scrub = &server->scrub;
    if (server->stop_phase != RUNNING)
        return CLOCK_NEVER;
    while (server->now_us >= scrub->due_us) {
        switch (scrub->stage) {
        case SCRUB_RESTING:
            begin_pass(server);
            break;
        case SCRUB_MEMORY:
            scrub_memory(server);
            break;
        case SCRUB_SNAPSHOT:
            scrub_snapshot(server);
            break;
        case SCRUB_LOG:
            scrub_log(server);
            break;
        }
    }
    return scrub->due_us;
}

/* ---- Answers ---- */

static int64_t pause_us(const struct scrub *scrub, const struct scrub_step *step)
{
    if (scrub->stage != SCRUB_MEMORY)
        return PAUSE_FACTOR * (MAIL_US + (int64_t)step->bytes / BYTES_PER_US);
    int halvings = scrub->given_up < HALVINGS_MAX ? (int)scrub->given_up : HALVINGS_MAX;
    return PAUSE_FACTOR * (MAIL_US + clock_earlier(step->took_us, STEP_US_MAX)) >> halvings;
}

/* The keeper's letters keep their order, so its answer is about the snapshot that we know as the newest. */
static void report(struct server *server, const struct scrub_step *step)
{
    if (server->scrub.stage == SCRUB_LOG)
        healing_found_in_log(server, &step->place, step->error);
    else if (server->scrub.stage == SCRUB_SNAPSHOT)
        healing_found_in_snapshot(server, server->compaction.status.index, step->error);
    else if (!server_loads(server)) /* otherwise that state is being replaced already */
        digest_found_damage(server, step->error);
}

/* Lets the stage begin anew after a while. The log goes on with the same run. */
static void retry(struct server *server, const struct scrub_step *step)
{
    struct scrub *scrub = &server->scrub;
    if (step->error != NULL && scrub->given_up == 0)
        log_warn(server->log, "Couldn't scrub a file, and will try again: %s", step->error->message);
    scrub->given_up++;
    scrub->has_stepped = false;
    scrub->next_index = step->place.first;
    wait_at_most(server, RETRY_US);
}

void scrub_answered(struct server *server)
{
    struct scrub *scrub = &server->scrub;
    const struct scrub_step *step = &server->letter->scrub;
    scrub->bytes += step->bytes;
    scrub->due_us = server->now_us + pause_us(scrub, step);
    if (step->result == STEP_DAMAGED)
        report(server, step);
    if (step->result == STEP_GIVEN_UP)
        retry(server, step);
    else if (step->result != STEP_MORE && scrub->stage != SCRUB_LOG)
        enter(server, scrub->stage == SCRUB_MEMORY ? SCRUB_SNAPSHOT : SCRUB_LOG);
}
