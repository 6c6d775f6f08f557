#include "redis/statistics/latency.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "redis/statistics/audit.h"
#include "redis/statistics/rejections.h"
#include "redis/statistics/statistics.h"
#include "resp/reply.h"
#include "store/request.h"

/* The slow log keeps this much of a command, as in Redis. */
#define WORDS_MAX      32
#define WORD_BYTES_MAX 128

const char *const LATENCY_EVENT_NAMES[LATENCY_EVENT_COUNT] = {"command", "queue", "disk", "majority", "apply"};

struct latency *latency_new(void)
{
    struct latency *latency = memory_new(sizeof *latency);
    TAILQ_INIT(&latency->slow_log);
    for (int cause = 0; cause < SLOW_CAUSE_COUNT; cause++)
        TAILQ_INIT(&latency->by_cause[cause]);
    return latency;
}

void latency_free(struct latency *latency)
{
    latency_trim(latency, 0);
    memory_free(latency);
}

/* Takes the command that a full log can spare best (see enum slow_cause). */
static struct slow_command *take_oldest(struct latency *latency)
{
    int cause = 0;
    while (latency->cause_counts[cause] <= latency->slow_count / 4)
        cause++;
    struct slow_command *oldest = TAILQ_FIRST(&latency->by_cause[cause]);
    TAILQ_REMOVE(&latency->by_cause[cause], oldest, in_cause);
    TAILQ_REMOVE(&latency->slow_log, oldest, in_log);
    latency->cause_counts[cause]--;
    latency->slow_count--;
    return oldest;
}

void latency_trim(struct latency *latency, int64_t count)
{
    while (latency->slow_count > count) {
        struct slow_command *oldest = take_oldest(latency);
        buffer_fini(&oldest->words);
        memory_free(oldest);
    }
}

/* ---- Histograms ---- */

/* Subcommands have tables of their own, so a command has no number. The address of its row serves as a hash. */
struct command_times *latency_times_of(struct client_stats *stats, const struct command *command)
{
    for (size_t i = (uintptr_t)command / sizeof *command;; i++) {
        struct command_times *place = &stats->commands[i % STATS_COMMANDS_MAX];
        if (place->name == command->name || place->name == NULL)
            return place;
    }
}

static void count_time(struct client_stats *stats, const struct command *command, int64_t took_us)
{
    if (stats == NULL)
        return;
    struct command_times *place = latency_times_of(stats, command);
    histogram_add(&place->times, took_us);
    if (place->name == NULL)
        place->name = command->name;
}

/* ---- Events ---- */

static void add_sample(struct latency_history *history, int64_t date_s, int64_t ms)
{
    if (history->count == 0 || history->samples[history->count - 1].date_s != date_s) {
        if (history->count == LATENCY_SAMPLES_MAX)
            memmove(history->samples, history->samples + 1, --history->count * sizeof *history->samples);
        history->samples[history->count++] = (struct latency_sample){.date_s = date_s};
    }
    if (ms > history->samples[history->count - 1].ms)
        history->samples[history->count - 1].ms = ms;
    if (ms > history->ms_max)
        history->ms_max = ms;
}

static bool is_event(const struct latency *latency, int64_t us)
{
    return latency->threshold_ms > 0 && us / 1000 >= latency->threshold_ms;
}

/* ---- The slow log ---- */

/* Puts the first bytes of a word, and says how much is left out. */
static void put_cut(struct mailraft_buffer *out, const uint8_t *bytes, size_t size, size_t more, const char *unit)
{
    char note[64];
    size_t length = (size_t)snprintf(note, sizeof note, "... (%zu more %s)", more, unit);
    reply_begin_bulk(out, size + length);
    mailraft_buffer_put(out, bytes, size);
    mailraft_buffer_put(out, note, length);
    reply_end_bulk(out);
}

static void put_words(struct mailraft_buffer *out, const struct text *words, size_t count)
{
    reply_put_array(out, count < WORDS_MAX ? count : WORDS_MAX);
    for (size_t i = 0; i < count && i < WORDS_MAX; i++)
        if (i == WORDS_MAX - 1 && count > WORDS_MAX)
            put_cut(out, words[i].bytes, 0, count - i, "arguments");
        else if (command_word_is_secret(words, i))
            reply_put_text(out, "(redacted)");
        else if (words[i].size > WORD_BYTES_MAX)
            put_cut(out, words[i].bytes, WORD_BYTES_MAX, words[i].size - WORD_BYTES_MAX, "bytes");
        else
            reply_put_bulk(out, words[i].bytes, words[i].size);
}

static uint32_t capitals_of(struct text name)
{
    uint32_t capitals = 0;
    for (size_t i = 0; i < name.size && i < 32; i++)
        capitals |= (uint32_t)(name.bytes[i] < 'a') << i;
    return capitals;
}

/* Finds the words of a command in its request to the store. So a fast command needs no copy of them. */
static void put_request(struct mailraft_buffer *out, const struct exchange *exchange)
{
    struct store_contents contents;
    struct text few[WORDS_MAX], *words = few;
    uint8_t name[WORD_BYTES_MAX] = {0};
    size_t count = 0, length = strcspn(exchange->command->name, "|");
    for (size_t i = 0; i < length; i++)
        name[i] = (uint8_t)((exchange->capitals >> i & 1) != 0 ? toupper(exchange->command->name[i])
                                                               : exchange->command->name[i]);
    if (store_contents_read(&contents, exchange->bytes.bytes, exchange->bytes.size, false)) {
        if (contents.arguments_max >= WORDS_MAX)
            words = memory_new((1 + contents.arguments_max) * sizeof *words);
        store_contents_take_op(&contents, words + 1, &count);
    }
    words[0] = (struct text){name, length};
    put_words(out, words, 1 + count);
    if (words != few)
        memory_free(words);
}

/* Nobody measures run_us for a command that needs no store. */
static enum slow_cause cause_of(const struct latency *latency, const struct command *command, const struct laps *laps)
{
    if (latency->slow_us == 0) /* the user wants the latest commands, however fast */
        return SLOW_WAITED;
    if (laps->run_us >= latency->slow_us)
        return SLOW_RAN;
    return laps->run_us != 0 || (command->flags & CMD_FAST) != 0 ? SLOW_WAITED : SLOW_UNKNOWN;
}

/* Adds a command to the slow log. A full log reuses a record, because with a slow disk every write comes here. */
static struct slow_command *add_slow(struct latency *latency, const struct session *session, enum slow_cause cause)
{
    struct slow_command *slow =
        latency->slow_count < latency->slow_count_max ? memory_new(sizeof *slow) : take_oldest(latency);
    latency->cause_counts[cause]++;
    TAILQ_INSERT_TAIL(&latency->by_cause[cause], slow, in_cause);
    TAILQ_INSERT_TAIL(&latency->slow_log, slow, in_log);
    latency->slow_count++;
    slow->id = latency->next_id++;
    buffer_clear(&slow->words);
    memcpy(slow->peer, session->peer, sizeof slow->peer);
    snprintf(slow->name, sizeof slow->name, "%s", session->name != NULL ? session->name : "");
    return slow;
}

/* ---- Timing a command ---- */

/* Divides us[LATENCY_COMMAND] into its parts. The laps may be longer than that, because another clock measured them. */
static void divide(int64_t us[LATENCY_EVENT_COUNT], const struct laps *laps)
{
    int64_t rest_us = us[LATENCY_COMMAND];
    for (int lap = 0; lap < LAP_COUNT; lap++) {
        us[LATENCY_LAPS + lap] = laps->us[lap] < rest_us ? laps->us[lap] : rest_us;
        rest_us -= us[LATENCY_LAPS + lap];
    }
    us[LATENCY_QUEUE] = rest_us < us[LATENCY_COMMAND] ? rest_us : 0;
}

/* Records a command that ends now. If it enters the slow log, returns where its words belong. Otherwise NULL. */
static struct mailraft_buffer *record(const struct session *session, unsigned database, const struct command *command,
                                      int64_t began_us, const struct laps *laps, const struct mailraft_buffer *answer)
{
    struct latency *latency = session->sessions->latency;
    int64_t took_us = clock_now_us() - began_us;
    bool is_slow = latency->slow_us >= 0 && took_us >= latency->slow_us && latency->slow_count_max > 0;
    count_time(session->sessions->settings.stats, command, took_us);
    statistics_count_call(session->sessions, command, took_us, answer);
    if ((!is_slow && !is_event(latency, took_us)) || (command->flags & CMD_WAITS) != 0)
        return NULL;

    int64_t date_s = clock_wall_us() / 1000000, us[LATENCY_EVENT_COUNT] = {[LATENCY_COMMAND] = took_us};
    divide(us, laps);
    for (int event = 0; event < LATENCY_EVENT_COUNT; event++)
        if (is_event(latency, us[event]))
            add_sample(&latency->histories[event], date_s, us[event] / 1000);
    if (!is_slow)
        return NULL;

    enum slow_cause cause = cause_of(latency, command, laps);
    struct slow_command *slow = add_slow(latency, session, cause);
    slow->run_us = cause == SLOW_RAN ? laps->run_us : 0;
    slow->database = database;
    slow->date_s = date_s;
    memcpy(slow->us, us, sizeof us);
    return &slow->words;
}

void latency_begin(struct session *session, const struct text *words, size_t count)
{
    struct exchange *exchange = session->current;
    if (exchange == NULL) {
        struct mailraft_buffer *out = record(session, session->database, session->command, session->active_us,
                                             &(struct laps){.run_us = 0}, &session->reply);
        if (out != NULL)
            put_words(out, words, count);
        return;
    }
    exchange->command = session->command;
    exchange->began_us = session->active_us;
    if (exchange->command->op == 0)
        put_words(&exchange->words, words, count);
    else
        exchange->capitals = capitals_of(words[0]);
}

void latency_end(struct exchange *exchange, const struct mailraft_buffer *answer)
{
    if (exchange->command == NULL)
        return;
    if (exchange->audited.size > 0 || exchange->has_script)
        audit_end(exchange, text_from_buffer(answer));
    rejections_note(exchange, text_from_buffer(answer));
    if (exchange->queued.size > 0 || exchange->has_script)
        statistics_count_parts(exchange, answer);
    if (exchange->is_repeatable) {
        statistics_count_call(exchange->session->sessions, exchange->command, 0, answer);
        return;
    }
    struct mailraft_buffer *out =
        record(exchange->session, exchange->database, exchange->command, exchange->began_us, &exchange->laps, answer);
    if (out == NULL)
        return;
    if (exchange->command->op == 0)
        mailraft_buffer_put(out, exchange->words.bytes, exchange->words.size);
    else
        put_request(out, exchange);
}
