#include "redis/waiting/allowance.h"

#include "resp/glob.h"

#define STEPS_PER_MESSAGE 32768
#define STEPS_PER_BYTE    128 /* of the channel's name */
#define STEPS_PER_US      32  /* about a twentieth of the thread's time; for all debtors together */
#define DEBT_MAX          (UINT64_C(256) * 1000 * 1000)

#define UNSHARED_STEPS      1024 /* for each message: dozens of patterns with one star */
#define USUAL_CHANNEL_BYTES 64
#define SHARED_STEPS_MAX    (STEPS_PER_MESSAGE + STEPS_PER_BYTE * USUAL_CHANNEL_BYTES) /* more are the own debt */
#define SHARED_STEPS_PER_US 512                                                        /* about half of the time */

static uint64_t less(uint64_t steps, uint64_t by)
{
    return steps > by ? steps - by : 0;
}

void allowance_begin(struct node_allowance *allowance, struct text channel, int64_t now_us)
{
    uint64_t idle_us = (uint64_t)(now_us - allowance->matched_us);
    allowance->lapsed = allowance->granted + idle_us * STEPS_PER_US / (allowance->debtors > 0 ? allowance->debtors : 1);
    allowance->granted = allowance->lapsed + STEPS_PER_MESSAGE + STEPS_PER_BYTE * channel.size;
    allowance->debtors = 0;
    allowance->unshared = UNSHARED_STEPS + STEPS_PER_BYTE * less(channel.size, USUAL_CHANNEL_BYTES);
    allowance->shared_debt = less(allowance->shared_debt, SHARED_STEPS_MAX + idle_us * SHARED_STEPS_PER_US);
    allowance->costliest = NULL;
}

static uint64_t shared_of(const struct node_allowance *allowance, const struct step_account *account)
{
    uint64_t steps = less(account->taken, allowance->unshared);
    return steps < SHARED_STEPS_MAX ? steps : SHARED_STEPS_MAX;
}

static void share(struct node_allowance *allowance, struct step_account *account, uint64_t steps)
{
    if (account->taken_at != allowance->granted)
        account->taken = 0;
    account->taken_at = allowance->granted;
    uint64_t before = shared_of(allowance, account);
    account->taken += steps;
    allowance->taken += steps;
    allowance->shared_debt += shared_of(allowance, account) - before;
    if (account->taken > (allowance->costliest != NULL ? allowance->costliest->taken : allowance->unshared))
        allowance->costliest = account;
}

bool allowance_match(struct node_allowance *allowance, struct step_account *account, struct text pattern,
                     struct text channel, bool *matches)
{
    uint64_t end = allowance->granted + DEBT_MAX;
    uint64_t began = account->spent > allowance->lapsed ? account->spent : allowance->lapsed;
    account->spent = began + GLOB_VISIT_STEPS;
    if (account->spent >= end)
        return false;
    size_t steps = end - account->spent;
    *matches = glob_match(pattern, channel, &steps);
    account->spent = end - steps;
    share(allowance, account, account->spent - began);
    if (account->spent > allowance->granted && account->owed_at != allowance->granted) {
        account->owed_at = allowance->granted;
        allowance->debtors++;
    }
    return steps > 0;
}

struct step_account *allowance_end(struct node_allowance *allowance, int64_t now_us)
{
    allowance->matched_us = now_us;
    if (allowance->shared_debt <= DEBT_MAX)
        return NULL;
    allowance->shared_debt = DEBT_MAX - SHARED_STEPS_MAX; /* the others stay if they fit into the shared grant */
    return allowance->costliest;
}
