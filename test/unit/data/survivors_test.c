#include <stdio.h>
#include <string.h>

#include "check.h"
#include "unit/lib/bare_store.h"

#define GONE  20000
#define CHEAP 1200 /* items of work (store/work.h) */

TestSuite(survivors, .init = bare_open, .fini = bare_close);

/* Gives a command for each number below `count`. */
static void ask_for_each(const char *before, int count, const char *after)
{
    char words[64];
    for (int i = 0; i < count; i++) {
        snprintf(words, sizeof words, "%s%d%s", before, i, after);
        bare_ask(words);
    }
}

static void lose_fields(int living)
{
    bare_untidy = true;
    ask_for_each("hsetex h px 1 fields 1 gone", GONE, " v");
    ask_for_each("hset h stays", living, " v");
    bare.time_us += 1000;
}

static size_t count_in(const char *answer, const char *word)
{
    size_t count = 0;
    for (; (answer = strstr(answer, word)) != NULL; answer++)
        count++;
    return count;
}

Test(survivors, only_the_first_read_passes_the_fields_that_are_gone)
{
    static const char *const CASES[][2] = {{"hrandfield h", "$6 stays0"},
                                           {"hrandfield h 5", "*1 $6 stays0"},
                                           {"hrandfield h -2", "*2 $6 stays0 $6 stays0"},
                                           {"hrandfield h 1 withvalues", "*2 $6 stays0 $1 v"},
                                           {"hgetall h", "*2 $6 stays0 $1 v"},
                                           {"hkeys h", "*1 $6 stays0"},
                                           {"hvals h", "*1 $1 v"}};
    lose_fields(1);
    bare_ask("hrandfield h");
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        assert_answer(CASES[i][0], CASES[i][1]);
        cr_assert_leq(bare_visited, 5, "%s", CASES[i][0]);
    }
}

Test(survivors, writes_keep_the_hints_complete)
{
    lose_fields(20);
    bare_ask("hkeys h");
    bare_ask("hset h gone7 again");
    bare_ask("hincrby h new 1");
    bare_ask("hdel h stays3");
    const char *answer = bare_ask("hkeys h");
    cr_assert(count_in(answer, "stays") == 19 && count_in(answer, "gone") == 1 && count_in(answer, "new") == 1);
    cr_assert_leq(bare_visited, 25);
}

Test(survivors, hints_for_another_value_of_the_key_are_not_believed)
{
    lose_fields(20);
    bare_ask("copy h other");
    bare_ask("hdel other stays0");
    bare_ask("hset other new v");
    bare_ask("hkeys h");
    bare_ask("rename other h");
    const char *answer = bare_ask("hkeys h");
    cr_assert(count_in(answer, "stays") == 19 && count_in(answer, "new") == 1, "%s", answer);
}

Test(survivors, a_draw_is_cheap_and_takes_no_field_twice)
{
    static const struct {
        const char *words;
        size_t count;
    } CASES[] = {{"hrandfield h 3", 3}, {"hrandfield h 900", 900}, {"hrandfield h 1001", 1000}};
    lose_fields(1000);
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        const char *answer = bare_ask(CASES[i].words);
        size_t different = 0;
        for (int field = 0; field < 1000; field++) {
            char word[24];
            snprintf(word, sizeof word, "stays%d", field);
            for (const char *at = answer; (at = strstr(at, word)) != NULL; at++)
                if (at[strlen(word)] == ' ' || at[strlen(word)] == '\0') {
                    different++;
                    break;
                }
        }
        cr_assert_eq(different, CASES[i].count, "%s", CASES[i].words);
        cr_assert_eq(count_in(answer, "gone"), 0);
        cr_assert(i > 0 || bare_visited <= CHEAP);
    }
}

Test(survivors, only_the_first_randomkey_passes_the_keys_that_are_gone)
{
    bare_untidy = true;
    ask_for_each("set gone", GONE, " v px 1");
    bare.time_us += 1000;
    assert_answer("randomkey", "$-1");
    cr_assert_leq(bare_visited, CHEAP);
    bare_ask("set stays v");
    size_t long_searches = 0;
    for (int i = 0; i < 50; i++) {
        bare.random = store_next_random(&bare.random);
        assert_answer("randomkey", "$5 stays");
        long_searches += bare_visited > 2 * CHEAP;
    }
    cr_assert_eq(long_searches, 1);
    bare_ask("rename stays other");
    assert_answer("randomkey", "$5 other");
}

Test(survivors, only_the_first_randomkey_passes_the_hashes_whose_fields_are_all_gone)
{
    bare_untidy = true;
    ask_for_each("hsetex gone", GONE, " px 1 fields 1 f v");
    bare.time_us += 1000;
    assert_answer("randomkey", "$-1");
    assert_answer("randomkey", "$-1");
    cr_assert_leq(bare_visited, CHEAP);
    bare_ask("set stays v");
    assert_answer("randomkey", "$5 stays");
}
