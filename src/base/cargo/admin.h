/* admin.h - an operator's request about the members of the cluster, such as to add one, and the leader's answer to it.
 *
 * A change may take minutes, and outlast several leaders. So no leader remembers who waits for it. The session sends
 * the request again and again, and each answer is the same request with the stage that it has reached:
 *
 *     NEW ---> CHECKED ---> BEGUN ---> DONE          each stage may also lead to REFUSED, or to DONE at once
 *
 *   NEW      the leader only checks the request. Nothing has changed yet.
 *   CHECKED  the leader begins the change, unless it is under way or complete. So it is safe to send this twice.
 *            If this leader has appended the entry already, it treats the request as BEGUN.
 *   BEGUN    the leader only reports. If the change is neither under way nor complete, it was taken back.
 *
 * Format:    verb, stage, id and leaving_id as u32, and the term as u64, all little-endian. In an answer, a text may
 *            follow. With REFUSED, the text is the reason. With NEW or CHECKED, it names an obstacle that may soon be
 *            gone. With DONE, it is the list of members.
 * Threads:   the functions work on the caller's data only. */
#ifndef BASE_ADMIN_H
#define BASE_ADMIN_H

#include "base/buffer.h"
#include "base/status.h"

#define ADMIN_BYTES 24

enum admin_verb {
    ADMIN_MEMBERS = 1,
    ADMIN_CHANGE = 2,      /* give node `id` a vote, and then remove member `leaving_id`; one of them may be 0 */
    ADMIN_ADD_LEARNER = 3, /* add node `id` without a vote */
    ADMIN_CANCEL = 4,      /* the leader fills in both ids: the change that is under way */
    ADMIN_TRANSFER = 5     /* hand over to `id`; 0: the leader fills in the best voter */
};

enum admin_stage { ADMIN_NEW, ADMIN_CHECKED, ADMIN_BEGUN, ADMIN_DONE, ADMIN_REFUSED };

struct admin {
    enum admin_verb verb;
    enum admin_stage stage;
    raft_id id, leaving_id;
    raft_term term; /* in which a leader has appended an entry for this request; 0: none has said so */
};

void admin_put(struct mailraft_buffer *buffer, const struct admin *admin);

/* Reads the first ADMIN_BYTES. Returns false, and leaves *admin as it is, if they are missing or not valid. */
bool admin_read(const uint8_t *bytes, size_t size, struct admin *admin);

/* Appends one line for each member, for an operator to read. Each line ends with a line feed. */
void admin_put_members(struct mailraft_buffer *buffer, const struct status *status, const struct members *members);

#endif
