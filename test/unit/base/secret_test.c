/* Tests the comparison of two nodes' secrets. The tests of logins and handshakes cover the rest of secret.c. */
#include "base/secret.h"

#include <string.h>

#include "check.h"

/* Each letter is one value. */
static struct secret *secret_of(const char *letters)
{
    char values[SECRET_VALUES_MAX][2] = {""};
    int count = 0;
    for (; letters[count] != '\0'; count++)
        values[count][0] = letters[count];
    struct secret *secret = secret_new();
    if (count > 0)
        secret_set_all(secret, (const char *[]){values[0], values[1], values[2], values[3]}, count);
    return secret;
}

static bool agree(const char *our_letters, const char *their_letters)
{
    struct secret *ours = secret_of(our_letters), *theirs = secret_of(their_letters);
    struct secret_key key;
    struct secret_points question = secret_ask(ours, &key);
    struct secret_answer answer = secret_answer(theirs, &question);
    secret_free(ours);
    secret_free(theirs);
    return secret_agrees(&key, &answer);
}

Test(secret, two_sides_agree_if_they_share_a_value_or_have_none)
{
    cr_assert(agree("a", "a") && agree("ab", "b") && agree("abcd", "efgd") && agree("", ""));
    cr_assert_not(agree("a", "b") || agree("ab", "cd") || agree("a", "") || agree("", "a"));
}

Test(secret, no_point_of_an_exchange_is_sent_twice)
{
    struct secret *secret = secret_of("a");
    struct secret_key key;
    struct secret_points first = secret_ask(secret, &key), second = secret_ask(secret, &key);
    struct secret_answer one = secret_answer(secret, &first), other = secret_answer(secret, &first);
    const struct secret_points sent[] = {first, second, one.asked, one.own, other.asked, other.own};
    for (size_t i = 0; i < sizeof sent / sizeof *sent; i++)
        for (size_t j = 0; j < i; j++)
            cr_assert_arr_neq(sent[i].list[0], sent[j].list[0], SECRET_POINT_BYTES);
    secret_free(secret);
}

Test(secret, invalid_points_and_counts_agree_with_nothing)
{
    for (int byte = 0; byte <= UINT8_MAX; byte += UINT8_MAX) {
        struct secret_key key;
        struct secret_answer answer;
        secret_ask(NULL, &key);
        memset(&answer, byte, sizeof answer);
        answer.own.count = answer.asked.count = UINT8_MAX;
        cr_assert_not(secret_agrees(&key, &answer));
        cr_assert_eq(secret_answer(NULL, &answer.own).asked.count, 0);
    }
}
