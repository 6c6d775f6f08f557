/* roll_call.h - lets other members run a CLIENT command on their own clients, and gathers their replies.
 *
 * That needs neither a leader nor the log (raft/report/reports.h). A member replies with lines of CLIENT LIST, or with
 * a number. A member that cannot be asked costs no time, and one that does not respond costs the whole wait.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_ROLL_CALL_H
#define REDIS_ROLL_CALL_H

#include "redis/queue/session_state.h"

#define ROLL_CALL_TOO_LONG (-1) /* the number that takes the place of lines which no message could hold */

struct roll_call {
    /* The caller may set these before roll_call_begin(). The members' replies add to the lines. */
    struct mailraft_buffer lines;
    int64_t own_number; /* this node's own result */

    struct text_list *words; /* of the command */
    int count;
    struct roll_reply {
        raft_id id;
        bool is_awaited;
        enum absence absence;
        int64_t number; /* 0 unless the member has replied with one */
    } replies[MEMBERS_MAX];

    LIST_ENTRY(roll_call) in_all;
    struct exchange *exchange;
    uint64_t round; /* the replies repeat it */
};

/* Prepares a command for no member yet. */
struct roll_call *roll_call_new(struct sessions *sessions, const struct text *words, size_t count);
void roll_call_add(struct roll_call *call, raft_id id);

/* Asks the members, and takes over the call. `finish` gets it as its context, when all have replied or the time is
 * over. That may happen before this function returns. */
void roll_call_begin(struct session *session, struct roll_call *call, int64_t wait_us, finish_function *finish);

/* Takes a LETTER_MESSAGE with a member's reply. Ignores a diary that no roll call has asked for. */
void roll_call_take(struct sessions *sessions, const struct letter *letter);

/* Replies to a member's command. Empties `reply`. */
void roll_call_reply(struct sessions *sessions, raft_id id, uint64_t round, struct mailraft_buffer *reply);

#endif
