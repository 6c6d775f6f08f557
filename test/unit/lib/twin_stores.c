#include "unit/lib/twin_stores.h"

#include <string.h>

#include "base/buffer.h"
#include "check.h"
#include "redis/commands/commands.h"
#include "store/feature.h"

#define LIMIT     (64 * 1024 * 1024)
#define WORDS_MAX 16

struct twins twins;
static bool names_commands;
static struct mailraft_buffer request, command;

static struct mailraft_entry next_entry(const struct mailraft_buffer *bytes)
{
    return (struct mailraft_entry){.index = twins.index + 1,
                                   .time_us = twins.proposal.time_us,
                                   .wall_offset_us = twins.proposal.wall_offset_us,
                                   .feature_level = twins.proposal.feature_level,
                                   .command = bytes->bytes,
                                   .size = bytes->size};
}

static void apply(const struct mailraft_buffer *bytes)
{
    struct mailraft_error err;
    struct mailraft_standing standing;
    struct mailraft_entry entry = next_entry(bytes);
    twins.index++;
    const struct mailraft_entry *entries[] = {&entry};
    cr_assert(twins.follower.apply(twins.follower.context, entries, 1, &standing, &err), "%s\n%s", err.message,
              twins.note);
    entry.reply = &twins.answer;
    entry.news = twins.news;
    cr_assert(twins.leader.apply(twins.leader.context, entries, 1, &twins.standing, &err), "%s\n%s", err.message,
              twins.note);
    cr_assert_eq(standing.digest, twins.standing.digest, "the digests differ\n%s", twins.note);
    cr_assert_eq(standing.memory_bytes, twins.standing.memory_bytes, "the sizes differ\n%s", twins.note);
}

void twins_pass_time(int64_t us)
{
    twins.proposal.time_us += us;
    apply(&(struct mailraft_buffer){.bytes = NULL});
}

void twins_open(int64_t script_timeout_us)
{
    twins_open_with(SCRIPT_TIMEOUTS_ALL(script_timeout_us));
}

void twins_open_with(struct script_timeouts timeouts)
{
    twins = (struct twins){.leader = store_machine(store_new(LIMIT, FEATURE_HIGHEST)),
                           .follower = store_machine(store_new(LIMIT, FEATURE_HIGHEST)),
                           .proposal = {.memory_bytes_max = LIMIT,
                                        .feature_level = FEATURE_HIGHEST,
                                        .random = "8 bytes.and the secret....."},
                           .note = ""};
    store_enable_scripts(twins.leader.context,
                         &(struct script_settings){.timeouts = timeouts,
                                                   .resolve = command_for_script,
                                                   .name_of = names_commands ? command_name_for_script : NULL});
    twins_pass_time(INT64_C(1800000000000000));
}

void twins_enable_transcripts(void)
{
    twins_close();
    names_commands = true;
    twins_open(600000000);
    names_commands = false;
}

void twins_close(void)
{
    store_free(twins.leader.context);
    store_free(twins.follower.context);
    buffer_fini(&twins.effects);
    buffer_fini(&twins.answer);
    buffer_fini(&request);
    buffer_fini(&command);
}

static bool prepare(const struct mailraft_buffer *bytes)
{
    twins.proposal.request = bytes->bytes;
    twins.proposal.size = bytes->size;
    buffer_clear(&command);
    return twins.leader.prepare(twins.leader.context, &twins.proposal, &command);
}

static void begin_trial(void)
{
    static const _Atomic bool never;
    struct mailraft_trial trial = {twins.proposal.time_us, 0, twins.proposal.room, TWINS_EFFECTS_BYTES, &never};
    buffer_clear(&twins.effects);
    buffer_clear(&twins.answer);
    twins.leader.trial_begin(twins.leader.context, &trial);
}

/* Returns false if the command was postponed. */
static bool try_command(void)
{
    struct mailraft_buffer answer = {.bytes = NULL};
    enum mailraft_verdict verdict = twins.leader.trial_run(twins.leader.context, command.bytes, command.size, &answer);
    if (verdict == MAILRAFT_POSTPONED)
        mailraft_buffer_put(&answer, "postponed\n", 10);
    mailraft_buffer_put(&twins.answer, answer.bytes, answer.size);
    buffer_fini(&answer);
    return verdict != MAILRAFT_POSTPONED;
}

static bool try_alone(void)
{
    begin_trial();
    bool has_run = try_command();
    twins.leader.trial_end(twins.leader.context, &twins.effects);
    return has_run;
}

bool twins_apply_effects(void)
{
    size_t size = twins.answer.size;
    cr_assert(twins.effects.size > 0 && twins.effects.size <= TWINS_EFFECTS_BYTES, "the effects have %zu bytes\n%s",
              twins.effects.size, twins.note);
    apply(&twins.effects);
    return twins.answer.size == size;
}

void twins_run(const struct mailraft_buffer *bytes)
{
    buffer_clear(&twins.answer);
    if (!prepare(bytes)) {
        mailraft_buffer_put(&twins.answer, command.bytes, command.size);
    } else if (!twins.leader.needs_trial(twins.leader.context, command.bytes, command.size)) {
        apply(&command);
    } else {
        cr_assert(try_alone() || try_alone(), "a command is postponed only once\n%s", twins.note);
        cr_assert(twins.effects.size == 0 || twins_apply_effects(), "the trial has not held\n%s", twins.note);
    }
}

void twins_run_op(enum store_op op, const struct text *arguments, size_t count)
{
    struct store_request building;
    buffer_clear(&request);
    store_request_begin(&building, &request, 0);
    store_request_ops(&building);
    store_request_op(&building, op, arguments, count);
    twins_run(&request);
}

/* ---- Text ---- */

static const struct mailraft_buffer *request_of(const char *line)
{
    struct store_request building;
    struct text words[WORDS_MAX];
    size_t count = 0;
    bool joins = *line == '&';
    line += joins;
    buffer_clear(&request);
    store_request_begin(&building, &request, strchr(line, '\t') != NULL ? STORE_TRANSACTION : 0);
    building.database = twins.database;
    store_request_ops(&building);
    do {
        words[count] = (struct text){(const uint8_t *)line, strcspn(line, "|\t")};
        line += words[count++].size;
        if (*line == '|')
            continue;
        store_request_op(&building, command_of(words, count, &twins.answer)->op, words + 1, count - 1);
        count = 0;
    } while (*line++ != '\0');
    if (joins)
        store_request_join(&request);
    return &request;
}

const char *twins_answer(void)
{
    static char text[4096];
    size_t size = 0;
    for (size_t i = 0; i < twins.answer.size && size < sizeof text; i++)
        if (twins.answer.bytes[i] != '\r')
            text[size++] = twins.answer.bytes[i] != '\n' ? (char)twins.answer.bytes[i] : ' ';
    text[size > 0 ? size - 1 : 0] = '\0';
    return text;
}

const char *twins_ask(const char *line)
{
    twins_run(request_of(line));
    return twins_answer();
}

const char *twins_try(const char *const *commands)
{
    begin_trial();
    if (twins.assumed != NULL) {
        struct mailraft_entry entry = next_entry(twins.assumed);
        cr_assert(twins.leader.trial_assume(twins.leader.context, &entry));
    }
    for (; *commands != NULL; commands++) {
        cr_assert(prepare(request_of(*commands)));
        try_command();
    }
    twins.leader.trial_end(twins.leader.context, &twins.effects);
    return twins_answer();
}
