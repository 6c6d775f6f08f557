#include "sim/checks/queues.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "sim/cable.h"
#include "sim/checks/twin.h"
#include "store/feature.h"
#include "store/waiting/leases.h"
#include "store/request.h"
#include "store/users/user_bulletin.h"
#include "store/waiting/waiters.h"

#define CALLS_MAX     4096
#define LENGTH_MAX    4096
#define ANSWER_MAX    256
#define ARGUMENTS_MAX 256 /* a registration of subscriptions has the most */
#define BULK          "$40\r\n" QUEUES_ELEMENT "\r\n"
#define BULK_BYTES    47
#define NO_MEMORY     "-OOM command not allowed when used memory > 'maxmemory'.\r\n"

#define SHORT_OF_MEMORY "-" STORE_OOM STORE_OOM_SHORT "\r\n"

enum stage { UNLOGGED, WAITING, SERVED, LAPSED, FETCHED, UNACKED, CLOSED }; /* as in store/waiting/waiters.h */

struct waiter_id {
    uint64_t process, number, sequence;
};

struct call {
    struct queue_call given;
    enum queue_result result;
    uint64_t life;
    bool is_reset;
    int pops_before; /* LPOPs in the log when the call began */

    /* A script is answered at the commit, so its answer may come before the model has followed that entry. */
    char given_answer[ANSWER_MAX];
    raft_index answered_index; /* the last committed entry at that time, until the model explains the answer; or 0 */

    /* The log decides the fields below. */
    enum stage stage;
    char answer[ANSWER_MAX];
    int element, from; /* the element that BLPOP holds, and its list; 0: none */
    struct waiter_id id;
    raft_index woken_index; /* the entry that has served it in line, or let it lapse; 0: its node has asked since */
    raft_index lined_index; /* the entry at which it has last begun to wait */
    int64_t lined_ms;       /* the time of that entry */
    bool must_lapse;        /* in the present entry */
    TAILQ_ENTRY(call) in_line;
};

/* An LPOP in the log. Nothing in it tells which call it belongs to. */
struct pop {
    int list, element;
    bool is_answered;
};

struct list {
    char key[SIM_KEY_TEXT_MAX];
    int elements[LENGTH_MAX], length;
    int filling; /* lists serve their calls in the order in which an entry has first filled them */
    bool is_changed;
};

struct queues {
    struct sim *sim;
    raft_index index; /* of the model's last entry */
    int64_t time_us;
    bool redelivers; /* QUEUES_PATTERN is in force */
    bool ends_lease; /* the store has answered the present entry as if a lease has ended */
    struct list lists[QUEUES_LISTS];
    TAILQ_HEAD(call_line, call) line; /* blocking calls, from their first entry to their receipt */
    struct call calls[CALLS_MAX];
    struct pop pops[CALLS_MAX];
    struct waiter_id given_up[CALLS_MAX]; /* a receipt may overtake its call */
    int call_count, pop_count, given_up_count, unexplained_count, fillings, served_filling;
    bool is_pushed[CALLS_MAX * QUEUES_PUSH_MAX];
    int deliveries[CALLS_MAX * QUEUES_PUSH_MAX];     /* without the repetitions that a fault excuses */
    void (*follow)(void *context, struct text news); /* NULL: no other checker follows the log */
    void *follow_context;

    /* The real store's results for the present entry. */
    char answers[2 * ANSWER_MAX]; /* their beginning, ... */
    const char *next_answer;      /* ... and the first line that the model has not looked at */
    struct text news;
    bool is_transaction;
};

struct queues *queues_new(struct sim *sim)
{
    struct queues *queues = calloc(1, sizeof *queues);

    assert(queues != NULL);
    queues->sim = sim;
    TAILQ_INIT(&queues->line);
    for (uint8_t i = 0; i < QUEUES_LISTS; i++)
        snprintf(queues->lists[i].key, SIM_KEY_TEXT_MAX, QUEUES_KEY, i);
    return queues;
}

/* ---- The model's lists ---- */

static void put(struct queues *queues, int to, int element, bool in_front)
{
    struct list *list = &queues->lists[to];

    assert(list->length < LENGTH_MAX);
    if (list->length == 0 && list->filling <= queues->served_filling)
        list->filling = ++queues->fillings;
    if (in_front)
        memmove(list->elements + 1, list->elements, (size_t)list->length * sizeof element);
    list->elements[in_front ? 0 : list->length] = element;
    list->length++;
    list->is_changed = true;
}

static int take(struct list *list) /* returns 0 if the list is empty */
{
    int element = list->elements[0];

    if (list->length == 0)
        return 0;
    memmove(list->elements, list->elements + 1, (size_t)--list->length * sizeof element);
    list->is_changed = true;
    return element;
}

raft_index queues_index(const struct queues *queues)
{
    return queues->index;
}

int queues_length(const struct queues *queues, int list)
{
    return queues->lists[list].length;
}

/* ---- The model's line ---- */

/* Serves a call from a list. Returns false if the list is empty, or the call does not take from it. */
static bool serve(struct queues *queues, struct call *call, int from)
{
    bool moves = call->given.verb == QUEUE_BLMOVE;
    int element = from == call->given.list || (from == call->given.other && !moves) ? take(&queues->lists[from]) : 0;

    if (element == 0)
        return false;
    sim_trace(queues->sim, "entry %" PRIu64 " gives element %d to call %td", queues->index, element,
              call - queues->calls);
    call->stage = moves ? FETCHED : SERVED; /* a move is never taken back */
    call->element = moves ? 0 : element;
    call->from = from;
    if (moves) {
        put(queues, call->given.other, element, false);
        snprintf(call->answer, ANSWER_MAX, BULK, element);
    } else {
        snprintf(call->answer, ANSWER_MAX, "*2\r\n$7\r\n" QUEUES_KEY "\r\n" BULK, from, element);
    }
    return true;
}

/* Returns whether the store has woken a BLMOVE without moving anything. Only a lack of memory excuses that. A move is
 * reported as two changes that no command has made, right before the wake-up. */
static bool is_move_refused(const struct queues *queues, const struct call *call)
{
    struct text news = queues->news;
    int changes = 0;

    if (queues->sim->memory_bytes_max == 0 || call->given.verb != QUEUE_BLMOVE)
        return false;
    for (struct report report; news_take(&news, &report);) {
        if (report.kind == REPORT_WAKE && call->id.process == text_u64(report.subject, AWAIT_PROCESS) &&
            call->id.number == text_u64(report.subject, AWAIT_NUMBER))
            return changes < 2;
        bool is_change = report.kind == REPORT_CHANGED && text_begins(report.subject, "queue:") &&
                         news_change_of(&report).author != BY_COMMAND;

        changes = is_change ? changes + 1 : 0;
    }
    return false;
}

static bool serve_or_refuse(struct queues *queues, struct call *call, int from)
{
    if (from != call->given.list || queues->lists[from].length == 0 || !is_move_refused(queues, call))
        return serve(queues, call, from);
    call->stage = FETCHED;
    strcpy(call->answer, NO_MEMORY);
    return true;
}

static void serve_line(struct queues *queues, int filling)
{
    struct call *call;

    for (int i = 0; i < QUEUES_LISTS; i++)
        TAILQ_FOREACH (call, &queues->line, in_line)
            if (queues->lists[i].filling == filling && call->stage == WAITING && serve_or_refuse(queues, call, i))
                call->woken_index = queues->index;
}

static void give_back(struct queues *queues, struct call *call)
{
    if (call->element == 0)
        return;
    sim_trace(queues->sim, "entry %" PRIu64 " gives element %d back", queues->index, call->element);
    put(queues, call->from, call->element, true);
    queues->deliveries[call->element] -= call->stage == UNACKED && (call->must_lapse || call->is_reset);
    call->element = 0;
}

static bool is_leased(const struct call *call)
{
    return call->stage == WAITING || call->stage == SERVED || call->stage == UNACKED;
}

/* Gives back the elements of an ended lease, the latest first. An UNACKED call keeps its answer, and is not woken. */
static void redeliver(struct queues *queues)
{
    for (struct call *call = TAILQ_LAST(&queues->line, call_line); call != NULL;
         call = TAILQ_PREV(call, call_line, in_line)) {
        if (call->must_lapse)
            give_back(queues, call);
        if (call->must_lapse && call->stage == UNACKED)
            call->stage = FETCHED;
    }
}

/* Lets the calls of silent nodes lapse. Their order is not promised, so it is taken from the store's news. */
static void lapse(struct queues *queues, struct text news)
{
    struct call *call;

    for (struct report report; news_take(&news, &report);)
        TAILQ_FOREACH (call, &queues->line, in_line)
            if (call->must_lapse && is_leased(call) && call->id.process == text_u64(report.subject, AWAIT_PROCESS) &&
                call->id.number == text_u64(report.subject, AWAIT_NUMBER)) {
                give_back(queues, call);
                call->stage = LAPSED;
                call->woken_index = queues->index;
            }
    TAILQ_FOREACH (call, &queues->line, in_line)
        if (call->must_lapse && is_leased(call))
            sim_fail("the lease of call %td is over, but the call is not woken", call - queues->calls);
}

bool queues_is_waiting(const struct queues *queues, int number)
{
    return queues->calls[number].stage == WAITING;
}

raft_index queues_woken_index(const struct queues *queues, int number)
{
    return queues->calls[number].woken_index;
}

/* ---- Following the log ---- */

static int read_digits(const uint8_t *digits, size_t count)
{
    int number = 0;

    for (size_t i = 0; i < count; i++)
        number = 10 * number + digits[i] - '0';
    return number;
}

static int read_list(struct text key)
{
    return key.bytes[key.size - 1] - '0';
}

/* On full disks, a blocked call is refused when its lease has lapsed. It holds no element then
 * (redis/waiting/blocked.h). */
static void check_refusal(const struct queues *queues, const struct call *call)
{
    if (call->result == QUEUE_REFUSED && call->stage != UNLOGGED && call->stage != LAPSED)
        sim_fail("call %td is refused, but executed", call - queues->calls);
}

/* Takes the next line of the store's answers. Returns it if it is an error that a small limit excuses, or else NULL. */
static const char *take_refusal(struct queues *queues)
{
    const char *line = queues->next_answer + (queues->next_answer[0] == 'A'); /* as STORE_AWAIT answers */
    const char *end = strchr(line, '\n');

    if (end == NULL)
        return NULL;
    queues->next_answer = end + 1;
    bool is_excused = (queues->sim->memory_bytes_max != 0 && cable_begins(line, "-OOM ")) ||
                      (queues->sim->work_max != 0 && cable_begins(line, "-EXECABORT "));

    return is_excused ? line : NULL;
}

/* Workers must be able to empty a full store. So a BLPOP that finds an element is never refused. */
static void follow_refusal(struct queues *queues, struct call *call)
{
    const char *refusal = take_refusal(queues);
    int elements = queues_length(queues, call->given.list) + queues_length(queues, call->given.other);

    if (refusal == NULL || (call->given.verb == QUEUE_BLPOP && elements > 0))
        return;
    call->stage = FETCHED;
    snprintf(call->answer, ANSWER_MAX, "%s", refusal);
}

static void follow_push(struct queues *queues, const struct text *arguments, size_t count)
{
    struct call *call = &queues->calls[read_digits(arguments[1].bytes, arguments[1].size) / QUEUES_PUSH_MAX];
    size_t size = strlen(call->answer);
    const char *refusal = take_refusal(queues);

    if (refusal != NULL) {
        bool is_short = cable_begins(refusal, SHORT_OF_MEMORY);

        snprintf(call->answer + size, ANSWER_MAX - size, is_short ? SHORT_OF_MEMORY : NO_MEMORY);
        call->stage = queues->is_transaction ? CLOSED : UNLOGGED;
        return;
    }
    for (size_t i = 1; i < count; i++) {
        int element = read_digits(arguments[i].bytes, arguments[i].size);

        if (queues->is_pushed[element])
            sim_fail("element %d is pushed twice", element);
        queues->is_pushed[element] = true;
        put(queues, read_list(arguments[0]), element, false);
    }
    snprintf(call->answer + size, ANSWER_MAX - size, ":%d\r\n", queues_length(queues, read_list(arguments[0])));
    call->stage = CLOSED;
    check_refusal(queues, call);
}

static void follow_pop(struct queues *queues, int list)
{
    assert(queues->pop_count < CALLS_MAX);
    queues->pops[queues->pop_count++] = (struct pop){.list = list, .element = take(&queues->lists[list])};
}

static bool is_given_up(const struct queues *queues, struct waiter_id id)
{
    return memmem(queues->given_up, (size_t)queues->given_up_count * sizeof id, &id, sizeof id) != NULL;
}

static void close_call(struct queues *queues, struct call *call)
{
    if (call->stage == UNACKED && call->element != 0 && call->result != QUEUE_ANSWERED)
        sim_fail("element %d counts as delivered before it has reached its worker", call->element);
    call->stage = CLOSED;
    TAILQ_REMOVE(&queues->line, call, in_line);
}

/* The next command of a waiter stands for the receipt of the one before. */
static void close_earlier(struct queues *queues, struct waiter_id id)
{
    struct call *call;

    TAILQ_FOREACH (call, &queues->line, in_line)
        if (call->id.process == id.process && call->id.number == id.number && call->id.sequence < id.sequence)
            break;
    if (call != NULL)
        close_call(queues, call);
}

static void follow_await(struct queues *queues, struct text head, struct text timeout)
{
    struct call *call = &queues->calls[read_digits(timeout.bytes + timeout.size - QUEUES_TAG_WIDTH, QUEUES_TAG_WIDTH)];
    struct waiter_id id = {text_u64(head, AWAIT_PROCESS), text_u64(head, AWAIT_NUMBER), text_u64(head, AWAIT_SEQUENCE)};

    if (call == queues->calls) { /* a subscriber's, or one behind a worker's call */
        close_earlier(queues, id);
        return;
    }
    call->woken_index = 0;
    if (call->stage == UNLOGGED && !is_given_up(queues, id)) {
        close_earlier(queues, id);
        call->id = id;
        call->stage = LAPSED;
        TAILQ_INSERT_TAIL(&queues->line, call, in_line);
    }
    if (call->stage == LAPSED)
        follow_refusal(queues, call);
    if (call->stage == LAPSED && !serve(queues, call, call->given.list) && !serve(queues, call, call->given.other)) {
        call->stage = WAITING;
        call->lined_index = queues->index;
        call->lined_ms = queues->time_us / 1000;
    }
    if (call->stage == SERVED) {
        call->stage = queues->redelivers && call->from <= 1 ? UNACKED : FETCHED;
    } else if (call->stage == WAITING && text_u64(head, AWAIT_IS_LAST) != 0) {
        call->stage = FETCHED;
        strcpy(call->answer, "*-1\r\n");
    }
    check_refusal(queues, call);
}

static void follow_receipt(struct queues *queues, uint64_t process, struct text receipt)
{
    struct waiter_id id = {process, text_u64(receipt, RECEIPT_NUMBER), text_u64(receipt, RECEIPT_SEQUENCE)};
    bool is_delivered = text_u64(receipt, RECEIPT_IS_DELIVERED) != 0;
    struct call *call = TAILQ_FIRST(&queues->line);

    while (call != NULL && memcmp(&call->id, &id, sizeof id) != 0)
        call = TAILQ_NEXT(call, in_line);
    if (call != NULL) {
        if (!is_delivered)
            give_back(queues, call);
        close_call(queues, call);
    } else if (!is_delivered && !is_given_up(queues, id)) {
        queues->given_up[queues->given_up_count++] = id;
    }
}

static void follow_attend(struct queues *queues, uint64_t process, struct text receipts)
{
    const size_t size = RECEIPT_FIELD_COUNT * sizeof(uint64_t);

    for (size_t end = receipts.size; end > 0; end -= size)
        follow_receipt(queues, process, (struct text){receipts.bytes + end - size, size});
}

static void follow_timeouts(struct queues *queues, uint64_t process, struct text timeouts)
{
    struct call *call;

    for (; timeouts.size > 0; timeouts = text_behind(timeouts, TIMEOUT_FIELD_COUNT * sizeof(uint64_t))) {
        struct waiter_id id = {process, text_u64(timeouts, TIMEOUT_NUMBER), text_u64(timeouts, TIMEOUT_SEQUENCE)};

        TAILQ_FOREACH (call, &queues->line, in_line)
            if (call->stage == WAITING && memcmp(&call->id, &id, sizeof id) == 0) {
                call->stage = FETCHED;
                strcpy(call->answer, "*-1\r\n");
            }
    }
}

/* A trial serves the first in line among the calls that it has seen waiting. */
static void follow_serve(struct queues *queues, int list, struct text id, raft_index seen_index)
{
    struct call *call;

    TAILQ_FOREACH (call, &queues->line, in_line)
        if (call->stage == WAITING && call->lined_index <= seen_index && serve(queues, call, list))
            break;
    if (call == NULL || call->id.process != text_u64(id, AWAIT_PROCESS) ||
        call->id.number != text_u64(id, AWAIT_NUMBER))
        sim_fail("entry %" PRIu64 " serves a call out of turn", queues->index);
    call->woken_index = queues->index;
}

/* Renewals leave no trace in the log, so the model knows only when the node has last put a call in line. */
static void follow_lease_end(struct queues *queues, struct text lease)
{
    struct call *call;

    if (!queues->ends_lease || text_u64(lease, LEASE_KEYSPACE) != KEYSPACE_WAITERS)
        return;
    TAILQ_FOREACH (call, &queues->line, in_line) {
        call->must_lapse = is_leased(call) && call->id.process == text_u64(lease, LEASE_PROCESS);
        if (call->must_lapse && call->lined_ms + STORE_LEASE_MS > queues->time_us / 1000)
            sim_fail("the lease of call %td ends too early", call - queues->calls);
    }
}

static void follow_request(struct queues *queues, struct store_contents *request)
{
    struct text arguments[ARGUMENTS_MAX];

    assert(request->arguments_max <= ARGUMENTS_MAX);
    queues->is_transaction = (request->flags & STORE_TRANSACTION) != 0;
    if (queues->is_transaction && take_refusal(queues) != NULL) /* in the place of the array's head */
        return;
    for (size_t i = 0, count; i < request->ops; i++) {
        enum store_op op = store_contents_take_op(request, arguments, &count);

        queues->redelivers |= op == STORE_DECLARE_REDELIVERY || (op == STORE_SAVE_SETTINGS && queues->sim->redelivers &&
                                                                 text_u64(arguments[0], NODE_MEMBER_ID) != 0);
        if (count > 0 && text_begins(arguments[0], TWIN_PREFIX))
            continue;
        if (op == STORE_RPUSH)
            follow_push(queues, arguments, count);
        else if (op == STORE_LPOP)
            follow_pop(queues, read_list(arguments[0]));
        else if (op == STORE_AWAIT)
            follow_await(queues, arguments[0], arguments[count - 1]);
        else if (op == STORE_ATTEND)
            follow_attend(queues, text_u64(arguments[0], 0), arguments[1]);
        else if (op == STORE_TIME_OUT)
            follow_timeouts(queues, text_u64(arguments[0], 0), arguments[1]);
        else if (op == STORE_END_LEASE)
            follow_lease_end(queues, arguments[0]);
        else if (op == STORE_SERVE)
            follow_serve(queues, read_list(arguments[0]), arguments[1], request->tried.moment.index);
    }
}

/* request: NULL if the entry has none that takes effect. */
static void follow_entry(struct queues *queues, struct store_contents *request, struct text news)
{
    struct call *call;

    TAILQ_FOREACH (call, &queues->line, in_line)
        call->must_lapse = false;
    if (request != NULL)
        follow_request(queues, request);
    if (queues->redelivers)
        redeliver(queues);
    lapse(queues, news);
    while (queues->served_filling < queues->fillings)
        serve_line(queues, ++queues->served_filling);
    if (queues->follow != NULL)
        queues->follow(queues->follow_context, news);
}

void queues_share_news(struct queues *queues, void (*follow)(void *context, struct text news), void *context)
{
    queues->follow = follow;
    queues->follow_context = context;
}

static void compare_list(struct list *list, const struct mailraft_machine *store, const struct mailraft_entry *entry)
{
    struct mailraft_buffer query = {.bytes = NULL}, answer = {.bytes = NULL};
    struct store_request request;

    store_request_begin(&request, &query, 0);
    store_request_ops(&request);
    store_request_op(&request, STORE_LRANGE, (struct text[]){text_from(list->key), text_from("0"), text_from("-1")}, 3);
    serving_read(store, &query, entry->time_us, &answer);
    const uint8_t *bulk = answer.bytes + answer.size % BULK_BYTES;
    bool is_same = answer.size / BULK_BYTES == (size_t)list->length;

    for (int i = 0; is_same && i < list->length; i++, bulk += BULK_BYTES)
        is_same = atoi((const char *)bulk + strlen("$40\r\n")) == list->elements[i];
    if (!is_same)
        sim_fail("after entry %" PRIu64 ", %s does not hold the elements that it should", entry->index, list->key);
    list->is_changed = false;
    buffer_fini(&answer);
}

/* Finds the earliest LPOP in the log that explains an answer. Returns false if there is none. */
static bool claim_pop(struct queues *queues, const struct call *call, int element)
{
    for (struct pop *pop = queues->pops + call->pops_before; pop < queues->pops + queues->pop_count; pop++)
        if (!pop->is_answered && pop->list == call->given.list && pop->element == element) {
            pop->is_answered = true;
            return true;
        }
    return false;
}

static int element_in(const char *answer)
{
    const char *bulk = strstr(answer, "$40\r\n");

    return bulk != NULL ? atoi(strchr(bulk, '\n')) : 0;
}

/* Checks a call's answer. It fails only when the model has followed all entries that were committed before it. */
static void explain_answer(struct queues *queues, struct call *call)
{
    const char *answer = call->given_answer;

    if (call->given.verb == QUEUE_POP ? claim_pop(queues, call, element_in(answer))
                                      : call->stage >= FETCHED && strcmp(answer, call->answer) == 0) {
        call->answered_index = 0;
        queues->unexplained_count--;
    } else if (queues->index >= call->answered_index) {
        sim_fail("call %d gets an answer that is not due to it: %s in place of %s", (int)(call - queues->calls), answer,
                 call->answer);
    }
}

/* The effects of a trial have a reply only if a conflict has kept them from being applied. */
bool queues_apply(struct queues *queues, const struct mailraft_machine *store, const struct mailraft_entry *entry,
                  struct mailraft_standing *standing, struct mailraft_error *err)
{
    if (entry->index <= queues->index)
        return store->apply(store->context, &entry, 1, standing, err);
    struct store_contents request;
    bool has_request = entry->command != NULL && store_contents_read(&request, entry->command, entry->size, true);
    struct mailraft_buffer reply = {.bytes = NULL};
    struct mailraft_entry copy = *entry;
    size_t old_news = entry->news->size;

    if (copy.reply == NULL)
        copy.reply = &reply;
    if (queues->sim->memory_bytes_max != 0) /* for is_move_refused() */
        store_report_changes(store->context, true);
    if (!store->apply(store->context, &(const struct mailraft_entry *){&copy}, 1, standing, err))
        sim_fail("%s", err->message);
    if (entry->index <= queues->index) { /* another node was faster, while this one wrote the file of its users */
        buffer_fini(&reply);
        return true;
    }
    snprintf(queues->answers, sizeof queues->answers, "%.*s", (int)copy.reply->size,
             copy.reply->size > 0 ? (const char *)copy.reply->bytes : "");
    queues->next_answer = queues->answers;
    bool is_stale = stale_answer_take(&(struct text){copy.reply->bytes, copy.reply->size});
    bool has_effect = has_request && !is_stale && ((request.flags & STORE_TRIED) == 0 || copy.reply->size == 0);
    size_t news = entry->news->size - old_news;

    queues->ends_lease = text_equals((struct text){copy.reply->bytes, copy.reply->size}, text_from(":1\r\n"));
    buffer_fini(&reply);
    queues->index = entry->index;
    queues->news = (struct text){news > 0 ? entry->news->bytes + old_news : NULL, news};
    queues->time_us = entry->time_us;
    follow_entry(queues, has_effect ? &request : NULL, queues->news);
    for (int i = 0; i < QUEUES_LISTS; i++)
        if (queues->lists[i].is_changed)
            compare_list(&queues->lists[i], store, entry);
    for (int i = queues->call_count; i > 0 && queues->unexplained_count > 0; i--)
        if (queues->calls[i].answered_index != 0)
            explain_answer(queues, &queues->calls[i]);
    return true;
}

/* ---- Calls and their results ---- */

int queues_begin(struct queues *queues, struct queue_call call)
{
    if (queues->call_count + 1 == CALLS_MAX)
        return 0;
    queues->calls[++queues->call_count] = (struct call){.given = call, .pops_before = queues->pop_count};
    return queues->call_count;
}

void queues_note_reset(struct queues *queues, int number)
{
    queues->calls[number].is_reset = true;
}

void queues_end(struct queues *queues, int number, enum queue_result result, uint64_t life, const char *answer)
{
    struct call *call = &queues->calls[number];

    call->result = result;
    call->life = life;
    check_refusal(queues, call);
    if (result != QUEUE_ANSWERED)
        return;
    int element = element_in(answer);

    if (element != 0 && call->given.verb != QUEUE_BLMOVE && ++queues->deliveries[element] > 1)
        sim_fail("element %d is delivered twice", element);
    snprintf(call->given_answer, sizeof call->given_answer, "%s", answer);
    call->answered_index = queues->sim->chosen_count;
    queues->unexplained_count++;
    explain_answer(queues, call);
}

int queues_find_missing(const struct queues *queues, const bool *left_out)
{
    for (const struct call *call = queues->calls + 1; call <= queues->calls + queues->call_count; call++) {
        if (call->element == 0 || call->result == QUEUE_ANSWERED)
            continue;
        const struct machine *machine = sim_machine(queues->sim, call->given.node);
        bool is_gone = machine->life == NULL || machine->life->number != call->life || left_out[machine->position];
        bool may_be_dropped = call->stage == CLOSED && queues->sim->redelivers; /* by a power cut; see close_call() */

        if (is_gone && may_be_dropped)
            continue;
        if (call->stage != FETCHED || !is_gone || machine->ghost.drained_life == call->life)
            return call->element;
    }
    return 0;
}

void queues_check_pops(const struct queues *queues)
{
    int excuses[QUEUES_LISTS] = {0};
    const struct call *call = queues->calls + 1;

    for (int i = 0; i < queues->pop_count; i++) {
        for (; call <= queues->calls + queues->call_count && call->pops_before <= i; call++)
            excuses[call->given.list] += call->given.verb == QUEUE_POP && call->result == QUEUE_UNKNOWN;
        if (!queues->pops[i].is_answered && excuses[queues->pops[i].list]-- == 0)
            sim_fail("an LPOP is executed twice, or although it was refused");
    }
}
