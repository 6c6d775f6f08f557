/* serving.c - the key-value service of each life, made like in mailraftd (mailraftd/service.h). The checker looks at
 * the entries that its state machine gets, at its answers, and at its state. Only one thread at a time may use that
 * state. Clients connect by cables instead of sockets. */
#include <inttypes.h>
#include <string.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "mailraftd/backups/snapshot_repair.h"
#include "sim/checks/evictions.h"
#include "sim/checks/queues.h"
#include "sim/clients/flooder.h"
#include "sim/faults/shortage.h"
#include "sim/checks/twin.h"
#include "store/waiting/leases.h"
#include "sim/world.h"
#include "store/feature.h"
#include "store/store.h"
#include "store/users/user_bulletin.h"

#define LOOK_EVERY       8    /* entries between two looks at the state */
#define PORTIONS_SMALLER 300  /* how many times smaller portions of a snapshot are */
#define DEFRAGMENT_EVERY 200  /* entries */
#define SCRIPT_US_MAX    2000 /* how long a command takes in a trial */

/* A command that has only read is not logged if its answer is larger: a sixteenth of an entry
 * (raft/machine/trial_log.h). */
#define LOGGED_BYTES_MAX 256 /* of an answer, if the disks are short of room */

/* ---- The machine ---- */

static const struct mailraft_machine *model_of(void *context)
{
    return service_machine(((struct life *)context)->service);
}

/* Checks that no other thread uses the state. A trial or the loading of a snapshot counts as one long call. */
static const struct mailraft_machine *enter(struct life *life)
{
    if (life->in_machine != NULL && life->in_machine != the_sim->thread)
        sim_fail("the threads %s and %s of node %d are in the state machine together", life->in_machine->name,
                 the_sim->thread->name, life->machine->id);
    life->in_machine = the_sim->thread;
    return model_of(life);
}

static void leave(struct life *life)
{
    life->in_machine = NULL;
}

static void take_step(struct life *life)
{
    thread_work(SCRIPT_US_MAX);
    life->steps += !life->hangs;
}

static void work_if_slow(struct life *life, const void *request, size_t size)
{
    if (life->slow_us > 0 && size > 0 && memmem(request, size, "slow", strlen("slow")) != NULL)
        for (int64_t us = 0; us < life->slow_us; us += SCRIPT_US_MAX)
            take_step(life);
}

bool serving_saves_users(const struct life *life)
{
    return life != NULL && life->in_machine != NULL && life->in_machine->call != NULL;
}

static struct moment seen_by(const struct life *life, int64_t time_us)
{
    return (struct moment){life->machine->ghost.applied_index, time_us};
}

static struct moment seen_by_trial(const struct life *life)
{
    struct moment seen = seen_by(life, life->trial.time_us);

    seen.index += life->assumed_us != 0;
    return seen;
}

static bool machine_prepare(void *context, const struct mailraft_proposal *proposal, struct mailraft_buffer *command)
{
    const struct life *life = context;
    const struct mailraft_machine *store = model_of(context);
    struct mailraft_proposal shown = *proposal;

    shown.room = shortage_room(life->machine->id, proposal);
    if (store->prepare(store->context, &shown, command))
        return true;
    if (!text_equals((struct text){command->bytes, command->size}, text_from(STORE_RENEWED)))
        the_sim->refused_us = the_sim->now_us;
    return false;
}

/* Checks that a query which the clients' thread answers (raft/requests/shortcut.h) sees all entries that were committed
 * before it came. A client would notice their lack only in the rare case that they have been acknowledged. */
static void check_shortcut(const struct machine *machine, const void *query)
{
    const struct clients *clients = machine->life->clients;

    if (strcmp(the_sim->thread->name, "clients") == 0 && clients != NULL &&
        check_skip_parts(machine->ghost.applied_index) < clients_committed_before(clients, query))
        sim_fail("node %d answers a query by the shortcut, but has not applied all committed entries", machine->id);
}

static int64_t machine_try_read(void *context, const void *query, size_t size, int64_t time_us,
                                struct mailraft_buffer *reply)
{
    struct life *life = context;
    const struct mailraft_machine *store = enter(life);

    check_shortcut(life->machine, query);
    ((struct store_figures *)store_figures(store->context))->is_reading = true; /* as if the store took this time */
    work_if_slow(life, query, size);
    int64_t due_us = store->try_read(store->context, query, size, time_us, reply);

    if (due_us == 0 && the_sim->twin != NULL)
        twin_note_query(the_sim->twin, seen_by(life, time_us), (struct text){query, size}, reply);
    leave(life);
    return due_us;
}

/* Adds a stamp if the store asks for one. */
void serving_read(const struct mailraft_machine *store, struct mailraft_buffer *query, int64_t time_us,
                  struct mailraft_buffer *answers)
{
    struct mailraft_buffer answer = {.bytes = NULL};

    store->read(store->context, query->bytes, query->size, time_us, &answer);
    if (stale_answer_take(&(struct text){answer.bytes, answer.size})) {
        store_request_stamp(query, (struct user_stamp){.version = STAMP_UNCHECKED});
        buffer_clear(&answer);
        store->read(store->context, query->bytes, query->size, time_us, &answer);
    }
    mailraft_buffer_put(answers, answer.bytes, answer.size);
    buffer_fini(&answer);
    buffer_fini(query);
}

static void put_answer(const struct mailraft_machine *store, unsigned database, enum store_op op,
                       const struct text *keys, size_t count, int64_t time_us, struct mailraft_buffer *answers)
{
    struct mailraft_buffer query = {.bytes = NULL};
    struct store_request request;

    store_request_begin(&request, &query, 0);
    request.database = database;
    store_request_ops(&request);
    store_request_op(&request, op, keys, count);
    serving_read(store, &query, time_us, answers);
}

/* Returns a hash over the values and versions of the clients' keys, and over the sizes of all data. */
static uint64_t hash_state(const struct mailraft_machine *store, int64_t time_us)
{
    struct mailraft_buffer answers = {.bytes = NULL};
    struct text keys[SIM_KEYS_MAX / SIM_DATABASES];
    char names[SIM_KEYS_MAX / SIM_DATABASES][SIM_KEY_TEXT_MAX];
    uint64_t hash;

    for (int i = 0; i < SIM_KEYS_MAX / SIM_DATABASES; i++) {
        sim_key_name(i, names[i]);
        keys[i] = (struct text){(const uint8_t *)names[i], strlen(names[i])};
    }
    for (unsigned i = 0; i < SIM_DATABASES; i++) {
        put_answer(store, i, STORE_MGET, keys, SIM_KEYS_MAX / SIM_DATABASES, time_us, &answers);
        put_answer(store, i, STORE_VERSIONS, keys, SIM_KEYS_MAX / SIM_DATABASES, time_us, &answers);
    }
    size_t state_at = answers.size;
    put_answer(store, 0, STORE_STATE, NULL, 0, time_us, &answers);
    if (the_sim->flushes) /* the memory then includes what is not freed yet, which a node with a snapshot never had */
        bytes_put_u64(answers.bytes + state_at, 0);
    hash = bytes_checksum(answers.bytes, answers.size);
    buffer_fini(&answers);
    return hash == 0 ? 1 : hash;
}

/* The first node that applies an entry always computes its answer, because the twin needs it. */
static bool apply_one(const struct mailraft_machine *store, const struct mailraft_entry *entry,
                      struct mailraft_standing *standing, struct mailraft_error *err)
{
    bool is_new = the_sim->twin != NULL && entry->index > twin_index(the_sim->twin);
    struct mailraft_buffer reply = {.bytes = NULL}, *all_news = entry->news;
    struct mailraft_entry copy = *entry;
    size_t older_news = all_news->size; /* of the entries before it */

    if ((entry->index + (uint64_t)the_sim->life->machine->id) % DEFRAGMENT_EVERY == 0)
        the_sim->life->headroom.is_fragmented = true;
    if (is_new && copy.reply == NULL)
        copy.reply = &reply;
    entry = &copy;
    if (the_sim->evictions != NULL)
        store_report_changes(store->context, true);
    bool is_applied = the_sim->queues != NULL ? queues_apply(the_sim->queues, store, entry, standing, err)
                                              : store->apply(store->context, &entry, 1, standing, err);

    struct mailraft_buffer own_news = {.bytes = NULL};

    if (all_news->size > older_news)
        own_news = (struct mailraft_buffer){.bytes = all_news->bytes + older_news, .size = all_news->size - older_news};
    copy.news = &own_news;
    if (is_new && is_applied && entry->index > twin_index(the_sim->twin)) /* another node may have been faster */
        twin_note_entry(the_sim->twin, entry, standing->memory_bytes);
    if (is_applied && the_sim->evictions != NULL)
        evictions_check_entry(the_sim->evictions, store, entry);
    buffer_fini(&reply);
    return is_applied;
}

/* Applies the entries one by one, so that the checker sees the state after the same entries on all nodes. */
static bool machine_apply(void *context, const struct mailraft_entry *const *entries, size_t count,
                          struct mailraft_standing *standing, struct mailraft_error *err)
{
    struct life *life = context;
    const struct mailraft_machine *store = enter(life);

    thread_replay();
    for (size_t i = 0; i < count; i++) {
        work_if_slow(life, entries[i]->command, entries[i]->size);
        check_applying(life->machine, entries[i]);
        if (!apply_one(store, entries[i], standing, err))
            return false;
        if (entries[i]->index % LOOK_EVERY == 0)
            check_state(life->machine, entries[i]->index, hash_state(store, entries[i]->time_us));
    }
    leave(life);
    return true;
}

static void *machine_snapshot_begin(void *context)
{
    const struct mailraft_machine *store = enter(context);
    void *snapshot = store->snapshot_begin(store->context);

    leave(context);
    return snapshot;
}

/* The portions are so small that entries come between them. */
static bool machine_snapshot_write(void *context, void *snapshot, size_t size, struct mailraft_buffer *bytes,
                                   bool *more, struct mailraft_error *err)
{
    const struct mailraft_machine *store = enter(context);

    thread_work(PORTION_US);
    bool is_written = store->snapshot_write(store->context, snapshot, size / PORTIONS_SMALLER, bytes, more, err);

    leave(context);
    return is_written;
}

static void machine_snapshot_end(void *context, void *snapshot)
{
    const struct mailraft_machine *store = enter(context);

    store->snapshot_end(store->context, snapshot);
    leave(context);
}

/* The head of a snapshot says which entry was the last one, and its time (data/snapshot_codec.h). */
static bool machine_restore(void *context, const void *bytes, size_t size, bool first, bool last,
                            struct mailraft_error *err)
{
    struct life *life = context;
    const struct mailraft_machine *store = enter(life);

    if (last)
        thread_load(life->machine);
    if (!store->restore(store->context, bytes, size, first, last, err))
        return false;
    if (first) {
        life->restored_index = bytes_get_u64((const uint8_t *)bytes + 8);
        life->restored_time_us = (int64_t)bytes_get_u64((const uint8_t *)bytes + 16);
    }
    if (last) {
        check_restored(life->machine, life->restored_index);
        check_state(life->machine, life->restored_index, hash_state(store, life->restored_time_us));
        leave(life);
    }
    return true;
}

static bool machine_needs_trial(void *context, const void *command, size_t size)
{
    const struct mailraft_machine *store = model_of(context);

    return store->needs_trial(store->context, command, size);
}

static void machine_trial_begin(void *context, const struct mailraft_trial *trial)
{
    struct life *life = context;
    const struct mailraft_machine *store = enter(life);

    life->trial = *trial;
    life->assumed_us = 0;
    if (trial->room != MAILRAFT_ROOM_ENOUGH)
        the_sim->refused_us = the_sim->now_us;
    store->trial_begin(store->context, trial);
}

static bool machine_trial_assume(void *context, const struct mailraft_entry *entry)
{
    struct life *life = context;
    const struct mailraft_machine *store = enter(life);

    life->assumed_us = entry->time_us;
    sim_trace(the_sim, "a trial assumes entry %" PRIu64, entry->index);
    return store->trial_assume(store->context, entry);
}

/* The clock stands still in a script. So time passes before it, to let entries and elections come during a trial. */
static enum mailraft_verdict machine_trial_run(void *context, const void *command, size_t size,
                                               struct mailraft_buffer *answer)
{
    struct life *life = context;
    const struct mailraft_machine *store = enter(life);

    thread_work(sim_draw(the_sim, 0, SCRIPT_US_MAX));
    for (int64_t us = 0; us < the_sim->script_us && !*life->trial.cancelled; us += SCRIPT_US_MAX)
        take_step(life);
    if (the_sim->slow_scripts && sim_chance(the_sim, 0.1))
        thread_load(life->machine);
    enum mailraft_verdict verdict = store->trial_run(store->context, command, size, answer);
    bool may_be_unloggable = verdict == MAILRAFT_TRIED && answer->size > LOGGED_BYTES_MAX;
    if (answer->size > LOGGED_BYTES_MAX)
        the_sim->refused_us = the_sim->now_us;
    if (the_sim->twin != NULL && may_be_unloggable)
        twin_note_unloggable(the_sim->twin, (struct text){command, size});
    if (the_sim->twin != NULL && (verdict == MAILRAFT_TRIED || verdict == MAILRAFT_ONLY_READ))
        twin_note_tried(the_sim->twin, seen_by_trial(life), life->trial.wall_offset_us, (struct text){command, size},
                        answer);
    if (the_sim->twin != NULL && verdict == MAILRAFT_REFUSED)
        twin_note_refused(the_sim->twin, (struct text){command, size}, answer);
    return verdict;
}

static void machine_trial_end(void *context, struct mailraft_buffer *effects)
{
    struct life *life = context;
    const struct mailraft_machine *store = enter(life);

    store->trial_end(store->context, effects);
    if (the_sim->twin != NULL && effects->size == 0)
        twin_note_no_effects(the_sim->twin, seen_by_trial(life), life->assumed_us);
    else if (the_sim->twin != NULL)
        twin_note_effects(the_sim->twin, seen_by_trial(life));
    leave(life);
}

static bool machine_defragment(void *context)
{
    struct life *life = context;
    bool has_more = store_defragment(enter(life)->context);

    leave(life);
    return has_more;
}

/* ---- The service ---- */

/* The limits are so small that clients reach them now and then. */
static void configure(struct service_settings *settings, const struct node_settings *node)
{
    *settings = (struct service_settings){
        .sessions = {.id = node->id,
                     .slow_us = SLOW_US_USUAL,
                     .slow_count_max = SLOW_COUNT_USUAL,
                     .denial_count_max = DENIAL_COUNT_USUAL,
                     .members = node->members,
                     .present_as = the_sim->guides_clients ? PRESENT_CLUSTER : PRESENT_STANDALONE,
                     .refuse_without_leader = the_sim->guides_clients || the_sim->refuses_without_leader,
                     .disconnect_without_leader = the_sim->disconnects,
                     .client_timeout_us = the_sim->client_timeout_us,
                     .heartbeat_us = node->heartbeat_us,
                     .far_us = node->far_us,
                     .leader_timeout_us = 2 * node->election_timeout_max_us,
                     .script_timeouts = SCRIPT_TIMEOUTS_ALL(SCRIPT_US_MAX),
                     .request_bytes_max = 2048,
                     .connections_max = 100,
                     .subscription_bytes_max = 256 * 1024 * 1024,
                     .monitor_bytes_max = 64 * 1024 * 1024,
                     .flight_bytes_max = the_sim->flight_bytes_max != 0 ? the_sim->flight_bytes_max : 16 * 1024,
                     .tracking_bytes_max = 456,
                     .pid = node->pid},
        .clients = {.connections_max = 100,
                    .output_bytes_max = 1024 * 1024,
                    .output_total_max = 1024 * 1024,
                    .input_bytes_max = 1024 * 1024,
                    .client_stall_us = 60000000},
        .feature_highest = node->feature_highest,
    };
    strcpy(settings->sessions.cluster_name, node->cluster_name);
    strcpy(settings->sessions.client.host, node->listen.host);
    settings->sessions.client.port = settings->clients.listen.port = node->id != the_sim->portless_id ? 6400 : 0;
}

/* Gives each member an address for clients, so that they can be told of it. */
static void guide_clients(struct node_settings *node)
{
    for (int i = 0; i < node->members.count; i++) {
        node->members.list[i].client = node->members.list[i].peer;
        node->members.list[i].client.port = 6400;
    }
}

void sim_serve(struct sim *sim, int64_t client_timeout_us)
{
    sim->serving = true;
    sim->client_timeout_us = client_timeout_us;
}

void serving_begin(struct life *life)
{
    struct node_settings *node = &life->machine->settings;
    struct service_settings settings;

    if (the_sim->guides_clients)
        guide_clients(node);
    configure(&settings, node);
    settings.data_dir = node->data_dir;
    settings.sessions.doubt_timeout_us = settings.sessions.refuse_without_leader ? 0 : the_sim->doubt_timeout_us;
    settings.sessions.start = the_sim->machine_count == 1 ? START_WITH_DATA : START_AS_MEMBER;
    if (the_sim->evictions != NULL && sim_flip_coin())
        settings.sessions.first = (struct first_settings){.has_policy = true, .policy = flooder_draw_policy(the_sim)};
    settings.sessions.first.has_patterns = the_sim->redelivers;
    strcpy(settings.sessions.first.patterns, QUEUES_PATTERN);
    settings.sessions.first.has_script_errors = the_sim->varies_script_errors && sim_chance(the_sim, 0.6);
    if (the_sim->varies_script_errors && sim_flip_coin())
        settings.sessions.first.script_errors = SCRIPT_ERRORS_KEEP;
    settings.sessions.first.has_budgets = the_sim->evictions != NULL && sim_flip_coin();
    if (settings.sessions.first.has_budgets)
        flooder_draw_budgets(the_sim, settings.sessions.first.budgets);
    if (the_sim->configs != NULL)
        settings.sessions.first = the_sim->configs[node->id];
    settings.sessions.first.is_alone = the_sim->capacity_max != 0;
    settings.sessions.capacity_max = the_sim->capacity_max;
    life->headroom = (struct headroom){.bytes = HEADROOM_PLENTY, .margin_bytes = 4 << 20, .move = memory_move};
    settings.sessions.headroom = node->headroom = &life->headroom;
    node->machine_defragment = machine_defragment;
    life->service = service_new(&settings);
    if (the_sim->work_max != 0)
        store_limit_work(model_of(life)->context, the_sim->work_max);
    life->serving = (struct mailraft_machine){.size = sizeof life->serving,
                                              .context = life,
                                              .prepare = machine_prepare,
                                              .apply = machine_apply,
                                              .try_read = machine_try_read,
                                              .snapshot_begin = machine_snapshot_begin,
                                              .snapshot_write = machine_snapshot_write,
                                              .snapshot_end = machine_snapshot_end,
                                              .restore = machine_restore,
                                              .needs_trial = machine_needs_trial,
                                              .trial_begin = machine_trial_begin,
                                              .trial_run = machine_trial_run,
                                              .trial_end = machine_trial_end,
                                              .trial_assume = machine_trial_assume};
    node->machine = &life->serving;
    node->machine_steps = &life->steps;
    node->machine_pins = service_pins(life->service);
    node->repair_snapshot = snapshot_repair;
    node->watcher = service_pile(life->service);
    node->drains = true;
}

void serving_start(struct life *life)
{
    struct mailraft_error err;

    if (!service_start(life->service, life->node, life->machine->log, &err))
        sim_fail("node %d can't serve clients: %s", life->machine->id, err.message);
}

void serving_stop(struct life *life)
{
    service_stop(life->service);
}

void serving_end(struct life *life)
{
    service_free(life->service);
    life->service = NULL;
}

void sim_key_name(int key, char name[SIM_KEY_TEXT_MAX])
{
    snprintf(name, SIM_KEY_TEXT_MAX, "key:%d", key);
}
