#include "redis/statistics/statistics.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/line.h"
#include "redis/commands/local_commands.h"
#include "redis/queue/throttle.h"
#include "redis/statistics/audit.h"
#include "resp/reply.h"

#define ROLLBACK_LOG_INTERVAL_US 60000000

/* ---- Commands ---- */

static void count_commands(struct sessions *sessions, int64_t now_us, uint64_t count)
{
    struct statistics *statistics = sessions->statistics;
    int64_t second = now_us / 1000000;
    if (second > statistics->second) {
        statistics->in_previous = second == statistics->second + 1 ? statistics->in_second : 0;
        statistics->in_second = 0;
        statistics->second = second;
        statistics->samples[1] = statistics->samples[0];
        statistics->samples[0] = (struct traffic){now_us, statistics->input_bytes, sessions->output_bytes};
    }
    statistics->in_second += count;
    sessions->commands += count;
}

void statistics_count_request(struct session *session)
{
    count_commands(session->sessions, session->active_us, 1);
}

uint64_t statistics_rate(const struct sessions *sessions)
{
    const struct statistics *statistics = sessions->statistics;
    int64_t passed = clock_now_us() / 1000000 - statistics->second;
    return passed == 0 ? statistics->in_previous : passed == 1 ? statistics->in_second : 0;
}

struct traffic statistics_traffic(const struct sessions *sessions)
{
    const struct statistics *statistics = sessions->statistics;
    struct traffic since = statistics->samples[statistics->samples[1].us != 0];
    return (struct traffic){clock_now_us() - since.us, statistics->input_bytes - since.input_bytes,
                            sessions->output_bytes - since.output_bytes};
}

/* The address of a command's row serves as its hash. */
static struct command_counts *counts_of(struct statistics *statistics, const struct command *command)
{
    for (size_t i = (uintptr_t)command / sizeof *command;; i++) {
        struct command_counts *place = &statistics->commands[i % STATISTICS_COMMANDS_MAX];
        if (place->command == NULL)
            place->command = command;
        if (place->command == command)
            return place;
    }
}

static bool is_error(struct text reply)
{
    return reply.size > 2 && reply.bytes[0] == '-' && reply.bytes[reply.size - 1] == '\n';
}

void statistics_count_call(struct sessions *sessions, const struct command *command, int64_t took_us,
                           const struct mailraft_buffer *answer)
{
    struct command_counts *counts = counts_of(sessions->statistics, command);
    counts->calls++;
    counts->us += (uint64_t)took_us;
    counts->failed += is_error(text_from_buffer(answer));
}

void statistics_count_rejection(struct sessions *sessions, const struct command *command)
{
    if (command != NULL)
        counts_of(sessions->statistics, command)->rejected++;
}

/* ---- Errors ---- */

/* A script chooses the bytes of a code, so those that could break a line of INFO are replaced. */
static void count_errors(struct sessions *sessions, struct text word, uint64_t count)
{
    struct statistics *statistics = sessions->statistics;
    char code[ERROR_CODE_BYTES_MAX] = "";
    for (size_t at = 0; at < word.size && at < sizeof code - 1; at++)
        code[at] =
            (char)(isgraph(word.bytes[at]) && word.bytes[at] != ':' && word.bytes[at] != '#' ? word.bytes[at] : '_');
    statistics->errors += count;
    if (sessions->settings.stats != NULL)
        figure_add(&sessions->settings.stats->errors[client_stats_code(code)], count);
    size_t i = 0;
    while (i < statistics->code_count && strcmp(statistics->codes[i].code, code) != 0)
        i++;
    if (i == ERROR_CODES_MAX)
        return;
    if (i == statistics->code_count)
        memcpy(statistics->codes[statistics->code_count++].code, code, sizeof code);
    statistics->codes[i].count += count;
}

/* As in Redis, the code of an error is its first word if a space follows soon, and otherwise ERR. */
static void count_if_error(struct sessions *sessions, struct text reply)
{
    if (!is_error(reply))
        return;
    const uint8_t *word = reply.bytes + 1;
    const uint8_t *space =
        memchr(word, ' ', reply.size - 1 < ERROR_CODE_BYTES_MAX ? reply.size - 1 : ERROR_CODE_BYTES_MAX);
    count_errors(sessions, space != NULL ? (struct text){word, (size_t)(space - word)} : text_from("ERR"), 1);
}

void statistics_count_answer(struct sessions *sessions, const struct mailraft_buffer *answer)
{
    count_if_error(sessions, text_from_buffer(answer));
}

/* ---- Within transactions and scripts ---- */

/* Counts a request whose script was rolled back after an error. The log line omits the error, which may quote data. */
static void count_rollback(struct sessions *sessions, struct text script_name)
{
    int64_t now_us = clock_now_us();
    if (sessions->settings.stats != NULL)
        sessions->settings.stats->script_rollbacks++;
    if (now_us < sessions->statistics->next_rollback_log_us)
        return;
    sessions->statistics->next_rollback_log_us = now_us + ROLLBACK_LOG_INTERVAL_US;
    char name[UINT8_MAX + 1], escaped[sizeof name];
    snprintf(name, sizeof name, "%.*s", (int)script_name.size, (const char *)script_name.bytes);
    log_warn(sessions->log,
             "Rolled back the writes of a script that raised an error. If this blocks a job queue, run CONFIG SET "
             "script-errors keep script=\"%s\"",
             line_escape(name, escaped, sizeof escaped));
}

void statistics_count_record(const struct session *session, const struct transcript_record *record)
{
    struct sessions *sessions = session->sessions;
    if (record->kind == RECORD_ROLLBACK)
        count_rollback(sessions, record->name);
    if (record->kind == RECORD_ERRORS)
        count_errors(sessions, record->name, record->number);
    const struct command *command = record->kind <= RECORD_REJECTIONS ? command_find_whole(record->name) : NULL;
    if (command == NULL)
        return;
    struct command_counts *counts = counts_of(sessions->statistics, command);
    if (record->kind == RECORD_CALLS) {
        counts->calls += record->number;
        audit_note_inner(session, command);
        count_commands(sessions, 0, record->number); /* they belong to the second of the last request */
    } else if (record->kind == RECORD_FAILURES) {
        counts->failed += record->number;
    } else {
        counts->rejected += record->number;
    }
}

struct noted_command {
    const struct command *command;
};

void statistics_note_queued(struct exchange *exchange, const struct command *command)
{
    mailraft_buffer_put(&exchange->queued, &(struct noted_command){command}, sizeof(struct noted_command));
}

static bool is_aggregate(struct text reply)
{
    return reply.size > 1 && (reply.bytes[0] == '*' || reply.bytes[0] == '%' || reply.bytes[0] == '~') &&
           reply.bytes[1] != '-';
}

/* Most answers have no line that begins like an error, and are not taken apart. */
void statistics_count_parts(const struct exchange *exchange, const struct mailraft_buffer *answer)
{
    struct statistics *statistics = exchange->session->sessions->statistics;
    struct text parts = text_from_buffer(answer);
    if (!is_aggregate(parts))
        return;
    bool may_have_errors = memmem(parts.bytes, parts.size, "\n-", 2) != NULL;
    text_take_until(&parts, '\n');
    for (struct text rest = parts; may_have_errors && rest.size > 0;)
        if (is_aggregate(rest))
            text_take_until(&rest, '\n');
        else
            count_if_error(exchange->session->sessions, reply_take(&rest));
    const struct noted_command *queued = (const void *)exchange->queued.bytes;
    for (size_t i = 0; i < exchange->queued.size / sizeof *queued; i++) {
        struct command_counts *counts = counts_of(statistics, queued[i].command);
        counts->calls++;
        may_have_errors &= queued[i].command->run != run_subscription; /* it has any number of replies */
        counts->failed += may_have_errors && is_error(reply_take(&parts));
    }
}

/* ---- The counts of other modules ---- */

struct outer_counts statistics_outer(const struct session *session)
{
    static const struct store_figures NONE;
    const struct sessions *sessions = session->sessions;
    const struct store *store = sessions->settings.store;
    const struct store_figures *figures = store != NULL ? store_figures(store) : &NONE;
    const struct connection_totals *counted = sessions->connection.load(session->connection).totals;
    const struct connection_totals totals = counted != NULL ? *counted : (struct connection_totals){.refused = 0};
    const struct outer_counts *base = &sessions->statistics->at_reset;
    return (struct outer_counts){.hits = figures->hits - base->hits,
                                 .misses = figures->misses - base->misses,
                                 .expired = figures->expired - base->expired,
                                 .expired_fields = figures->expired_fields - base->expired_fields,
                                 .returned = figures->returned - base->returned,
                                 .connections = sessions->last_id - base->connections,
                                 .refused = totals.refused - base->refused,
                                 .reads = totals.reads - base->reads,
                                 .writes = totals.writes - base->writes,
                                 .input_excesses = totals.input_excesses - base->input_excesses,
                                 .output_excesses = totals.output_excesses - base->output_excesses,
                                 .snapshots_sent = sessions->status.snapshot.sent - base->snapshots_sent};
}

static size_t larger(size_t one, size_t other)
{
    return one > other ? one : other;
}

struct largest_buffers statistics_largest_buffers(const struct session *session)
{
    const struct sessions *sessions = session->sessions;
    const struct connection_totals *totals = sessions->connection.load(session->connection).totals;
    int64_t oldest = clock_now_us() / 1000000 - PEAK_SECONDS + 1;
    struct largest_buffers largest = {0, 0};
    for (int i = 0; totals != NULL && i < PEAK_SECONDS; i++) {
        if (totals->inputs[i].second >= oldest)
            largest.input_bytes = larger(largest.input_bytes, totals->inputs[i].bytes);
        if (totals->outputs[i].second >= oldest)
            largest.output_bytes = larger(largest.output_bytes, totals->outputs[i].bytes);
    }
    const struct session *each;
    TAILQ_FOREACH (each, &sessions->all, in_all) {
        struct connection_load load = sessions->connection.load(each->connection);
        largest.input_bytes = larger(largest.input_bytes, load.input_bytes);
        largest.output_bytes = larger(largest.output_bytes, load.output_bytes);
    }
    return largest;
}

void statistics_reset(const struct session *session)
{
    struct statistics *statistics = session->sessions->statistics;
    memset(statistics, 0, sizeof *statistics);
    statistics->at_reset = statistics_outer(session);
    session->sessions->commands = 0;
    session->sessions->failed_logins = 0;
    session->sessions->output_bytes = 0;
    session->sessions->abandoned.writes = 0;
    memset(session->sessions->requests_by_path, 0, sizeof session->sessions->requests_by_path);
    statistics->evicted_before = maxmemory_evicted(&throttle_memory(session->sessions)->settings);
}
