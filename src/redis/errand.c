#include "redis/errand.h"

#include "base/clock.h"

#define RETRY_US     20000
#define FIRST_NUMBER (UINT64_MAX - ERRAND_COUNT) /* no flight has such a number */

void errand_want(struct errand *errand, int64_t due_us)
{
    if (!errand->is_wanted || due_us < errand->due_us)
        errand->due_us = due_us;
    errand->is_wanted = true;
}

static bool may_send(const struct sessions *sessions, const struct errand *errand)
{
    return errand->is_wanted && !errand->is_in_flight && sessions->status.open && !sessions->ended;
}

int64_t errands_due_us(const struct sessions *sessions)
{
    int64_t due_us = CLOCK_NEVER;
    for (size_t i = 0; i < ERRAND_COUNT; i++)
        if (may_send(sessions, &sessions->errands[i]) && sessions->errands[i].due_us < due_us)
            due_us = sessions->errands[i].due_us;
    return due_us;
}

void errands_send(struct sessions *sessions)
{
    for (size_t i = 0; i < ERRAND_COUNT; i++) {
        struct errand *errand = &sessions->errands[i];
        if (!may_send(sessions, errand) || errand->due_us > clock_now_us())
            continue;
        struct letter *letter = letter_new(LETTER_PROPOSE);
        struct store_request request;
        errand->is_wanted = false;
        errand->is_in_flight = true;
        store_request_begin(&request, &letter->request, 0);
        store_request_ops(&request);
        errand->put(sessions, &request);
        letter->view = sessions->status.view;
        letter->proposer = (struct proposer){.pile = sessions->pile, .number = FIRST_NUMBER + i};
        letter_list_add(&sessions->letters, letter);
    }
}

bool errands_take_reply(struct sessions *sessions, const struct letter *letter)
{
    if (letter->number - FIRST_NUMBER >= ERRAND_COUNT)
        return false;
    struct errand *errand = &sessions->errands[letter->number - FIRST_NUMBER];
    enum outcome outcome = letter->reply.outcome;
    errand->is_in_flight = false;
    if (outcome == OUTCOME_APPLIED || outcome == OUTCOME_REFUSED)
        errand->done(sessions, (struct text){letter->reply.bytes.bytes, letter->reply.bytes.size});
    else
        errand_want(errand, clock_now_us() + RETRY_US);
    return true;
}
