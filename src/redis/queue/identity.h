/* identity.h - as which user a request is sent. The queue reads these structs for every request, so they lie here. It
 * changes only a login's count of references. accounts.h and login.h in users/ explain them, and change the rest.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_IDENTITY_H
#define REDIS_IDENTITY_H

#include "redis/queue/session_state.h"
#include "store/users/acl_user.h"

struct account {
    struct acl_user *user;         /* replaced at each revision */
    struct mailraft_buffer line;   /* as the store has it; empty: it has none */
    struct mailraft_buffer rights; /* for requests with scripts; empty: the user may do everything */
    uint64_t generation, version;  /* of the newest record */
    uint64_t revision;             /* changes with the line, and when the user is deleted */
    uint64_t stamp_id;             /* changes with the version, and differs between accounts */
    uint64_t listed_in;            /* the last bulletin with all users that had this one */
    bool is_deleted;
    size_t connections;       /* on this node, that count for maxclients-by-user */
    size_t references;        /* of the table and of logins */
    struct login_list logins; /* all that still exist, also those that their sessions have replaced */
};

enum login_state { LOGIN_UNCONFIRMED, LOGIN_CONFIRMED, LOGIN_FALLEN };

struct login {
    struct account *account; /* a reference */
    struct session *session;
    TAILQ_ENTRY(login) in_account;
    enum login_state state;
    size_t references;
    bool is_proven;           /* the client has named a user, or has needed a password */
    bool is_counted;          /* in account->connections; only while it is its session's present login */
    bool has_config_password; /* the client has logged in as the default user, with requirepass */

    /* While it is unconfirmed: */
    TAILQ_ENTRY(login) in_unconfirmed;
    struct login_list *list;         /* sessions->unconfirmed; NULL in other states */
    bool is_asked;                   /* a question to the leader has left since it began */
    uint64_t revision;               /* of the account, which has accepted it last */
    struct mailraft_buffer password; /* that the client gave */
};

static inline const struct acl_user *login_user(const struct session *session)
{
    return session->login->account->user;
}

/* Lets something that outlasts its command hold a reference to that command's login, in the place of *held, which may
 * be NULL. Within EXEC, this is the login that gave EXEC. */
void identity_hold(struct session *session, struct login **held);
void identity_release(struct login *login); /* NULL is fine */

/* Returns whether something may go on after an account has changed. began, words: its login and its command. */
typedef bool right_check(const struct account *changed, struct login *began, const struct text *words, size_t count);

/* Returns whether the login of an exchange is as it was when the exchange was last checked. */
static inline bool identity_is_checked(const struct exchange *exchange)
{
    return exchange->revision == exchange->login->account->revision && exchange->login->state != LOGIN_FALLEN;
}

/* Returns a number for the stamp of an exchange's request (acl.h). If a request is stale, so is each later one with the
 * same number. */
static inline uint64_t identity_stamp_id(const struct exchange *exchange)
{
    return exchange->session->sessions->is_stamping ? exchange->login->account->stamp_id : 0;
}

#endif
