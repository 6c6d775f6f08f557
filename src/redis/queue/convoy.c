#include "redis/queue/convoy.h"

#include "base/clock.h"

#define TURN_US 20 /* the time that it may take to answer one client and to read its next command */

/* Each prompt command raises a session's promptness by 1, and each other request halves it. */
#define PROMPTNESS_BUSY 4
#define PROMPTNESS_MAX  8

static bool is_awaited(const struct session *session)
{
    return session->convoy.awaited_by != 0 && session->convoy.awaited_by == session->sessions->convoy.number;
}

void convoy_join(struct session *session, bool is_command)
{
    struct convoy *convoy = &session->sessions->convoy;
    if (session->convoy.awaited_by == convoy->number + 1)
        return; /* it has joined already */
    bool is_prompt = is_command && session->pipeline.commands_in_flight == 0 &&
                     session->active_us >= session->outcomes.answered_us &&
                     session->active_us - session->outcomes.answered_us < convoy->patience_us;
    if (!is_prompt)
        session->convoy.promptness /= 2;
    else if (session->convoy.promptness < PROMPTNESS_MAX)
        session->convoy.promptness++;
    bool is_busy = is_command && session->convoy.promptness >= PROMPTNESS_BUSY;
    convoy->awaited -= is_awaited(session);
    convoy->busy += is_busy;
    session->convoy.awaited_by = is_busy ? convoy->number + 1 : 0;
}

void convoy_leave(const struct session *session)
{
    struct convoy *convoy = &session->sessions->convoy;
    convoy->awaited -= is_awaited(session);
    convoy->busy -= session->convoy.awaited_by == convoy->number + 1;
    if (convoy->awaited == 0)
        convoy->due_us = 0;
}

/* Updates the patience: a quarter of the time that a commit takes, plus TURN_US for each recent answer. The limit is
 * the time of two commits. If serving the clients takes longer, two groups are faster, because one is served while the
 * other commits. */
void convoy_answered(struct session *session, const struct laps *laps)
{
    struct convoy *convoy = &session->sessions->convoy;
    int64_t commit_us = (int64_t)laps->us[LAP_DISK] + laps->us[LAP_MAJORITY] + laps->us[LAP_APPLY];
    int64_t rest_us = convoy->answered_us + convoy->patience_us - session->outcomes.answered_us;
    convoy->patience_us = clock_earlier((rest_us > commit_us / 4 ? rest_us : commit_us / 4) + TURN_US, 2 * commit_us);
    convoy->answered_us = session->outcomes.answered_us;
    if (is_awaited(session))
        convoy->due_us = clock_earlier(convoy->answered_us + convoy->patience_us, convoy->began_us + CONVOY_WAIT_US);
}

static bool should_wait(const struct sessions *sessions, int64_t now_us)
{
    if (sessions->convoy.awaited == 0 || now_us >= sessions->convoy.due_us ||
        sessions->status.leader_id != sessions->settings.id)
        return false;
    if (sessions->flights.count + sessions->convoy.awaited > CONVOY_REQUESTS_MAX)
        return false;
    for (const struct letter *letter = sessions->letters.first; letter != NULL; letter = letter->next)
        if (letter->kind != LETTER_PROPOSE)
            return false;
    return true;
}

static bool has_letters(const struct sessions *sessions)
{
    return sessions->letters.first != NULL && !sessions->ended;
}

void convoy_send(struct sessions *sessions)
{
    struct convoy *convoy = &sessions->convoy;
    if (!has_letters(sessions))
        return;
    int64_t now_us = clock_now_us();
    convoy->waits = should_wait(sessions, now_us);
    if (convoy->waits)
        return;
    convoy->number++;
    convoy->awaited = convoy->busy;
    convoy->busy = 0;
    convoy->began_us = now_us;
    convoy->due_us = now_us + CONVOY_WAIT_US;
    sessions->ask(sessions->ask_context, &sessions->letters);
}

int64_t convoy_due_us(const struct sessions *sessions)
{
    return has_letters(sessions) && sessions->convoy.waits ? sessions->convoy.due_us : CLOCK_NEVER;
}
