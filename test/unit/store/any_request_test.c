/* No request may end the process, because every node applies the same entry, and all of them would stop.
 *
 * Each seed fills the stores of a leader and a follower, and sends them requests that are drawn from the table of
 * commands (any_command.h). Each answer must be exactly one valid reply, both stores must keep the same digest, and the
 * data must survive a snapshot. Each command must also succeed at least once, because otherwise the test could miss
 * its code unnoticed. If a new command never succeeds, give its arguments a row of VALUES in any_command.c.
 *
 * The stores have the highest feature level. Commands that a session carries out by itself are not drawn.
 *
 * A failure prints the seed and the request. The slow test reads these variables:
 *     REQUEST_SEED    the first seed. A seed repeats a failure of a quick test, too.
 *     REQUEST_SEEDS   how many seeds to run. */
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <unistd.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "check.h"
#include "redis/waiting/blocked.h"
#include "resp/number.h"
#include "store/store_state.h"
#include "store/waiting/waiters.h"
#include "unit/lib/any_command.h"
#include "unit/lib/twin_stores.h"

#define COUNT_OF(array) (sizeof(array) / sizeof *(array))

#define REQUESTS_PER_SEED        300
#define QUICK_SEEDS              24
#define SLOW_SEEDS               400
#define SEED_SECONDS_MAX         20 /* of processor time; a seed that takes longer is taken to hang */
#define MEMORY_BYTES             (2 * 1024 * 1024)
#define WORK_ITEMS               20000
#define CLIENT_COUNT             4 /* that may be blocked at the same time */
#define TRANSACTION_COMMANDS_MAX 3
#define PROCESS_ID               1

/* seed % MANNER_COUNT selects how the commands are sent. */
enum manner { ALONE, IN_TRANSACTIONS, IN_SCRIPTS, MIXED_WITH_LOW_LIMITS, MANNER_COUNT };

static struct score {
    const struct command *command;
    size_t sent, succeeded;
} scores[2 * STORE_OP_END]; /* some commands share an operation */
static size_t score_count;

static struct client {
    struct text_list *words; /* of the command in which the client is blocked; NULL: none */
    unsigned flags, database;
    uint64_t sequence;
} clients[CLIENT_COUNT];

static uint64_t seed;
static size_t request_number;
static struct mailraft_buffer request, news;

/* ---- Reporting a failure ---- */

static char note[4000]; /* names the seed and the present request; empty outside of a seed */
static size_t note_size;

static void note_char(char letter)
{
    if (note_size < sizeof note - 1)
        note[note_size++] = letter;
    note[note_size] = '\0';
}

static void note_string(const char *string)
{
    for (; *string != '\0'; string++)
        note_char(*string);
}

static void note_begin(const char *what)
{
    note_size = (size_t)snprintf(note, sizeof note, "REQUEST_SEED=%" PRIu64 " REQUEST_SEEDS=1, request %zu: %s", seed,
                                 request_number, what);
}

/* Notes a word in quotes, as redis-cli reads it. A long word is cut. */
static void note_word(struct text word)
{
    char part[40];
    note_string(" \"");
    for (size_t i = 0; i < word.size && i < 100; i++) {
        if (word.bytes[i] >= ' ' && word.bytes[i] <= '~' && word.bytes[i] != '"' && word.bytes[i] != '\\') {
            note_char((char)word.bytes[i]);
        } else {
            snprintf(part, sizeof part, "\\x%02x", word.bytes[i]);
            note_string(part);
        }
    }
    if (word.size > 100) {
        snprintf(part, sizeof part, "... (%zu bytes)", word.size);
        note_string(part);
    }
    note_char('"');
}

static void note_words(const struct text *words, size_t count)
{
    note_string("\n   ");
    for (size_t i = 0; i < count && note_size < sizeof note - 1; i++)
        note_word(words[i]);
}

static void print_note(void)
{
    if (note_size > 0 && write(STDERR_FILENO, note, note_size) > 0 && write(STDERR_FILENO, "\n", 1) > 0)
        note_size = 0;
}

/* The sanitizers call these two before they end the process. */
void on_address_error(void) __asm__("__asan_on_error");
void on_undefined_behaviour(void) __asm__("__ubsan_on_report");

void on_address_error(void)
{
    print_note();
}

void on_undefined_behaviour(void)
{
    print_note();
}

static struct sigaction former_actions[NSIG];

static void on_signal(int number)
{
    print_note();
    sigaction(number, &former_actions[number], NULL);
    raise(number);
}

/* The handler has a stack of its own, so that it also runs after endless recursion. */
static void catch_signals(void)
{
    static const int SIGNALS[] = {SIGABRT, SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGVTALRM};
    static char stack[256 * 1024];
    stack_t present;
    if (sigaltstack(NULL, &present) == 0 && present.ss_flags == SS_DISABLE)
        sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof stack}, NULL);
    for (size_t i = 0; i < COUNT_OF(SIGNALS); i++)
        sigaction(SIGNALS[i], &(struct sigaction){.sa_handler = on_signal, .sa_flags = SA_ONSTACK},
                  &former_actions[SIGNALS[i]]);
}

/* ---- Checking an answer ---- */

static bool take_line(struct text *rest, struct text *line)
{
    const uint8_t *end = rest->size > 0 ? memchr(rest->bytes, '\n', rest->size) : NULL;
    if (end == NULL || end - rest->bytes < 2 || memchr(rest->bytes, '\r', (size_t)(end - rest->bytes)) != end - 1)
        return false;
    *line = (struct text){rest->bytes, (size_t)(end - 1 - rest->bytes)};
    *rest = text_behind(*rest, line->size + 2);
    return true;
}

static bool take_bulk(struct text *rest, size_t size)
{
    if (rest->size < size + 2 || memcmp(rest->bytes + size, "\r\n", 2) != 0)
        return false;
    *rest = text_behind(*rest, size + 2);
    return true;
}

/* Takes one reply with all its elements, and returns whether it is valid. reply_take() would accept invalid ones. */
static bool take_reply(struct text *rest, bool resp3)
{
    struct text line;
    int64_t number;
    if (!take_line(rest, &line) || line.bytes[0] == '\0')
        return false;
    int type = line.bytes[0];
    if (strchr(resp3 ? "+-:$*_,#(=%~" : "+-:$*", type) == NULL)
        return false;
    if (strchr("+-_,#(", type) != NULL)
        return true;
    if (!number_read(text_behind(line, 1), &number))
        return false;
    if (type == ':' || number < 0)
        return type == ':' || (number == -1 && !resp3);
    if (type == '$' || type == '=')
        return take_bulk(rest, (size_t)number);
    for (uint64_t left = (uint64_t)number * (type == '%' ? 2 : 1); left > 0; left--)
        if (!take_reply(rest, resp3))
            return false;
    return true;
}

static void check_reply(struct text answer, unsigned flags)
{
    bool is_valid = take_reply(&answer, (flags & STORE_RESP3) != 0) && answer.size == 0;
    cr_assert(is_valid, "the answer is not exactly one reply: %.300s\n%s", twins_answer(), note);
}

static void count_reply(struct score *score, struct text reply)
{
    score->sent++;
    score->succeeded += !text_begins(reply, "-");
}

/* ---- Blocking commands ---- */

static void begin_request(struct store_request *building, unsigned flags, unsigned database)
{
    buffer_clear(&request);
    store_request_begin(building, &request, flags);
    building->database = database;
    store_request_ops(building);
}

/* Tells the store that a client has got its answer, or that the element must be given back. */
static void send_receipt(const struct client *client)
{
    uint64_t process = PROCESS_ID;
    uint64_t receipt[RECEIPT_FIELD_COUNT] = {1 + (uint64_t)(client - clients), client->sequence, !any_one_in(3)};
    struct text arguments[] = {text_from_u64s(&process, 1), text_from_u64s(receipt, RECEIPT_FIELD_COUNT)};
    twins_run_op(STORE_ATTEND, arguments, COUNT_OF(arguments));
}

static void send_await(const struct client *client, bool is_last)
{
    static struct text arguments[ANY_WORDS_MAX];
    const struct text_list *words = client->words;
    enum store_op op = command_named(words->list, words->count)->op;
    uint64_t head[AWAIT_FIELD_COUNT] = {PROCESS_ID, 1 + (uint64_t)(client - clients), client->sequence, op, 600000,
                                        is_last};
    memcpy(arguments, words->list, words->count * sizeof *arguments);
    arguments[0] = text_from_u64s(head, AWAIT_FIELD_COUNT);
    struct store_request building;
    begin_request(&building, client->flags, client->database);
    store_request_op(&building, STORE_AWAIT, arguments, words->count);
    twins_run(&request);
}

/* Sends or repeats the command of a client. Returns false if it was answered with an error. */
static bool await(struct client *client, bool is_last)
{
    send_await(client, is_last);
    struct text answer = text_from_buffer(&twins.answer);
    if (text_begins(answer, "W") && !is_last)
        return true;
    bool has_result = text_begins(answer, "A");
    answer = text_behind(answer, has_result);
    check_reply(answer, client->flags);
    bool has_succeeded = !text_begins(answer, "-");
    if (has_result)
        send_receipt(client);
    memory_free(client->words);
    client->words = NULL;
    return has_succeeded;
}

static void end_waiting(struct client *client)
{
    if (client->words == NULL)
        return;
    note_begin("the last repetition of");
    note_words(client->words->list, client->words->count);
    await(client, true);
}

static void send_blocking(struct score *score, const struct words *words, unsigned flags)
{
    struct client *client = &clients[any_below(CLIENT_COUNT)];
    end_waiting(client);
    *client = (struct client){text_list_copy(words->list, words->count), flags, twins.database, client->sequence + 1};
    note_begin("blocking");
    note_words(words->list, words->count);
    score->sent++;
    score->succeeded += await(client, false);
}

/* ---- Other requests ---- */

static const struct command *command_in(const struct words *words)
{
    return command_named(words->list, words->count);
}

/* Draws a row of the table. FLUSHALL and its like come only near the end of a seed, and then always. Otherwise most
 * requests would find no keys. Commands with at most one argument come less often, because they have few cases. */
static struct score *draw_score(void)
{
    bool wants_flush = request_number > REQUESTS_PER_SEED - 12 && request_number % 4 == 1;
    for (;;) {
        struct score *score = &scores[any_below(score_count)];
        bool is_simple = score->command->arity == 1 || score->command->arity == 2;
        if ((strstr(score->command->name, "flush") != NULL) == wants_flush && (!is_simple || any_one_in(3)))
            return score;
    }
}

/* Draws a command that a session would pass on to the store. Returns the command's score. */
static struct score *draw_command(struct words *words, enum manner manner)
{
    for (;;) {
        struct score *score = draw_score();
        any_command(score->command, words);
        if (manner == IN_SCRIPTS || (manner != ALONE && any_one_in(8)))
            any_script_around(words);
        if (command_takes(command_in(words), words->count))
            return score;
    }
}

static void add_command(struct store_request *building, const struct words *words)
{
    note_words(words->list, words->count);
    store_request_op(building, command_in(words)->op, words->list + 1, words->count - 1);
}

/* Returns false if the query has met a key that is about to expire, and needs an entry first. */
static bool try_query(void)
{
    buffer_clear(&twins.answer);
    return twins.leader.try_read(twins.leader.context, request.bytes, request.size, twins.proposal.time_us,
                                 &twins.answer) == 0;
}

/* Sends one command by one of the ways that a session has: as a query, as an entry, in a trial, or as a waiter. */
static void send_command(enum manner manner, unsigned flags)
{
    static struct words words;
    struct score *score = draw_command(&words, manner);
    enum store_op op = command_in(&words)->op;
    if (blocked_takes(op, words.list + 1, words.count - 1)) {
        send_blocking(score, &words, flags);
        return;
    }
    bool joins = store_op_may_join(op) && any_one_in(8), is_query = !joins && store_op_is_read(op) && !any_one_in(4);
    struct store_request building;
    note_begin(joins ? "in a trial" : is_query ? "query" : "command");
    begin_request(&building, flags, twins.database);
    add_command(&building, &words);
    if (joins)
        store_request_join(&request);
    if (!is_query || store_op_is_script(op) || !try_query())
        twins_run(&request);
    check_reply(text_from_buffer(&twins.answer), flags);
    count_reply(score, text_from_buffer(&twins.answer));
}

static void send_transaction(unsigned flags)
{
    static struct words words;
    struct score *members[TRANSACTION_COMMANDS_MAX];
    size_t count = 1 + any_below(TRANSACTION_COMMANDS_MAX);
    struct store_request building;
    note_begin("transaction");
    begin_request(&building, flags | STORE_TRANSACTION, twins.database);
    for (size_t i = 0; i < count; i++) {
        members[i] = draw_command(&words, IN_TRANSACTIONS);
        add_command(&building, &words);
    }
    twins_run(&request);
    struct text answer = text_from_buffer(&twins.answer);
    check_reply(answer, flags);
    struct text head = text_take_until(&answer, '\n');
    bool is_refused = text_begins(head, "-");
    for (size_t i = 0; i < count; i++) {
        cr_assert(is_refused || answer.size > 0, "the transaction has too few answers\n%s", note);
        count_reply(members[i], is_refused ? head : reply_take(&answer));
    }
    cr_assert_eq(answer.size, 0, "the transaction has too many answers\n%s", note);
}

static void send_request(enum manner manner)
{
    unsigned flags = any_one_in(2) ? STORE_RESP3 : 0;
    if (manner == MIXED_WITH_LOW_LIMITS)
        manner = (enum manner)any_below(MIXED_WITH_LOW_LIMITS);
    twins.database = any_one_in(30) ? 1 : 0;
    twins.proposal.time_us += (int64_t)any_below(any_one_in(100) ? 1000000 : 2000);
    twins.proposal.random[any_below(sizeof(uint64_t))] = (uint8_t)any_below(256);
    buffer_clear(&news);
    if (manner == IN_TRANSACTIONS)
        send_transaction(flags);
    else
        send_command(manner, flags);
}

/* ---- Seeds ---- */

/* Replaces the follower's data by a snapshot of the leader's. The next entry compares their digests. */
static void restore_follower(void)
{
    struct mailraft_error err = {.class = NULL};
    struct mailraft_buffer bytes = {.bytes = NULL};
    note_begin("a snapshot before this request");
    void *snapshot = twins.leader.snapshot_begin(twins.leader.context);
    for (bool is_first = true, more = true; more; is_first = false) {
        buffer_clear(&bytes);
        bool is_done = twins.leader.snapshot_write(twins.leader.context, snapshot, 16384, &bytes, &more, &err) &&
                       twins.follower.restore(twins.follower.context, bytes.bytes, bytes.size, is_first, !more, &err);
        cr_assert(is_done, "%s\n%s", err.message, note);
    }
    twins.leader.snapshot_end(twins.leader.context, snapshot);
    buffer_fini(&bytes);
    twins_pass_time(0);
}

static void set_limits(uint64_t memory_bytes, uint64_t work_items, enum eviction_policy policy)
{
    uint64_t numbers[] = {policy, false};
    struct text settings[] = {text_from(""), text_from_u64s(numbers, 2), text_from(""), text_from("KEA")};
    twins_run_op(STORE_SET_SETTINGS, settings, COUNT_OF(settings));
    cr_assert_str_eq(twins_answer(), "+OK");
    twins.proposal.memory_bytes_max = memory_bytes;
    store_limit_work(twins.leader.context, work_items);
    store_limit_work(twins.follower.context, work_items);
}

static void open_stores(enum manner manner)
{
    note_begin("the first keys");
    twins_open(INT64_C(3600000000)); /* a script's timeout is real time, which would make a seed unrepeatable */
    twins.note = note;
    twins.news = &news;
    ((struct store *)twins.leader.context)->random = seed + 1; /* for queries */
    any_fill();
    if (manner == MIXED_WITH_LOW_LIMITS) {
        size_t memory_bytes = twins.standing.memory_bytes + any_below(20000), work_items = 1 + any_below(1000);
        set_limits(memory_bytes, work_items,
                   any_one_in(2) ? POLICY_NOEVICTION : (enum eviction_policy)any_below(POLICY_COUNT));
    } else {
        set_limits(MEMORY_BYTES, WORK_ITEMS, any_one_in(2) ? POLICY_NOEVICTION : POLICY_ALLKEYS_LFU);
    }
}

static void run_seed(void)
{
    enum manner manner = (enum manner)(seed % MANNER_COUNT);
    setitimer(ITIMER_VIRTUAL, &(struct itimerval){.it_value.tv_sec = SEED_SECONDS_MAX}, NULL);
    any_seed(seed);
    request_number = 0;
    memset(clients, 0, sizeof clients);
    open_stores(manner);
    for (request_number = 1; request_number <= REQUESTS_PER_SEED; request_number++) {
        if (request_number == REQUESTS_PER_SEED / 2)
            restore_follower();
        send_request(manner);
    }
    restore_follower();
    for (size_t i = 0; i < CLIENT_COUNT; i++)
        end_waiting(&clients[i]);
    twins_close();
    note_size = 0;
}

/* ---- The tests ---- */

static void list_commands(const struct command *table)
{
    for (const struct command *each = table; each != NULL && each->name != NULL; each++) {
        cr_assert_lt(score_count, COUNT_OF(scores));
        if (each->op != 0 && each->subcommands == NULL)
            scores[score_count++].command = each;
        list_commands(each->subcommands);
    }
}

static void begin_test(void)
{
    list_commands(COMMANDS);
    catch_signals();
}

static void end_test(void)
{
    buffer_fini(&request);
    buffer_fini(&news);
}

TestSuite(any_request, .init = begin_test, .fini = end_test);

/* Returns a command that has not yet succeeded although it can, or NULL. No script runs beside a request here, so there
 * is none to kill. A script cannot call a command for scripts. */
static const struct score *find_unsuccessful(enum manner manner)
{
    for (const struct score *each = scores; each < scores + score_count; each++) {
        enum store_op op = each->command->op;
        if (each->succeeded == 0 && !store_op_kills(op) && (manner != IN_SCRIPTS || !store_op_is_script(op)))
            return each;
    }
    return NULL;
}

static void assert_each_command_has_succeeded(enum manner manner)
{
    const struct score *score = find_unsuccessful(manner);
    if (score != NULL)
        cr_assert_fail("%s has failed all %zu times", score->command->name, score->sent);
}

/* Adds seeds while a command has not succeeded. A new command changes what each seed draws, and that must not fail the
 * test by chance. */
static void run_quick_seeds(enum manner manner)
{
    for (uint64_t i = 0; i < QUICK_SEEDS || (i < 10 * QUICK_SEEDS && find_unsuccessful(manner) != NULL); i++) {
        seed = i * MANNER_COUNT + manner;
        run_seed();
    }
    assert_each_command_has_succeeded(manner);
}

Test(any_request, no_single_command_ends_the_process)
{
    run_quick_seeds(ALONE);
}

Test(any_request, no_transaction_ends_the_process)
{
    run_quick_seeds(IN_TRANSACTIONS);
}

Test(any_request, no_command_of_a_script_ends_the_process)
{
    run_quick_seeds(IN_SCRIPTS);
}

Test(any_request, no_request_ends_the_process_at_the_limits_of_memory_and_work)
{
    run_quick_seeds(MIXED_WITH_LOW_LIMITS);
}

static uint64_t number_from(const char *variable, uint64_t otherwise)
{
    const char *value = getenv(variable);
    return value != NULL ? strtoull(value, NULL, 10) : otherwise;
}

Test(any_request, no_request_of_many_more_seeds_ends_the_process, IS_SLOW, .timeout = 900)
{
    uint64_t first = number_from("REQUEST_SEED", 1000), count = number_from("REQUEST_SEEDS", SLOW_SEEDS);
    for (seed = first; seed - first < count; seed++)
        run_seed();
    if (count >= SLOW_SEEDS)
        assert_each_command_has_succeeded(ALONE);
}
