#include "tool/verify/workload.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "admin/json_fields.h"
#include "base/buffer.h"
#include "base/clock.h"
#include "base/random.h"
#include "resp/number.h"

#define CONNECT_S      2
#define SILENCE_S      6 /* a node without a leader says so after 5 seconds, by default */
#define FINAL_US       10000000
#define WRITE_COMMANDS 9
#define DELETED_MAX    16 /* marks, by one write */

struct mark {
    int64_t number, times;
};

int64_t workload_now_us(const struct workload *workload)
{
    return clock_now_us() - workload->began_us;
}

/* ---- Talking to a node. The mutex is not held ---- */

/* Notes whether the server may evict keys that have no expiry. If it refuses to name its policy, we assume so. */
static void ask_for_policy(struct workload_client *client)
{
    remote_say(&client->remote, "INFO memory");
    struct answer info = remote_take_whole(&client->remote);
    struct text policy = remote_info_value(info.text, "maxmemory_policy");
    bool is_answered = info.type == '$' || answer_is_error(info, "NOPERM") || answer_is_error(info, "ERR");
    mutex_lock(&client->workload->mutex);
    client->workload->may_evict |=
        is_answered && !text_begins(policy, "noeviction") && !text_begins(policy, "volatile-");
    mutex_unlock(&client->workload->mutex);
}

static bool reconnect(struct workload_client *client)
{
    if (client->remote.failed) {
        remote_disconnect(&client->remote);
        remote_connect(&client->remote, &client->node->settings);
        ask_for_policy(client);
    }
    return !client->remote.failed;
}

/* Takes a reply, and keeps its error. EXECABORT says less than the error before it. */
static struct answer take(struct workload_client *client)
{
    struct answer answer = remote_take_whole(&client->remote);
    if (answer.type == '-' && (!answer_is_error(answer, "EXECABORT") || client->err.message[0] == '\0'))
        error_raise(&client->err, &SERVER_ERROR, "%s", answer_string(answer));
    return answer;
}

static int64_t number_in(struct answer answer)
{
    int64_t number = answer.number;
    return (answer.type == ':' || number_read(answer.text, &number)) && number > 0 ? number : 0;
}

static void send_read(struct workload_client *client, const char *key, struct operation *call)
{
    remote_say(&client->remote, "HMGET %s count copy first last", key);
    struct answer answer = take(client);
    if (answer.type != '*' || answer.number != 4)
        return;
    const struct answer *at = answer.elements;
    call->outcome = OPERATION_OK;
    call->value = (struct counter_value){number_in(at[0]), number_in(at[1]), number_in(at[2]), number_in(at[3])};
}

/* Takes the answer to HGETALL. Returns the fields that are no marks. */
static struct counter_value take_hash(struct workload_client *client, struct answer hash)
{
    struct counter_value value = {.count = 0};
    buffer_clear(&client->marks);
    for (int64_t i = 0; hash.type == '*' && i + 1 < hash.number; i += 2) {
        struct text name = hash.elements[i].text;
        struct mark mark = {.times = number_in(hash.elements[i + 1])};
        if (number_read(name, &mark.number))
            mailraft_buffer_put(&client->marks, &mark, sizeof mark);
        else
            *(text_is(name, "count")   ? &value.count
              : text_is(name, "copy")  ? &value.copy
              : text_is(name, "first") ? &value.first
                                       : &value.last) = mark.times;
    }
    return value;
}

static void send_final_read(struct workload_client *client, const char *key, struct operation *call)
{
    remote_say(&client->remote, "HGETALL %s", key);
    struct answer answer = take(client);
    call->outcome = answer.type == '*' ? OPERATION_OK : call->outcome;
    call->value = take_hash(client, answer);
}

/* Deletes marks that are judged. The mark 0 never exists, and keeps the command valid. */
static void delete_marks(struct workload_client *client, const char *key)
{
    char digits[DELETED_MAX][24];
    const char *words[DELETED_MAX + 4] = {"HDEL", key, "0"};
    const struct mark *marks = (const void *)client->marks.bytes;
    for (size_t i = 0; i < DELETED_MAX && i < client->marks.size / sizeof *marks; i++) {
        snprintf(digits[i], sizeof digits[i], "%" PRId64, marks[i].number);
        words[i + 3] = digits[i];
    }
    remote_put_words(&client->remote, words);
}

static void take_result(struct workload_client *client, struct operation *call)
{
    struct answer answer = take(client);
    const struct answer *at = answer.elements;
    bool is_refused = answer_is_error(answer, "EXECABORT") || answer_is_error(answer, "CLUSTERDOWN") ||
                      answer_is_error(answer, "OOM");
    call->outcome = is_refused ? OPERATION_REFUSED : OPERATION_UNCERTAIN;
    if (answer.type != '*' || answer.number != WRITE_COMMANDS)
        return;
    int done = (at[0].type != '-') + (at[4].type != '-') + (at[7].type != '-'); /* count, last, copy */
    if (done == 0)
        error_raise(&client->err, &SERVER_ERROR, "%s", answer_string(at[0]));
    call->outcome = done > 0 ? OPERATION_OK : OPERATION_REFUSED;
    for (int i = 0; i < WRITE_COMMANDS; i++)
        call->is_partial |= at[i].type == '-';
    call->value = (struct counter_value){number_in(at[0]), number_in(at[7]), number_in(at[2]), call->number};
    call->previous = number_in(at[3]);
    take_hash(client, at[8]);
}

/* MULTI goes ahead alone. If it were refused in a pipeline, the commands behind it would run one by one. */
static void send_write(struct workload_client *client, const char *key, struct operation *call)
{
    struct remote *remote = &client->remote;
    remote_say(remote, "MULTI");
    if (take(client).type != '+') {
        remote->failed = true; /* the connection may be stuck in an earlier transaction */
        return;
    }
    call->began_us = workload_now_us(client->workload);
    remote_say(remote, "HINCRBY %s count 1", key);
    remote_say(remote, "HSETNX %s first %" PRId64, key, call->number);
    remote_say(remote, "HGET %s first", key);
    remote_say(remote, "HGET %s last", key);
    remote_say(remote, "HSET %s last %" PRId64, key, call->number);
    delete_marks(client, key);
    remote_say(remote, "HINCRBY %s %" PRId64 " 1", key, call->number);
    remote_say(remote, "HINCRBY %s copy 1", key);
    remote_say(remote, "HGETALL %s", key);
    remote_say(remote, "EXEC");
    for (int i = 0; i < WRITE_COMMANDS; i++)
        take(client);
    take_result(client, call);
}

struct json_object *workload_describe(const struct operation *call, const char *key)
{
    struct json_object *line = json_object_new_object();
    add_text(line, "node", call->node);
    add_text(line, "key", key);
    add_text(line, "op", call->number != 0 ? "increment" : "read");
    add_number(line, "call_us", (uint64_t)call->began_us);
    add_number(line, "return_us", (uint64_t)call->ended_us);
    add_text(line, "outcome", (const char *[]){"ok", "failed", "unknown"}[call->outcome]);
    if (call->outcome == OPERATION_OK)
        add_number(line, "value", (uint64_t)call->value.count);
    return line;
}

/* Sends a call, and writes it into the file of calls. */
static void send_call(struct workload_client *client, const char *key, struct operation *call, bool is_final)
{
    struct workload *workload = client->workload;
    client->err.message[0] = '\0';
    bool is_connected = reconnect(client);
    call->began_us = workload_now_us(workload);
    if (is_connected)
        (call->number != 0 ? send_write : is_final ? send_final_read : send_read)(client, key, call);
    call->ended_us = workload_now_us(workload);
    if (workload->calls == NULL)
        return;
    struct json_object *line = workload_describe(call, key);
    fprintf(workload->calls, "%s\n", json_object_to_json_string_ext(line, JSON_C_TO_STRING_NOSLASHESCAPE));
    json_object_put(line);
}

/* ---- Results. The mutex is held ---- */

static void add_time(struct workload_client *client, int64_t us)
{
    int64_t exponent = 0;
    for (; us >= 100; us /= 10)
        exponent++;
    client->buckets[100 * exponent + us]++;
}

int64_t workload_percentile_us(const struct workload_client *client, uint64_t percent)
{
    int bucket = 0;
    for (uint64_t below = client->buckets[0]; 100 * below < percent * client->counts[OPERATION_OK];)
        below += client->buckets[++bucket];
    int64_t us = bucket % 100;
    for (; bucket >= 100; bucket -= 100)
        us *= 10;
    return us;
}

/* A node's reader and writer share one pause if theirs begin and end at about the same time. */
static void add_pause(struct workload_client *client, int64_t ended_us, bool is_open)
{
    struct workload *workload = client->workload;
    bool writes = client == &client->node->writer;
    struct workload_pause pause = {client->node, client->waiting_since_us, ended_us, !writes, writes, is_open};
    for (uint64_t i = workload->pause_count; i > 0 && i <= WORKLOAD_PAUSES_MAX; i--) {
        struct workload_pause *other = &workload->pauses[i - 1];
        if (other->ended_us < ended_us - WORKLOAD_PAUSE_US)
            break;
        if (other->node == pause.node && !(writes ? other->writes : other->reads) &&
            imaxabs(other->began_us - pause.began_us) < WORKLOAD_PAUSE_US) {
            pause.began_us = clock_earlier(other->began_us, pause.began_us);
            pause.reads = pause.writes = true;
            *other = pause;
            return;
        }
    }
    if (workload->pause_count++ < WORKLOAD_PAUSES_MAX)
        workload->pauses[workload->pause_count - 1] = pause;
}

/* The refusals of a Redis replica count as a pause only while it is the last node that has taken a write. */
static void count_call(struct workload_client *client, const struct operation *call)
{
    struct workload *workload = client->workload;
    bool is_read_only = strstr(client->err.message, "READONLY") != NULL;
    bool wrote_last = client->counts[OPERATION_OK] > 0 && client->node == &workload->nodes[workload->written_last];
    if (call->number != 0)
        client->node->is_replica = is_read_only;
    workload->lacks_rights |= strstr(client->err.message, "NOPERM") != NULL;
    client->counts[call->outcome]++;
    if (call->outcome == OPERATION_OK) {
        add_time(client, call->ended_us - call->began_us);
    } else if (!is_read_only || wrote_last) {
        strcpy(client->trouble, client->err.message[0] != '\0' ? client->err.message : "an unexpected reply");
        return;
    }
    if (client->trouble[0] != '\0' || call->ended_us - client->waiting_since_us >= WORKLOAD_PAUSE_US)
        add_pause(client, call->ended_us, false);
    client->waiting_since_us = 0;
    client->trouble[0] = '\0';
}

static void add_violation(struct workload *workload, enum violation kind, struct workload_evidence evidence)
{
    workload->has_vanished |= kind == VIOLATION_UNPROVEN;
    if (kind < VIOLATION_COUNT && workload->violations[kind]++ < WORKLOAD_EVIDENCE_MAX)
        workload->evidence[kind][workload->violations[kind] - 1] = evidence;
}

/* ---- The clients. They hold the mutex, except while they wait or talk ---- */

/* Makes one call on the counter of a node, and judges it. number: as in struct operation. */
static struct operation make_call(struct workload_client *client, struct workload_node *owner, int64_t number)
{
    struct workload *workload = client->workload;
    struct operation call = {number, OPERATION_REFUSED, .node = client->remote.name};
    struct operation earlier = checker_begin(&owner->checker);
    if (client->waiting_since_us == 0)
        client->waiting_since_us = workload_now_us(workload);
    bool is_final = workload->phase == WORKLOAD_FINAL_READS;
    mutex_unlock(&workload->mutex);
    send_call(client, owner->key, &call, is_final);
    if (call.outcome == OPERATION_OK && call.value.first != earlier.value.first)
        ask_for_policy(client); /* it may have changed */
    mutex_lock(&workload->mutex);
    count_call(client, &call);
    const struct mark *marks = (const void *)client->marks.bytes;
    for (size_t i = 0; call.outcome == OPERATION_OK && i < client->marks.size / sizeof *marks; i++)
        checker_see_mark(&owner->checker, &call, marks[i].number, marks[i].times);
    enum violation found = checker_end(&owner->checker, &call, &earlier, workload->may_evict);
    int64_t *behind = &client->node->stale_behind[owner - workload->nodes];
    if (found != VIOLATION_STALE || *behind != earlier.value.count)
        add_violation(workload, found, (struct workload_evidence){owner->key, call, earlier});
    if (found == VIOLATION_STALE)
        *behind = earlier.value.count;
    return call;
}

/* Waits between two calls. The time varies, so that the clients do not fall into step. */
static void rest(struct workload *workload)
{
    int64_t until_us = clock_now_us() + random_between(500000, 1500000) / workload->rate;
    while (wake_wait_until(&workload->wake, &workload->mutex, until_us))
        continue;
}

static void run_writer(void *context)
{
    struct workload_client *client = context;
    struct workload *workload = client->workload;
    mutex_lock(&workload->mutex);
    for (int64_t number = 1; workload->phase == WORKLOAD_RUNNING; number++) {
        enum operation_outcome outcome = make_call(client, client->node, number).outcome;
        if (outcome != OPERATION_REFUSED)
            client->node->may_still_write = outcome == OPERATION_UNCERTAIN;
        if (outcome == OPERATION_OK) {
            workload->written_last = (int)(client->node - workload->nodes);
            wake_all(&workload->wake);
        }
        rest(workload);
    }
    mutex_unlock(&workload->mutex);
}

static void read_all(struct workload_client *client)
{
    struct workload *workload = client->workload;
    for (struct workload_node *owner = workload->nodes; owner < workload->nodes + workload->count; owner++) {
        struct operation call = make_call(client, owner, 0);
        if (call.outcome != OPERATION_OK || client->node->is_replica)
            return;
        if (call.value.count >= owner->final.value.count)
            owner->final = call;
    }
    workload->has_final_read = true;
}

/* Every other read follows an acknowledgement at once, because a stale answer is most likely then. */
static void run_reader(void *context)
{
    struct workload_client *client = context;
    struct workload *workload = client->workload;
    mutex_lock(&workload->mutex);
    for (int64_t turn = 0; workload->phase != WORKLOAD_FINAL_READS; turn++) {
        bool follows = turn % 2 == 1;
        if (follows)
            wake_wait_until(&workload->wake, &workload->mutex, clock_now_us() + 1000000 / workload->rate);
        make_call(client, &workload->nodes[follows ? workload->written_last : turn / 2 % workload->count], 0);
        rest(workload);
    }
    int64_t deadline_us = clock_now_us() + (workload->lacks_rights ? 0 : FINAL_US);
    for (read_all(client); !workload->has_final_read && clock_now_us() < deadline_us; read_all(client))
        rest(workload);
    mutex_unlock(&workload->mutex);
}

/* ---- The whole ---- */

void workload_add(struct workload *workload, const struct client_settings *settings)
{
    struct workload_node *node = &workload->nodes[workload->count++];
    node->settings = *settings;
    node->settings.second_port = 0; /* applications do not use the port for operators */
    node->settings.greets = true;
    node->settings.connect_s = CONNECT_S;
    node->settings.timeout_s = SILENCE_S;
}

/* Returns the clients in a row: first all writers, and then all readers. */
static struct workload_client *client_at(struct workload *workload, int position)
{
    struct workload_node *node = &workload->nodes[position % workload->count];
    return position < workload->count ? &node->writer : &node->reader;
}

static bool connect_all(struct workload *workload, struct mailraft_error *err)
{
    bool is_reached = false;
    for (int i = 0; i < 2 * workload->count; i++) {
        struct workload_client *client = client_at(workload, i);
        client->workload = workload;
        client->node = &workload->nodes[i % workload->count];
        client->node->settings.may_idle = true; /* so that errors tell which requests were not executed */
        remote_open(&client->remote, &client->node->settings, &client->err);
        ask_for_policy(client);
        is_reached |= !client->remote.failed;
        *err = client->err;
        if (client->remote.transport == NULL)
            return false;
        if (err->os_errno == EACCES)
            return error_raise(err, &SERVER_ERROR, "%s", client->err.message);
    }
    return is_reached;
}

bool workload_start(struct workload *workload, struct mailraft_error *err)
{
    mutex_init(&workload->mutex);
    wake_init(&workload->wake);
    snprintf(workload->prefix, sizeof workload->prefix, "mailraft:verify:%016" PRIx64, random_between(0, INT64_MAX));
    for (int i = 0; i < workload->count; i++)
        sprintf(stpcpy(workload->nodes[i].key, workload->prefix), ":%d", i + 1);
    bool good = connect_all(workload, err);
    workload->began_us = clock_now_us() - 1;
    workload->began_wall_us = clock_wall_us();
    for (int i = 0; good && i < 2 * workload->count; i++) {
        struct workload_client *client = client_at(workload, i);
        client->is_started = good =
            thread_start(&client->thread, "verify", i < workload->count ? run_writer : run_reader, client, err);
    }
    return good;
}

static void join_clients(struct workload *workload, bool writers)
{
    mutex_lock(&workload->mutex);
    workload->phase = writers ? WORKLOAD_STOPPING : WORKLOAD_FINAL_READS;
    mutex_unlock(&workload->mutex);
    for (struct workload_node *node = workload->nodes; node < workload->nodes + workload->count; node++) {
        struct workload_client *client = writers ? &node->writer : &node->reader;
        if (client->is_started)
            thread_join(&client->thread);
    }
}

/* Asks each node that still answers, because two masters of Redis have keys of their own. */
static bool remove_keys(struct workload *workload)
{
    const char *words[MEMBERS_MAX + 2] = {"DEL"};
    bool is_removed = false, has_written = false;
    for (int i = 0; i < workload->count; i++)
        words[i + 1] = workload->nodes[i].key;
    for (struct workload_node *node = workload->nodes; node < workload->nodes + workload->count; node++) {
        has_written |= node->writer.counts[OPERATION_OK] + node->writer.counts[OPERATION_UNCERTAIN] > 0;
        if (node->reader.is_started && node->reader.trouble[0] == '\0')
            is_removed |= remote_ask(&node->reader.remote, words).type == ':';
    }
    return is_removed || !has_written;
}

bool workload_stop(struct workload *workload)
{
    join_clients(workload, true);
    int64_t ended_us = workload_now_us(workload);
    join_clients(workload, false);
    for (int i = 0; i < workload->count && workload->has_final_read; i++) {
        struct workload_node *node = &workload->nodes[i];
        struct operation earlier;
        enum violation found = checker_finish(&node->checker, &node->final, &earlier, workload->may_evict);
        add_violation(workload, found, (struct workload_evidence){node->key, node->final, earlier});
    }
    bool is_removed = remove_keys(workload);
    for (int i = 0; i < 2 * workload->count; i++) {
        struct workload_client *client = client_at(workload, i);
        if (client->waiting_since_us != 0 && client->waiting_since_us < ended_us)
            add_pause(client, ended_us, true);
        remote_close(&client->remote);
        buffer_fini(&client->marks);
        checker_fini(&workload->nodes[i % workload->count].checker);
    }
    wake_fini(&workload->wake);
    mutex_fini(&workload->mutex);
    return is_removed;
}
