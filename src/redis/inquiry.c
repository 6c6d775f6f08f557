#include "redis/inquiry.h"

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "redis/commands/local_commands.h"
#include "redis/operating/info.h"
#include "redis/session_commands.h"
#include "redis/users/login.h"
#include "redis/queue/precedence.h"
#include "redis/queue/queue.h"
#include "redis/waiting/subscriptions.h"
#include "redis/transactions/transaction.h"
#include "resp/number.h"

#define ATTEMPT_US 250000 /* a DEMAND_ATTEMPT waits for a busy leader this long, and at most twice as long */

/* ---- Which commands wait ---- */

enum demand {
    DEMAND_NONE,
    DEMAND_ATTEMPT,    /* the command runs even if no leader answers */
    DEMAND_ANY_LEADER, /* it needs the answer if there is a leader */
    DEMAND_VERDICT,    /* a login needs the answer, but does not wait for it in an outage */
    DEMAND_LEADER
};

static enum demand demand_of_login(const struct session *session, struct credentials credentials)
{
    const struct sessions *sessions = session->sessions;
    const struct accounts *accounts = sessions->accounts;
    bool is_default = text_equals_string(credentials.name, ACL_DEFAULT_NAME);
    if (!accounts->is_known && is_default && !sessions->settings.unlocks_default_user &&
        !login_needs_password(sessions, accounts->default_account->user))
        return DEMAND_LEADER; /* this node only assumes that any password will do */
    if (credentials.would_succeed)
        return sessions->status.open && accounts->announced > 0 ? DEMAND_ATTEMPT : DEMAND_NONE;
    if (is_default && accounts->announced == 0 && secret_is_set(sessions->settings.password))
        return DEMAND_ANY_LEADER; /* without users, this node's config has the only password */
    return accounts->is_known ? DEMAND_VERDICT : DEMAND_LEADER;
}

static bool is_open(const struct command *command, const struct text *words, size_t count)
{
    return (command->flags & CMD_ALWAYS_OPEN) != 0 ||
           (command->run == run_subscription && subscriptions_name_only_sentinel(words, count));
}

/* At a Sentinel, no data is ever behind these. */
static bool is_sentinels_own(const struct session *session, const struct command *command)
{
    return session->is_sentinel &&
           (command->run == run_subscription || command->run == run_client_tracking || command->run == run_info);
}

static bool names_users(const struct command *command)
{
    return text_begins(text_from(command->name), "acl|") || command->run == run_client_kill || command->run == run_exec;
}

/* *name: is set to the only user that the command needs, if there is such a one. */
static enum demand demand_of(const struct session *session, const struct command *command, const struct text *words,
                             size_t count, struct text *name)
{
    const struct sessions *sessions = session->sessions;
    struct credentials credentials;
    if (sessions->settings.store == NULL || sessions->ended || transaction_takes(session, words[0]))
        return DEMAND_NONE;
    if (credentials_of(session, command, words, count, &credentials)) {
        *name = credentials.name;
        return demand_of_login(session, credentials);
    }
    if (session->must_log_in || is_sentinels_own(session, command))
        return DEMAND_NONE;
    if (!names_users(command))
        *name = text_from(login_user(session)->name);
    if (login_is_stranger(session) && !is_open(command, words, count))
        return DEMAND_LEADER;
    if (login_is_stranger(session) && command->run == run_info && !info_is_open(words, count))
        return DEMAND_ATTEMPT;
    bool asks =
        (command->flags & CMD_ASKS_LEADER) != 0 || (command->run == run_exec && transaction_needs_users(session));
    return asks ? DEMAND_ANY_LEADER : DEMAND_NONE;
}

static bool goes_without(const struct sessions *sessions, enum demand demand)
{
    return demand == DEMAND_NONE || (demand != DEMAND_LEADER && sessions->outage.lasts);
}

/* With long election timeouts, a client's wait for a leader ends before the outage begins. */
static bool has_waited_without_leader(const struct sessions *sessions)
{
    return !sessions->status.open &&
           clock_now_us() - sessions->outage.answered_us >= sessions->settings.client_timeout_us;
}

/* Returns false, after putting an error, if a user that may have been deleted begins a download. */
static bool allows_download(struct session *session, const struct command *command, const struct text *words)
{
    int64_t offset;
    if (command->run != run_raft_fetch || !number_read(words[3], &offset) || offset != 0 ||
        login_rests_on_config(session))
        return true;
    reply_put_error(
        session_reply(session),
        "CLUSTERDOWN without a leader, only the default user may download the data. Log in with the "
        "config's password, or run BGSAVE and then restart this node with unlock_default_user; not executed");
    return false;
}

bool inquiry_allows(struct session *session, const struct command *command, const struct text *words, size_t count)
{
    if (session->inquiry == INQUIRY_ANSWERED || (session->inquiry == INQUIRY_NONE && !session->sessions->outage.lasts))
        return true;
    enum demand demand = demand_of(session, command, words, count, &(struct text){NULL, 0});
    if (demand == DEMAND_VERDICT) {
        login_put_off(session);
        return false;
    }
    if (session->inquiry == INQUIRY_NONE || demand <= DEMAND_ATTEMPT || goes_without(session->sessions, demand) ||
        (demand == DEMAND_ANY_LEADER && has_waited_without_leader(session->sessions)))
        return allows_download(session, command, words);
    reply_put_error(session_reply(session), "CLUSTERDOWN %s; not executed",
                    session->sessions->accounts->is_known ? "no leader has confirmed this connection's rights"
                                                          : "this node does not know its users yet");
    return false;
}

/* ---- Asking ---- */

struct question {
    enum demand demand;
    struct mailraft_buffer name; /* empty: all users */
};

static void free_question(void *context)
{
    buffer_fini(&((struct question *)context)->name);
    memory_free(context);
}

/* An error is an answer, too: the leader's version or the feature level is too old for users. */
static void take_answer(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    const struct question *question = context;
    accounts_take_answer(session->sessions, (struct text){bytes, size});
    session->inquiry = INQUIRY_ANSWERED;
    struct text name = {question->name.bytes, question->name.size};
    if ((name.size == 0 || text_equals_string(name, login_user(session)->name)) &&
        login_holds(session->sessions, session->login))
        login_confirm(session->login);
}

static void ask(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)bytes, (void)size;
    const struct question *question = context;
    if (!goes_without(session->sessions, question->demand))
        accounts_ask_now(session, (struct text){question->name.bytes, question->name.size}, take_answer, free_question,
                         context);
}

void inquiry_end_attempts(struct sessions *sessions, int64_t now_us)
{
    if (now_us < sessions->attempts_us)
        return;
    sessions->attempts_us = CLOCK_NEVER;
    struct session *session;
    TAILQ_FOREACH (session, &sessions->all, in_all) {
        struct exchange *exchange = session->blocking;
        if (exchange == NULL || exchange->then.drop != free_question ||
            ((const struct question *)exchange->then.context)->demand != DEMAND_ATTEMPT)
            continue;
        sessions->attempts_us = now_us + ATTEMPT_US;
        if (exchange->then.finish == take_answer && now_us - exchange->arrived_us >= ATTEMPT_US) {
            queue_give_up(exchange, false, "the leader is busy"); /* the exchange is silent */
            queue_send(session);
        }
    }
}

bool inquiry_begin(struct session *session, const struct command *command, const struct text *words, size_t count)
{
    struct sessions *sessions = session->sessions;
    struct text name = text_from("");
    if (demand_of(session, command, words, count, &name) == DEMAND_NONE)
        return false;
    accounts_take_own(sessions, text_from("")); /* a snapshot may be loaded before the news say so */
    enum demand demand = demand_of(session, command, words, count, &name); /* again, because the user may be new */
    if (session->inquiry != INQUIRY_NONE || goes_without(sessions, demand))
        return false;
    struct question *question = memory_new(sizeof *question);
    struct exchange *exchange = queue_current(session);
    question->demand = demand;
    if (demand == DEMAND_ATTEMPT)
        sessions->attempts_us = clock_earlier(sessions->attempts_us, exchange->arrived_us + ATTEMPT_US);
    if (acl_is_name(name))
        mailraft_buffer_put(&question->name, name.bytes, name.size);
    session->inquiry = INQUIRY_UNANSWERED;
    exchange->silent = exchange->is_inquiry = true;
    if (command->run == run_subscription)
        precedence_add_applicant(exchange);
    if (sessions->status.open || sessions->outage.lasts) {
        ask(session, question, NULL, 0);
    } else {
        exchange->then = (struct continuation){.finish = ask, .drop = free_question, .context = question};
        queue_await(exchange, NEEDS_LEADER);
        session->blocking = exchange;
    }
    return true;
}
