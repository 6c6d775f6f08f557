#include "redis/statistics/statistics.h"

#include <ctype.h>
#include <string.h>

#include "base/clock.h"
#include "redis/queue/throttle.h"

/* ---- Commands ---- */

void statistics_count_request(struct session *session)
{
    struct statistics *statistics = session->sessions->statistics;
    int64_t second = session->active_us / 1000000;
    if (second != statistics->second) {
        statistics->in_previous = second == statistics->second + 1 ? statistics->in_second : 0;
        statistics->in_second = 0;
        statistics->second = second;
    }
    statistics->in_second++;
    session->sessions->commands++;
}

uint64_t statistics_rate(const struct sessions *sessions)
{
    const struct statistics *statistics = sessions->statistics;
    int64_t passed = clock_now_us() / 1000000 - statistics->second;
    return passed == 0 ? statistics->in_previous : passed == 1 ? statistics->in_second : 0;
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

static bool is_error(const struct mailraft_buffer *answer)
{
    return answer->size > 2 && answer->bytes[0] == '-' && answer->bytes[answer->size - 1] == '\n';
}

void statistics_count_call(struct sessions *sessions, const struct command *command, int64_t took_us,
                           const struct mailraft_buffer *answer)
{
    struct command_counts *counts = counts_of(sessions->statistics, command);
    counts->calls++;
    counts->us += (uint64_t)took_us;
    counts->failed += answer != NULL && is_error(answer);
}

void statistics_count_rejection(struct sessions *sessions, const struct command *command)
{
    if (command != NULL)
        counts_of(sessions->statistics, command)->rejected++;
}

/* ---- Errors ---- */

/* Finds the first word of an error. As in Redis, the code is ERR unless a space follows soon. A script chooses these
 * bytes, so those that could break a line of INFO are replaced. */
static void read_code(const struct mailraft_buffer *error, char code[ERROR_CODE_BYTES_MAX])
{
    const uint8_t *word = error->bytes + 1;
    const uint8_t *space =
        memchr(word, ' ', error->size - 1 < ERROR_CODE_BYTES_MAX ? error->size - 1 : ERROR_CODE_BYTES_MAX);
    if (space == NULL) {
        word = (const uint8_t *)"ERR";
        space = word + strlen("ERR");
    }
    for (; word < space; word++)
        *code++ = (char)(isgraph(*word) && *word != ':' && *word != '#' ? *word : '_');
    *code = '\0';
}

void statistics_count_answer(struct sessions *sessions, const struct mailraft_buffer *answer)
{
    if (!is_error(answer))
        return;
    struct statistics *statistics = sessions->statistics;
    char code[ERROR_CODE_BYTES_MAX] = "";
    size_t i = 0;
    read_code(answer, code);
    statistics->errors++;
    while (i < statistics->code_count && strcmp(statistics->codes[i].code, code) != 0)
        i++;
    if (i == ERROR_CODES_MAX)
        return;
    if (i == statistics->code_count)
        memcpy(statistics->codes[statistics->code_count++].code, code, sizeof code);
    statistics->codes[i].count++;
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
                                 .connections = sessions->last_id - base->connections,
                                 .refused = totals.refused - base->refused,
                                 .reads = totals.reads - base->reads,
                                 .writes = totals.writes - base->writes};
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
    statistics->evicted_before = maxmemory_evicted(&throttle_memory(session->sessions)->settings);
}
