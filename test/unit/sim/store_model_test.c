#include "sim/checks/store_model.h"

#include <stdlib.h>
#include <string.h>

#include "check.h"

#define UNKNOWN LINEARIZABLE_UNKNOWN

static const struct model_call *calls[1];
static struct model_history history = {.calls = calls, .count = 1};
static struct linearizable_model model;
static void *state;
static int64_t now_us;

static void begin(void)
{
    model = store_model(&history);
    state = calloc(1, model.state_size);
    model.begin(model.context, state);
    now_us = 1000;
}

static void end(void)
{
    free(state);
}

TestSuite(store_model, .init = begin, .fini = end);

/* Returns whether it can happen next, with these keys gone by themselves before. */
static bool happens_when(const struct model_call *call, unsigned gone)
{
    bool good;
    void *before = malloc(model.state_size);

    calls[0] = call;
    memcpy(before, state, model.state_size);
    good = model.step(model.context, state, 0, gone);
    if (!good)
        memcpy(state, before, model.state_size);
    free(before);
    return good;
}

static bool happens(const struct model_call *call)
{
    return happens_when(call, 0);
}

static struct model_call call_of(enum model_call_kind kind)
{
    now_us += 10;
    return (struct model_call){.called_us = now_us, .returned_us = now_us + 5, .kind = kind, .gone_by_us = MODEL_NEVER};
}

static void add(struct model_call *call, enum model_verb verb, int key, const char *word, struct model_answer answer)
{
    size_t i = call->deed_count++;

    call->deeds[i].verb = verb;
    call->deeds[i].key = key;
    strcpy(call->deeds[i].word, word);
    call->answers[i] = answer;
}

static struct model_call plain(enum model_verb verb, int key, const char *word, struct model_answer answer)
{
    struct model_call call = call_of(MODEL_PLAIN);

    add(&call, verb, key, word, answer);
    return call;
}

static struct model_answer text(const char *bytes)
{
    struct model_answer answer = {.kind = MODEL_TEXT};

    answer.text.size = strlen(bytes);
    memcpy(answer.text.bytes, bytes, answer.text.size);
    return answer;
}

static struct model_answer number(int64_t number)
{
    return (struct model_answer){.kind = MODEL_NUMBER, .number = number};
}

static const struct model_answer NIL = {.kind = MODEL_NIL}, FINE = {.kind = MODEL_FINE}, WRONG = {.kind = MODEL_WRONG};

#define HAPPENS(...) cr_assert(happens(&(struct model_call[]){plain(__VA_ARGS__)}[0]))
#define CANNOT(...)  cr_assert_not(happens(&(struct model_call[]){plain(__VA_ARGS__)}[0]))

Test(store_model, a_key_holds_what_was_set)
{
    HAPPENS(MODEL_GET, 0, "", NIL);
    HAPPENS(MODEL_SET, 0, "a", FINE);
    CANNOT(MODEL_GET, 0, "", NIL);
    CANNOT(MODEL_GET, 0, "", text("b"));
    CANNOT(MODEL_GET, 0, "", text("ab"));
    HAPPENS(MODEL_GET, 0, "", text("a"));
    HAPPENS(MODEL_GET, 1, "", NIL);
}

Test(store_model, only_an_evicted_key_may_vanish_and_it_never_comes_back)
{
    HAPPENS(MODEL_SET, 0, "a", FINE);
    struct model_call miss = plain(MODEL_GET, 0, "", NIL);

    history.evicted = 2;
    cr_assert_not(happens_when(&miss, 1));
    history.evicted = 1;
    cr_assert(happens_when(&miss, 1));
    CANNOT(MODEL_GET, 0, "", text("a"));
}

Test(store_model, setnx_sets_what_is_absent)
{
    CANNOT(MODEL_SETNX, 0, "a", number(0));
    HAPPENS(MODEL_SETNX, 0, "a", number(1));
    CANNOT(MODEL_SETNX, 0, "b", number(1));
    HAPPENS(MODEL_SETNX, 0, "b", number(0));
    HAPPENS(MODEL_GET, 0, "", text("a"));
}

Test(store_model, incr_counts_from_zero_and_takes_only_numbers)
{
    static const char *const NO_NUMBERS[] = {"a", "01", "+1", " 1", "1 ", "-0", "1a", "123456789012345678901234"};

    HAPPENS(MODEL_INCR, 0, "", number(1));
    CANNOT(MODEL_INCR, 0, "", number(3));
    HAPPENS(MODEL_INCR, 0, "", number(2));
    HAPPENS(MODEL_GET, 0, "", text("2"));
    HAPPENS(MODEL_SET, 0, "-1", FINE);
    HAPPENS(MODEL_INCR, 0, "", number(0));
    for (size_t i = 0; i < sizeof NO_NUMBERS / sizeof *NO_NUMBERS; i++) {
        struct model_call call = plain(MODEL_SET, 0, "", FINE);

        strncpy(call.deeds[0].word, NO_NUMBERS[i], MODEL_WORD_MAX - 1);
        cr_assert(happens(&call));
        CANNOT(MODEL_INCR, 0, "", number(2));
        HAPPENS(MODEL_INCR, 0, "", WRONG);
    }
}

Test(store_model, append_makes_longer)
{
    HAPPENS(MODEL_APPEND, 1, "1", number(1));
    CANNOT(MODEL_APPEND, 1, "2", number(1));
    HAPPENS(MODEL_APPEND, 1, "2", number(2));
    HAPPENS(MODEL_INCR, 1, "", number(13));
}

Test(store_model, del_and_getdel_take_away)
{
    HAPPENS(MODEL_DEL, 0, "", number(0));
    HAPPENS(MODEL_GETDEL, 0, "", NIL);
    HAPPENS(MODEL_SET, 0, "a", FINE);
    CANNOT(MODEL_DEL, 0, "", number(0));
    HAPPENS(MODEL_DEL, 0, "", number(1));
    HAPPENS(MODEL_SET, 0, "b", FINE);
    CANNOT(MODEL_GETDEL, 0, "", text("a"));
    HAPPENS(MODEL_GETDEL, 0, "", text("b"));
    HAPPENS(MODEL_GET, 0, "", NIL);
}

Test(store_model, what_nobody_was_told_of_fits_any_state)
{
    struct model_call call = plain(MODEL_INCR, 0, "", number(77));

    call.returned_us = UNKNOWN;
    cr_assert(happens(&call));
    HAPPENS(MODEL_GET, 0, "", text("1"));
}

Test(store_model, equal_states_have_equal_bytes)
{
    void *empty = malloc(model.state_size);

    memcpy(empty, state, model.state_size);
    HAPPENS(MODEL_SET, 0, "long", FINE);
    HAPPENS(MODEL_SET, 0, "a", FINE);
    HAPPENS(MODEL_APPEND, 0, "bc", number(3));
    HAPPENS(MODEL_DEL, 0, "", number(1));
    cr_assert_arr_eq(state, empty, model.state_size);
    free(empty);
}

/* ---- Transactions ---- */

Test(store_model, a_transaction_happens_at_once)
{
    struct model_call call = call_of(MODEL_TRANSACTION);

    add(&call, MODEL_INCR, 0, "", number(1));
    add(&call, MODEL_GET, 0, "", text("1"));
    add(&call, MODEL_SET, 1, "a", FINE);
    cr_assert(happens(&call));
    cr_assert_not(happens(&call)); /* INCR would say 2 */
    HAPPENS(MODEL_GET, 1, "", text("a"));
}

static struct model_call watch_of(unsigned slot, unsigned watched)
{
    struct model_call call = call_of(MODEL_WATCH);

    call.slot = slot;
    call.watched = watched;
    return call;
}

static struct model_call transaction_of(unsigned slot, unsigned watched, bool aborted)
{
    struct model_call call = call_of(MODEL_TRANSACTION);

    call.slot = slot;
    call.watched = watched;
    call.aborted = aborted;
    add(&call, MODEL_SET, 1, "t", FINE);
    return call;
}

Test(store_model, a_transaction_is_carried_out_only_if_what_it_watches_has_not_changed)
{
    struct model_call watch = watch_of(3, 1), done = transaction_of(3, 1, false), aborted = transaction_of(3, 1, true);

    cr_assert_not(happens(&done)); /* nothing is watched */
    HAPPENS(MODEL_SET, 0, "a", FINE);
    cr_assert(happens(&watch));
    HAPPENS(MODEL_GET, 0, "", text("a"));
    HAPPENS(MODEL_SET, 1, "b", FINE); /* another key */
    cr_assert_not(happens(&aborted));
    cr_assert(happens(&done));
    cr_assert_not(happens(&done)); /* the watch is used up */
    cr_assert(happens(&watch));
    HAPPENS(MODEL_SET, 0, "a", FINE); /* the same bytes, and yet a change */
    cr_assert_not(happens(&done));
    cr_assert(happens(&aborted));
    HAPPENS(MODEL_GET, 1, "", text("t"));
}

Test(store_model, each_slot_watches_for_itself)
{
    struct model_call one = watch_of(1, 3), two = watch_of(2, 2);
    struct model_call one_done = transaction_of(1, 3, false), two_done = transaction_of(2, 2, false);

    HAPPENS(MODEL_SET, 0, "a", FINE);
    HAPPENS(MODEL_SET, 1, "b", FINE);
    cr_assert(happens(&one));
    cr_assert(happens(&two));
    cr_assert(happens(&one_done)); /* it changes what the other watches */
    cr_assert_not(happens(&two_done));
}

Test(store_model, every_slot_has_watches_of_its_own)
{
    HAPPENS(MODEL_SET, 0, "a", FINE);
    for (unsigned slot = 0; slot < MODEL_SLOTS; slot++) {
        struct model_call watch = watch_of(slot, 1);

        cr_assert(happens(&watch));
    }
    for (unsigned slot = 0; slot < MODEL_SLOTS; slot++) {
        struct model_call done = transaction_of(slot, 1, false);

        cr_assert(happens(&done));
        cr_assert_not(happens(&done));
    }
}

Test(store_model, a_key_that_is_absent_may_seem_changed)
{
    struct model_call watch = watch_of(1, 1), aborted = transaction_of(1, 1, true), done = transaction_of(1, 1, false);

    cr_assert(happens(&watch));
    cr_assert(happens(&aborted));
    cr_assert(happens(&watch));
    cr_assert(happens(&done));
}

Test(store_model, a_transaction_whose_watch_failed_is_never_carried_out)
{
    struct model_call aborted = transaction_of(1, 1, true), done = transaction_of(1, 1, false);

    HAPPENS(MODEL_SET, 0, "a", FINE);
    aborted.watch_failed = done.watch_failed = true;
    cr_assert_not(happens(&done));
    cr_assert(happens(&aborted));
}

/* ---- Time ---- */

static struct model_call set_for(int64_t span_us, int64_t gone_by_us)
{
    struct model_call call = plain(MODEL_SET, 0, "a", FINE);

    call.deeds[0].span_us = span_us;
    call.gone_by_us = gone_by_us;
    return call;
}

static bool is_read_at(int64_t called_us, struct model_answer answer, unsigned gone)
{
    struct model_call call = plain(MODEL_GET, 0, "", answer);

    call.called_us = called_us;
    call.returned_us = called_us + 100;
    return happens_when(&call, gone);
}

Test(store_model, a_key_that_expires_is_gone_neither_too_early_nor_too_late)
{
    struct model_call set = set_for(100000, 300000);
    int64_t from_us = set.called_us + 90000; /* by the fastest clock */

    cr_assert(happens(&set));
    cr_assert_not(is_read_at(from_us - 101, NIL, 1));
    cr_assert_not(is_read_at(from_us, NIL, 0)); /* it is there, then */
    cr_assert(is_read_at(300000, text("a"), 0));
    cr_assert_not(is_read_at(300001, text("a"), 0));
    cr_assert(is_read_at(from_us - 100, NIL, 1));
    cr_assert_not(is_read_at(from_us, NIL, 1)); /* once */
    cr_assert(is_read_at(from_us, NIL, 0));
}

Test(store_model, one_that_was_set_without_an_end_does_not_expire)
{
    struct model_call set = set_for(100000, 300000);

    cr_assert(happens(&set));
    HAPPENS(MODEL_SET, 0, "b", FINE);
    cr_assert_not(is_read_at(10000000, NIL, 1));
    cr_assert(is_read_at(10000000, text("b"), 0));
}

Test(store_model, a_key_with_a_date_has_an_end_that_never_comes)
{
    struct model_call set = set_for(0, 300000);

    set.deeds[0].dated = true;
    cr_assert(happens(&set));
    cr_assert_not(is_read_at(10000000, NIL, 1));
    cr_assert(is_read_at(10000000, text("a"), 0));
    HAPPENS(MODEL_PERSIST, 0, "", number(1));
}

Test(store_model, what_is_appended_or_counted_leaves_the_end_as_it_is)
{
    struct model_call set = set_for(100000, 300000);

    strcpy(set.deeds[0].word, "1");
    cr_assert(happens(&set));
    HAPPENS(MODEL_APPEND, 0, "2", number(2));
    HAPPENS(MODEL_INCR, 0, "", number(13));
    cr_assert_not(is_read_at(300001, text("13"), 0));
    cr_assert(is_read_at(300001, NIL, 1));
}

Test(store_model, time_makes_no_difference_to_keys_that_a_call_is_not_about)
{
    struct model_call set = set_for(100000, 300000), other = plain(MODEL_GET, 1, "", NIL);

    cr_assert(happens(&set));
    other.called_us = 400000;
    other.returned_us = 400001;
    cr_assert_not(happens_when(&other, 1));
    cr_assert(happens_when(&other, 0));
}

/* ---- Telling ---- */

Test(store_model, a_call_tells_all_of_itself)
{
    struct model_call call = call_of(MODEL_TRANSACTION);
    char told[MODEL_CALL_TEXT_MAX];

    add(&call, MODEL_SET, 1, "<7>", FINE);
    call.deeds[0].span_us = 5000;
    add(&call, MODEL_GET, 1, "", text("<7>"));
    add(&call, MODEL_INCR, 0, "", WRONG);
    add(&call, MODEL_DEL, 0, "", number(1));
    call.client = 4;
    call.slot = 63;
    call.watched = 2;
    cr_assert_str_eq(
        model_call_describe(&call, told, sizeof told),
        "1010 to 1015 transaction of 4 watched=2 in slot 63 SET 1 <7> for 5000 us GET 1 INCR 0 DEL 0 -> OK "
        "\"<7>\" error 1");
    call.aborted = true;
    cr_assert_not_null(strstr(model_call_describe(&call, told, sizeof told), " -> aborted"));
    call.returned_us = UNKNOWN;
    cr_assert_not_null(strstr(model_call_describe(&call, told, sizeof told), "1010 to ? "));
    cr_assert_not_null(strstr(told, " -> unknown"));
    model_call_describe(&call, told, 20);
    cr_assert_eq(strlen(told), 19u);
}
