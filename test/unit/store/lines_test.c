/* The index is in no digest, so these tests look at whom the stores serve. Only the leader runs trials, and only the
 * follower loads snapshots. If either had a wrong index, their digests would part. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "check.h"
#include "store/feature.h"
#include "store/request.h"
#include "store/waiting/waiters.h"
#include "unit/lib/twin_stores.h"

#define STORED      (FEATURE_LINE_INDEX - 1)
#define CALL(Words) "eval|return redis.pcall(unpack(ARGV))|0|" Words

static struct mailraft_buffer request;

static void open_at(uint32_t level)
{
    twins_open(10000000);
    twins.proposal.feature_level = level;
}

static void clean(void)
{
    buffer_fini(&request);
}

TestSuite(lines, .fini = clean);

static const struct mailraft_buffer *request_of(enum store_op op, const struct text *arguments, size_t count)
{
    struct store_request building;
    buffer_clear(&request);
    store_request_begin(&building, &request, 0);
    store_request_ops(&building);
    store_request_op(&building, op, arguments, count);
    return &request;
}

static const struct mailraft_buffer *await_of(uint64_t number, uint64_t sequence, enum store_op op, const char *words)
{
    uint64_t head[AWAIT_FIELD_COUNT] = {1, number, sequence, op, 600000};
    struct text arguments[16] = {text_from_u64s(head, AWAIT_FIELD_COUNT)};
    size_t count = 1;
    for (struct text rest = text_from(words); rest.size > 0;)
        arguments[count++] = text_take_until(&rest, ' ');
    return request_of(STORE_AWAIT, arguments, count);
}

static const struct mailraft_buffer *timeout_of(uint64_t number, uint64_t sequence)
{
    uint64_t process = 1, timeout[] = {number, sequence};
    return request_of(STORE_TIME_OUT, (struct text[]){text_from_u64s(&process, 1), text_from_u64s(timeout, 2)}, 2);
}

static const char *ask(uint64_t number, uint64_t sequence, enum store_op op, const char *words)
{
    twins_run(await_of(number, sequence, op, words));
    return twins.answer.bytes[0] == 'W' ? "W" : twins_answer();
}

static bool times_out(uint64_t number, uint64_t sequence)
{
    twins_run(timeout_of(number, sequence));
    return text_equals_string(text_from_buffer(&twins.answer), "T");
}

static void reload_follower(void)
{
    struct mailraft_error err;
    struct mailraft_buffer bytes = {.bytes = NULL};
    void *snapshot = twins.leader.snapshot_begin(twins.leader.context);
    for (bool more = true; more;)
        cr_assert(twins.leader.snapshot_write(twins.leader.context, snapshot, 1 << 20, &bytes, &more, &err));
    twins.leader.snapshot_end(twins.leader.context, snapshot);
    cr_assert(twins.follower.restore(twins.follower.context, bytes.bytes, bytes.size, true, true, &err));
    buffer_fini(&bytes);
}

/* Runs a trial that assumes a request and serves waiters. Neither is ever applied. */
static void try_in_vain(const struct mailraft_buffer *assumed)
{
    struct mailraft_buffer command = {.bytes = NULL};
    twins.proposal.request = assumed->bytes;
    twins.proposal.size = assumed->size;
    if (twins.leader.prepare(twins.leader.context, &twins.proposal, &command))
        twins.assumed = &command;
    twins_try((const char *[]){CALL("rpush|a|x|y"), CALL("xadd|s|*|f|v"), CALL("flushall"), CALL("llen|a"), NULL});
    twins.assumed = NULL;
    buffer_fini(&command);
}

static const struct {
    enum store_op op;
    const char *words;
} WAITS[] = {
    {STORE_BLPOP, "a b a 0"},
    {STORE_BRPOP, "b 0"},
    {STORE_BLMOVE, "a b LEFT RIGHT 0"},
    {STORE_BZPOPMIN, "z y 0"},
    {STORE_XREAD, "BLOCK 0 STREAMS s t $ $"},
    {STORE_XREAD, "BLOCK 0 STREAMS s s 9000000000000 $"},
    {STORE_XREADGROUP, "GROUP g group COUNT 1 BLOCK 0 STREAMS s >"},
    {STORE_XREADGROUP, "BLOCK 0 GROUP g c GROUP group group COUNT 1 STREAMS s >"},
    {STORE_XREADGROUP, "NOACK BLOCK 0 GROUP h group COUNT 1 STREAMS s >"},
};

#define GROUPS "xgroup|create|s|g|$|mkstream\txgroup|create|s|h|$\txgroup|create|s|group|$"

static const char *const WRITES[] = {"rpush|a|1|2",  "rpush|b|3",         "zadd|z|1|m", "xadd|s|*|f|v",
                                     "xadd|t|*|f|v", (CALL("rpush|a|4")), GROUPS,       ("flushall\t" GROUPS)};

/* Lets random waiters come and go, and returns all their answers. The level rises at the step `rise`. */
static struct mailraft_buffer play(unsigned seed, int rise)
{
    enum { WAITERS = 40 };
    struct mailraft_buffer answers = {.bytes = NULL};
    uint64_t ended[WAITERS] = {0};
    open_at(STORED);
    twins_ask(GROUPS);
    for (int step = 0; step < 1500; step++) {
        twins.proposal.feature_level = step >= rise ? FEATURE_LINE_INDEX : STORED;
        twins_pass_time(1000);
        size_t number = (size_t)rand_r(&seed) % WAITERS,
               kind = (number + ended[number]) % (sizeof WAITS / sizeof *WAITS);
        int choice = rand_r(&seed) % 32;
        if (choice == 0) {
            reload_follower();
        } else if (choice == 1) {
            try_in_vain(await_of(number, ended[number] + 2, STORE_BLPOP, "b y 0"));
        } else if (choice == 2) {
            try_in_vain(timeout_of(number, ended[number] + 1));
        } else if (choice < 7) {
            twins_ask(WRITES[number % (sizeof WRITES / sizeof *WRITES)]);
        } else {
            const char *answer = ask(number, ended[number] + 1, WAITS[kind].op, WAITS[kind].words);
            ended[number] += answer[0] == 'A';
            buffer_print(&answers, "%s\n", answer);
        }
    }
    twins_close();
    return answers;
}

Test(lines, the_index_serves_as_stored_lines_do_through_trials_snapshots_and_the_upgrade, IS_SLOW)
{
    for (unsigned seed = 0; seed < 6; seed++) {
        struct mailraft_buffer stored = play(seed, INT32_MAX), indexed = play(seed, 200 * (int)seed);
        cr_assert(text_contains(text_from_buffer(&stored), "$1 f $1 v"));
        cr_assert(text_equals(text_from_buffer(&stored), text_from_buffer(&indexed)), "seed %u", seed);
        buffer_fini(&stored);
        buffer_fini(&indexed);
    }
}

Test(lines, a_worker_belongs_to_the_last_group_that_it_names)
{
    open_at(FEATURE_LINE_INDEX);
    twins_ask(GROUPS);
    for (size_t number = 12; number < 18; number++)
        cr_assert_str_eq(ask(number, 1, STORE_XREADGROUP, WAITS[number / 2].words), "W");
    reload_follower();
    twins_ask("xadd|s|*|f|v");
    for (size_t number = 12; number < 18; number++)
        cr_assert_eq(ask(number, 1, STORE_XREADGROUP, WAITS[number / 2].words)[0], "AW"[number % 2]);
    twins_close();
}

Test(lines, the_upgrade_leaves_no_stored_line_behind)
{
    size_t bytes[2];
    for (uint32_t i = 0; i < 2; i++) {
        open_at(STORED + i);
        ask(1, 1, STORE_BLPOP, "a b 0");
        twins.proposal.feature_level = FEATURE_LINE_INDEX;
        twins_pass_time(1);
        bytes[i] = twins.standing.memory_bytes;
        twins_close();
    }
    cr_assert_eq(bytes[0], bytes[1]);
}

/* Returns how many waiters of a megabyte have room. The first of them must be served in the entry of a push. */
static uint64_t count_room(uint32_t level, uint64_t limit_mib)
{
    static char words[1 << 20];
    snprintf(words, sizeof words, "a %0*d 0", (int)sizeof words - 1000, 0);
    open_at(level);
    twins.proposal.memory_bytes_max = limit_mib << 20;
    uint64_t count = 0;
    while (count < 100 && ask(count, 1, STORE_BLPOP, words)[0] == 'W')
        count++;
    twins_ask("rpush|a|job");
    cr_assert_str_eq(twins_ask("llen|a"), ":0");
    twins_close();
    return count;
}

Test(lines, the_room_for_waiters_is_a_quarter_of_any_limit_only_with_the_index, IS_SLOW)
{
    cr_assert_eq(count_room(STORED, 320), 62);
    cr_assert_eq(count_room(FEATURE_LINE_INDEX, 320), 78);
    cr_assert_eq(count_room(FEATURE_LINE_INDEX, 40), 8);
}

Test(lines, a_timeout_ends_only_the_named_command_and_only_while_it_waits)
{
    open_at(FEATURE_TIMEOUTS);
    for (uint64_t number = 1; number <= 2; number++)
        ask(number, 5, STORE_BLPOP, "a 1");
    cr_assert(!times_out(1, 4) && !times_out(1, 6) && !times_out(3, 0));
    cr_assert(times_out(1, 5));
    twins_ask("rpush|a|job");
    cr_assert(!times_out(1, 5) && !times_out(2, 5));
    cr_assert_str_eq(ask(1, 5, STORE_BLPOP, "a 1"), "A*-1");
    cr_assert_str_eq(ask(2, 5, STORE_BLPOP, "a 1"), "A*2 $1 a $3 job");
    twins_close();
}
