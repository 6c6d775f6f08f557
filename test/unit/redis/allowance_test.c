#include "redis/waiting/allowance.h"

#include <string.h>

#include "check.h"

#define SUBSCRIBERS 9

static struct node_allowance allowance;
static struct step_account accounts[SUBSCRIBERS];
static int patterns[SUBSCRIBERS]; /* how many each subscriber has */
static int64_t now_us;

/* Publishes messages with a pause before each. A subscriber that must go loses its patterns. Returns how many went. */
static int publish(int count, int64_t pause_us, const char *pattern, struct text channel)
{
    int gone = 0;
    for (bool matches; count > 0; count--) {
        allowance_begin(&allowance, channel, now_us += pause_us);
        for (int i = 0; i < SUBSCRIBERS; i++)
            for (int k = 0; k < patterns[i]; k++)
                if (!allowance_match(&allowance, &accounts[i], text_from(pattern), channel, &matches))
                    cr_assert_fail("subscriber %d has too much debt of its own", i);
        const struct step_account *costliest = allowance_end(&allowance, now_us);
        if (costliest != NULL) {
            patterns[costliest - accounts] = 0;
            gone++;
        }
    }
    return gone;
}

static void subscribe(int first, int others)
{
    for (int i = 0; i < SUBSCRIBERS; i++)
        patterns[i] = i == 0 ? first : others;
}

Test(allowance, a_flood_sheds_the_costliest_until_the_rest_fit_into_one_grant)
{
    subscribe(100, 700);
    allowance.shared_debt = 255 * 1000 * 1000; /* the flood has gone on for a while */
    cr_assert_eq(publish(5, 0, "*:user:7", text_from("orders:eu:1")), 0);
    cr_assert_geq(publish(100, 0, "*:user:7", text_from("orders:eu:1")), 5);
    cr_assert_eq(publish(100, 0, "*:user:7", text_from("orders:eu:1")), 0);
    cr_assert_eq(patterns[0], 100);
    cr_assert_gt(patterns[SUBSCRIBERS - 1], 0, "not all have to go");
}

Test(allowance, the_same_subscribers_stay_at_a_thousand_messages_per_second)
{
    subscribe(100, 700);
    cr_assert_eq(publish(20, 1000, "*:user:7", text_from("orders:eu:1")), 0);
    cr_assert_lt(allowance.shared_debt, 300000); /* only that of the last message */
}

Test(allowance, few_patterns_and_long_channels_run_up_no_shared_debt)
{
    uint8_t channel[10000];
    subscribe(10, 10);
    publish(10, 0, "*:user:7", text_from("orders:eu:1"));
    cr_assert_eq(allowance.shared_debt, 0);
    publish(10, 0, "*:user:7:*", (struct text){memset(channel, ':', sizeof channel), sizeof channel});
    cr_assert_eq(allowance.shared_debt, 0);
    cr_assert_null(allowance.costliest);
}
