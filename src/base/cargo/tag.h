/* tag.h - the payloads of entries with forwarded commands. A *tag* names such a command, so that the member that has
 * forwarded it finds it in its own log (raft/requests/tags.h).
 *
 * Format:    numbers are little-endian.
 *
 *                tag              u64  incarnation of the member's process (struct link, link.h)
 *                                 u64  number of the request, which that process never uses twice (requests.h)
 *                answer           a tag, u32 size, and this many bytes. A large answer has several such parts in a row
 *
 *                ENTRY_TAGGED     the command; its tag
 *                ENTRY_TRIAL      the effects, which may be empty; any number of answers; u32 size of these answers
 *                ENTRY_ANSWERS    any number of answers
 *                ENTRY_EFFECTS    the next bytes of the effects
 *
 * Parts:     a large trial takes several entries in a row: any number of ENTRY_ANSWERS, any number of ENTRY_EFFECTS,
 *            and an ENTRY_TRIAL. The first two kinds are its *parts*. If there are ENTRY_EFFECTS, the ENTRY_TRIAL has
 *            no effects of its own. The parts count with the ENTRY_TRIAL, and are void if an entry of another kind
 *            comes first. Each term begins with such an entry.
 * Errors:    no correct leader writes any other payload. If there is one, it counts as empty, on all nodes alike.
 * Ownership: everything that is read points into the entry. */
#ifndef BASE_TAG_H
#define BASE_TAG_H

#include "base/cargo/entry.h"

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
};

/* Returns how large the effects of a trial may be: a quarter of the state's limit, but 16 to 256 MiB. Each node needs
 * up to twice that much memory while it applies them. */
size_t trial_bytes_max(uint64_t memory_bytes_max);

/* Turns a command into the payload of an ENTRY_TAGGED. */
void tag_put(struct mailraft_buffer *command, struct tag tag);

/* Appends an answer to the payload of an ENTRY_ANSWERS. */
void tagged_answer_put(struct mailraft_buffer *answers, const struct tagged_answer *answer);

/* Turns the effects of a trial into the payload of an ENTRY_TRIAL. */
void tagged_answers_append(struct mailraft_buffer *effects, const struct mailraft_buffer *answers);

/* Returns the command that an entry of any kind has for the state machine. NULL: it has none, and *size is 0. */
const uint8_t *entry_command(const struct entry *entry, size_t *size);

/* Returns whether an entry is a part of a trial. The state machine never gets such an entry. */
bool entry_is_part(const struct entry *entry);

/* Joins the parts of effects. Call it for one entry after the other, with the same buffer. An ENTRY_EFFECTS is appended
 * to it. Returns true if the entry completes the effects, which are then its command: the caller must empty the buffer
 * after use. Any other entry empties the buffer. */
bool effects_join(struct mailraft_buffer *effects, const struct entry *entry);

/* Returns the tag of an ENTRY_TAGGED. */
struct tag tag_of(const struct entry *entry);

/* Reads the next answer of an ENTRY_TRIAL or ENTRY_ANSWERS. *at is 0 at first. Returns false after the last one. */
bool tagged_answer_next(const struct entry *entry, size_t *at, struct tagged_answer *answer);

#endif
