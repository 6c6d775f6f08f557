#include "redis/configuring/tidier.h"

#include <sys/param.h>

#include "base/clock.h"
#include "redis/queue/errand.h"

#define TIME_SHARE    4
#define PERIOD_US_MIN 8000  /* between two portions; so short that the leader logs no ENTRY_TIME in between */
#define PERIOD_US_MAX 40000 /* a longer period, as with slow commits, does not enlarge the portion */
#define PORTION_MIN   128
#define PORTION_MAX   32768

/* A portion at most doubles, because the next keys may take longer to free than the last ones. */
uint64_t tidier_portion(uint64_t count, uint64_t took_us, uint64_t period_us)
{
    uint64_t fitting = count * (MIN(period_us, PERIOD_US_MAX) / TIME_SHARE) / MAX(took_us, 1);
    uint64_t most = MIN(2 * count, PORTION_MAX);
    return MAX(MIN(fitting, most), PORTION_MIN);
}

static void put_errand(struct sessions *sessions, struct store_request *request)
{
    const struct store_figures *figures = store_figures(sessions->settings.store);
    int64_t now_us = clock_now_us();
    uint64_t count = tidier_portion(figures->tidied, figures->tidy_us, (uint64_t)(now_us - sessions->tidied_us));
    sessions->tidied_us = now_us;
    store_request_op(request, STORE_TIDY, (struct text[]){text_from_u64s(&count, 1)}, 1);
}

static void take_answer(struct sessions *sessions, struct text answer)
{
    (void)answer;
    tidier_check(sessions);
}

void tidier_check(struct sessions *sessions)
{
    struct errand *errand = &sessions->errands[ERRAND_TIDYING];
    errand->is_wanted = false;
    if (sessions->settings.store != NULL && store_figures(sessions->settings.store)->has_backlog)
        errand_want(errand, sessions->tidied_us + PERIOD_US_MIN);
}

void tidier_init(struct sessions *sessions)
{
    sessions->errands[ERRAND_TIDYING] = (struct errand){.put = put_errand, .done = take_answer, .is_for_leader = true};
}
