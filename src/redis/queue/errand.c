#include "redis/queue/errand.h"

#include "base/clock.h"
#include "redis/queue/queue.h"
#include "store/waiting/leases.h"

#define RETRY_US 20000 /* the wait before an errand goes over a route again that has failed it */

/* The upper half of a request's number is errand->applied_count. The lower half is FIRST_PLACE plus the errand's kind,
 * plus ERRAND_COUNT for a reminder. No flight has such a number (base/slots.c). */
#define FIRST_PLACE (UINT32_MAX - 2 * ERRAND_COUNT)

size_t errand_bytes_max(const struct sessions *sessions)
{
    size_t most = sessions->settings.request_bytes_max;
    return most < ERRAND_BYTES_MAX ? most : ERRAND_BYTES_MAX;
}

void errand_want(struct errand *errand, int64_t due_us)
{
    if (!errand->is_wanted || due_us < errand->due_us)
        errand->due_us = due_us;
    errand->is_wanted = true;
}

void errand_note_applied(struct errand *errand)
{
    errand->applied_count++;
    errand->answered_us = 0;
}

void errand_note_answered(struct errand *errand)
{
    if (errand->answered_us == 0)
        errand->answered_us = clock_now_us();
}

int64_t errand_progress_us(const struct sessions *sessions, const struct errand *errand)
{
    int64_t progress_us = errand->answered_us != 0 ? errand->answered_us : sessions->flowing_us;
    return progress_us > sessions->backlog_us ? progress_us : sessions->backlog_us;
}

/* ---- Sending ---- */

/* Returns when the errand, or a reminder of it, is to be sent. */
static int64_t due_us_of(const struct sessions *sessions, const struct errand *errand)
{
    if (!sessions->status.open || sessions->ended)
        return CLOCK_NEVER;
    if (errand->is_for_leader && sessions->status.leader_id != sessions->settings.id)
        return CLOCK_NEVER;
    if (errand->is_in_flight)
        return errand->put_reminder != NULL ? errand->sent_us + ERRAND_RENEWAL_US : CLOCK_NEVER;
    if (!errand->is_wanted)
        return CLOCK_NEVER;
    return errand->view == sessions->status.view && errand->retry_us != 0 ? errand->retry_us : errand->due_us;
}

int64_t errands_due_us(const struct sessions *sessions)
{
    int64_t due_us = CLOCK_NEVER;
    for (size_t i = 0; i < ERRAND_COUNT; i++)
        due_us = clock_earlier(due_us, due_us_of(sessions, &sessions->errands[i]));
    return due_us;
}

static struct letter *new_request(struct sessions *sessions, size_t kind, bool is_reminder)
{
    const struct errand *errand = &sessions->errands[kind];
    struct letter *letter = letter_new(LETTER_PROPOSE);
    struct store_request request;
    store_request_begin(&request, &letter->request, 0);
    store_request_ops(&request);
    (is_reminder ? errand->put_reminder : errand->put)(sessions, &request);
    if (errand->is_query && !is_reminder)
        letter->kind = LETTER_READ;
    uint64_t place = FIRST_PLACE + kind + (is_reminder ? ERRAND_COUNT : 0);
    letter->proposer =
        (struct proposer){.pile = sessions->pile, .number = (uint64_t)errand->applied_count << 32 | place};
    letter->view = sessions->status.view;
    letter->overtakes = is_reminder;
    letter->client = CLIENT_NONE;
    return letter;
}

static void send_errand(struct sessions *sessions, size_t kind)
{
    struct errand *errand = &sessions->errands[kind];
    errand->is_wanted = false;
    errand->is_in_flight = true;
    errand->view = sessions->status.view;
    errand->retry_us = 0;
    letter_list_add(&sessions->letters, new_request(sessions, kind, false));
}

void errands_send(struct sessions *sessions)
{
    for (size_t i = 0; i < ERRAND_COUNT; i++) {
        struct errand *errand = &sessions->errands[i];
        int64_t due_us = due_us_of(sessions, errand);
        if (due_us == CLOCK_NEVER || due_us > clock_now_us())
            continue;
        errand->sent_us = clock_now_us();
        if (errand->is_in_flight)
            queue_ask_alone(sessions, new_request(sessions, i, true));
        else
            send_errand(sessions, i);
    }
}

/* ---- Replies ---- */

static void finish(struct sessions *sessions, struct errand *errand, struct text answer)
{
    errand->done(sessions, answer);
    if (errand->is_wanted) /* the lease counts from the request, however late its answer is */
        errand_want(errand, errand->sent_us + ERRAND_RENEWAL_US);
}

bool errands_take_reply(struct sessions *sessions, const struct letter *letter)
{
    uint32_t place = (uint32_t)letter->number - FIRST_PLACE;
    if (place >= 2 * ERRAND_COUNT)
        return false;
    struct errand *errand = &sessions->errands[place % ERRAND_COUNT];
    enum outcome outcome = letter->reply.outcome;
    bool is_answer = outcome == OUTCOME_APPLIED || outcome == OUTCOME_READ || outcome == OUTCOME_REFUSED ||
                     outcome == OUTCOME_TOO_LARGE;
    struct text answer = {letter->reply.bytes.bytes, letter->reply.bytes.size};
    if (is_answer && !text_equals(answer, text_from(STORE_RENEWED)) && letter->number >> 32 == errand->applied_count)
        errand_note_answered(errand);
    if (place >= ERRAND_COUNT)
        return true;
    errand->is_in_flight = false;
    if (is_answer) {
        finish(sessions, errand, answer);
    } else {
        errand->retry_us = clock_now_us() + RETRY_US;
        errand_want(errand, 0);
    }
    return true;
}
