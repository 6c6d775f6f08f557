/* tag.h - the payloads of entries with forwarded commands. A *tag* names such a command, so that the member that has
 * forwarded it finds it in its own log (raft/tags.h).
 *
 * Format:    numbers are little-endian.
 *
 *                tag              u64  incarnation of the member's process (struct link, letter.h)
 *                                 u64  number of the request, which that process never uses twice (requests.h)
 *                answer           a tag, u32 size, and this many bytes. A large answer has several such parts in a row
 *                mark             a tag, and u32 0xffffffff. It takes the place of an answer that is too large
 *
 *                ENTRY_TAGGED     the command; its tag
 *                ENTRY_TRIAL      the effects, which may be empty; any number of answers; u32 size of these answers
 *                ENTRY_ANSWERS    any number of answers, which belong to the next ENTRY_TRIAL. They are void if an
 *                entry
 *                                 of another kind comes first
 *
 * Errors:    no correct leader writes any other payload. If there is one, it counts as empty, on all nodes alike.
 * Ownership: everything that is read points into the entry. */
#ifndef BASE_TAG_H
#define BASE_TAG_H

#include "base/entry.h"

#define TAG_BYTES                16
#define TAGGED_ANSWER_HEAD_BYTES (TAG_BYTES + 4)
#define TRIAL_TAIL_BYTES         4

struct tag {
    uint64_t incarnation; /* never 0 */
    uint64_t number;
};

struct tagged_answer { /* or a part of one */
    struct tag tag;
    const uint8_t *bytes;
    size_t size;
    bool is_left_out; /* this is a mark, and size is 0 */
};

/* Turns a command into the payload of an ENTRY_TAGGED. */
void tag_put(struct mailraft_buffer *command, struct tag tag);

/* Appends an answer to the payload of an ENTRY_ANSWERS. */
void tagged_answer_put(struct mailraft_buffer *answers, const struct tagged_answer *answer);

/* Turns the effects of a trial into the payload of an ENTRY_TRIAL. */
void tagged_answers_append(struct mailraft_buffer *effects, const struct mailraft_buffer *answers);

/* Returns the command that an entry of any kind has for the state machine. NULL: it has none, and *size is 0. */
const uint8_t *entry_command(const struct entry *entry, size_t *size);

/* Returns the tag of an ENTRY_TAGGED. */
struct tag tag_of(const struct entry *entry);

/* Reads the next answer of an ENTRY_TRIAL or ENTRY_ANSWERS. *at is 0 at first. Returns false after the last one. */
bool tagged_answer_next(const struct entry *entry, size_t *at, struct tagged_answer *answer);

#endif
