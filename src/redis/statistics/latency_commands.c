/* latency_commands.c - SLOWLOG and LATENCY, which show the records of latency.h in the shapes of Redis 7.0. */
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "redis/statistics/latency.h"
#include "redis/commands/acl_check.h"
#include "redis/commands/local_commands.h"
#include "redis/queue/identity.h"
#include "resp/number.h"

/* ---- SLOWLOG ---- */

/* The parts of the time follow the client's name, because some libraries refuse a seventh field. */
static void put_slow(struct mailraft_buffer *reply, const struct slow_command *slow)
{
    static const int64_t NO_LAPS[LAP_COUNT] = {0};
    struct mailraft_buffer name = {.bytes = NULL};
    buffer_print(&name, "%s", slow->name);
    if (memcmp(slow->us + LATENCY_LAPS, NO_LAPS, sizeof NO_LAPS) != 0)
        for (int event = LATENCY_QUEUE; event < LATENCY_EVENT_COUNT; event++)
            buffer_print(&name, "%s%s=%" PRId64, name.size > 0 ? " " : "", LATENCY_EVENT_NAMES[event], slow->us[event]);
    if (slow->run_us != 0)
        buffer_print(&name, "%srun=%" PRIu32, name.size > 0 ? " " : "", slow->run_us);
    reply_put_array(reply, 6);
    reply_put_integer(reply, slow->id);
    reply_put_integer(reply, slow->date_s);
    reply_put_integer(reply, slow->us[LATENCY_COMMAND]);
    mailraft_buffer_put(reply, slow->words.bytes, slow->words.size);
    reply_put_text(reply, slow->peer);
    reply_put_bulk(reply, name.bytes, name.size);
    buffer_fini(&name);
}

/* Counts the newest commands of the databases that the user may see, and puts them into `reply` unless that is NULL. */
static size_t visit_slow(const struct session *session, const struct text *words, size_t most,
                         struct mailraft_buffer *reply)
{
    acl_databases shown = acl_databases_shown(login_user(session), words, 2);
    size_t count = 0;
    for (const struct slow_command *slow = TAILQ_LAST(&session->sessions->latency->slow_log, slow_log);
         slow != NULL && count < most; slow = TAILQ_PREV(slow, slow_log, in_log)) {
        if (!acl_databases_have(shown, slow->database))
            continue;
        count++;
        if (reply != NULL)
            put_slow(reply, slow);
    }
    return count;
}

void run_slowlog_get(struct session *session, const struct text *arguments, size_t count)
{
    struct mailraft_buffer *reply = session_reply(session);
    int64_t wanted = 10;
    if (count > 3) {
        reply_put_error(reply, "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try SLOWLOG HELP.",
                        (int)arguments[1].size, (const char *)arguments[1].bytes);
        return;
    }
    if (count == 3 && (!number_read(arguments[2], &wanted) || wanted < -1)) {
        reply_put_error(reply, "ERR count should be greater than or equal to -1");
        return;
    }
    size_t began = reply->size;
    size_t found = visit_slow(session, arguments, wanted == -1 ? SIZE_MAX : (size_t)wanted, reply);
    reply_insert_array(reply, began, found);
}

void run_slowlog_len(struct session *session, const struct text *arguments, size_t count)
{
    (void)count;
    reply_put_integer(session_reply(session), (int64_t)visit_slow(session, arguments, SIZE_MAX, NULL));
}

void run_slowlog_reset(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    latency_trim(session->sessions->latency, 0);
    reply_put_simple(session_reply(session), "OK");
}

/* ---- LATENCY: events ---- */

/* Returns whether a name is among the arguments of a subcommand. Without arguments, all names are meant. */
static bool is_named(const char *name, const struct text *arguments, size_t count)
{
    for (size_t i = 2; i < count; i++)
        if (text_is(arguments[i], name))
            return true;
    return count == 2;
}

static const struct latency_history *history_of(const struct session *session, struct text name)
{
    static const struct latency_history EMPTY = {.count = 0};
    for (int event = 0; event < LATENCY_EVENT_COUNT; event++)
        if (text_is(name, LATENCY_EVENT_NAMES[event]))
            return &session->sessions->latency->histories[event];
    return &EMPTY;
}

void run_latency_latest(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    struct mailraft_buffer *reply = session_reply(session);
    const struct latency_history *histories = session->sessions->latency->histories;
    size_t found = 0;
    for (int event = 0; event < LATENCY_EVENT_COUNT; event++)
        found += histories[event].count > 0;
    reply_put_array(reply, found);
    for (int event = 0; event < LATENCY_EVENT_COUNT; event++) {
        const struct latency_history *history = &histories[event];
        if (history->count == 0)
            continue;
        reply_put_array(reply, 4);
        reply_put_text(reply, LATENCY_EVENT_NAMES[event]);
        reply_put_integer(reply, history->samples[history->count - 1].date_s);
        reply_put_integer(reply, history->samples[history->count - 1].ms);
        reply_put_integer(reply, history->ms_max);
    }
}

void run_latency_history(struct session *session, const struct text *arguments, size_t count)
{
    (void)count;
    struct mailraft_buffer *reply = session_reply(session);
    const struct latency_history *history = history_of(session, arguments[2]);
    reply_put_array(reply, history->count);
    for (size_t i = 0; i < history->count; i++) {
        reply_put_array(reply, 2);
        reply_put_integer(reply, history->samples[i].date_s);
        reply_put_integer(reply, history->samples[i].ms);
    }
}

void run_latency_reset(struct session *session, const struct text *arguments, size_t count)
{
    struct latency_history *histories = session->sessions->latency->histories;
    int64_t found = 0;
    for (int event = 0; event < LATENCY_EVENT_COUNT; event++)
        if (histories[event].count > 0 && is_named(LATENCY_EVENT_NAMES[event], arguments, count)) {
            histories[event] = (struct latency_history){.count = 0};
            found++;
        }
    reply_put_integer(session_reply(session), found);
}

void run_latency_graph(struct session *session, const struct text *arguments, size_t count)
{
    (void)count;
    static const char BAR[] = "##################################################";
    const struct latency_history *history = history_of(session, arguments[2]);
    if (history->count == 0) {
        reply_put_error(session_reply(session), "ERR No samples available for event '%.*s'", (int)arguments[2].size,
                        (const char *)arguments[2].bytes);
        return;
    }
    struct mailraft_buffer text = {.bytes = NULL};
    int64_t now_s = clock_wall_us() / 1000000;
    for (const struct latency_sample *each = history->samples; each < history->samples + history->count; each++)
        buffer_print(&text, "%6" PRId64 " s ago %6" PRId64 " ms %.*s\n", now_s - each->date_s, each->ms,
                     (int)(each->ms * (int64_t)strlen(BAR) / history->ms_max), BAR);
    reply_put_verbatim(session_reply(session), text.bytes, text.size, session_is_resp3(session));
    buffer_fini(&text);
}

void run_latency_doctor(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    static const char *const ADVICE[LATENCY_EVENT_COUNT] = {
        "This is the whole time of a command. SLOWLOG GET shows which ones were slow.",
        "Look for long pipelines, busy processors, a change of leader, or a slow link to the leader.",
        "The leader's disk was slow. Look for other programs that write to it.",
        "The followers answered late. Look at their disks and at the network.",
        "The leader was busy with its data. Look for long scripts, KEYS, and large values."};
    const struct latency *latency = session->sessions->latency;
    struct mailraft_buffer text = {.bytes = NULL};
    for (int event = 0; event < LATENCY_EVENT_COUNT; event++)
        if (latency->histories[event].count > 0)
            buffer_print(&text, "%s: up to %" PRId64 " ms. %s\n", LATENCY_EVENT_NAMES[event],
                         latency->histories[event].ms_max, ADVICE[event]);
    if (latency->threshold_ms == 0)
        buffer_print(&text, "The monitor is off. Turn it on with CONFIG SET latency-monitor-threshold MILLISECONDS.\n");
    else if (text.size == 0)
        buffer_print(&text, "No command has taken %" PRId64 " ms or more.\n", latency->threshold_ms);
    reply_put_verbatim(session_reply(session), text.bytes, text.size, session_is_resp3(session));
    buffer_fini(&text);
}

/* ---- LATENCY HISTOGRAM ---- */

/* Puts the name and histogram of a command, and returns 1. Returns 0 if the command was never used. */
static size_t put_histogram(struct mailraft_buffer *out, const struct session *session, const struct command *command)
{
    struct client_stats *stats = session->sessions->settings.stats;
    if (stats == NULL || latency_times_of(stats, command)->name == NULL)
        return 0;
    const struct histogram *times = &latency_times_of(stats, command)->times;
    uint64_t calls = 0, buckets = 0, sum = 0;
    for (int i = 0; i < HISTOGRAM_BUCKETS; i++) {
        calls += times->counts[i];
        buckets += times->counts[i] > 0;
    }
    reply_put_text(out, command->name);
    reply_put_map(out, 2, session_is_resp3(session));
    reply_put_text(out, "calls");
    reply_put_integer(out, (int64_t)calls);
    reply_put_text(out, "histogram_usec");
    reply_put_map(out, buckets, session_is_resp3(session));
    for (int i = 0; i < HISTOGRAM_BUCKETS; i++)
        if (times->counts[i] > 0) {
            sum += times->counts[i];
            reply_put_integer(out, INT64_C(1) << i);
            reply_put_integer(out, (int64_t)sum);
        }
    return 1;
}

void run_latency_histogram(struct session *session, const struct text *arguments, size_t count)
{
    struct mailraft_buffer found = {.bytes = NULL};
    size_t found_count = 0;
    for (const struct command *command = COMMANDS; command->name != NULL; command++) {
        bool is_wanted = is_named(command->name, arguments, count);
        if (is_wanted)
            found_count += put_histogram(&found, session, command);
        for (const struct command *each = command->subcommands; each != NULL && each->name != NULL; each++)
            if (is_wanted || is_named(each->name, arguments, count))
                found_count += put_histogram(&found, session, each);
    }
    reply_put_map(session_reply(session), found_count, session_is_resp3(session));
    mailraft_buffer_put(session_reply(session), found.bytes, found.size);
    buffer_fini(&found);
}
