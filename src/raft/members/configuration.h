/* configuration.h - who belongs to the cluster, as a CONFIG entry of the log says it: the cluster's uuid, and each
 * member's id, vote, addresses, data id and memory. The newest CONFIG entry of a log counts, even before it is
 * committed (dissertation, section 4.1).
 *
 * Payload, with little-endian numbers:
 *
 *                 0  16   the cluster's uuid
 *                16  u32  the feature level in force
 *                20  u16 length, text: the version of mailraft that knows this level. It ends with
 *                         CONFIGURATION_EMBEDDED if the state machine is that of a user's program
 *                    u32  how many members follow, in the order of their ids; for each:
 *                    u32  id
 *                    16   data id of its folder; zeros: it has not connected yet, or its folder was taken out
 *                    u64  how much memory it has for the state machine's state; 0: no limit is known
 *                    3 x  u16 length, text: its addresses for peers, clients and admins, "host:port"; length 0: none
 *                         after the last member:
 *                    u8   for each member: enum suffrage
 *                    u32  joining_id
 *                    u32  leaving_id
 *                    u32  lease_us; 0: no leases. Left out if it and the format are both 0
 *                    u32  format; left out if it is 0
 *                    u32  1: entries may be large; otherwise left out */
#ifndef RAFT_CONFIGURATION_H
#define RAFT_CONFIGURATION_H

#include "base/buffer.h"
#include "base/cargo/entry.h"
#include "base/cargo/member.h"

#define CONFIGURATION_VERSION_MAX 32           /* bytes, with the final zero */
#define CONFIGURATION_EMBEDDED    " (library)" /* since version 0.4 */

/* The feature level says what the state machines of all members understand. So a cluster can be upgraded node by node:
 * nobody logs what an older member does not know. The state machine gives the levels their meaning. */
#define FEATURE_LOWEST 1 /* every state machine understands this one */

/* The formats of Raft's own entries, requests and files. They are apart from the feature level, because that one
 * belongs to the state machine, and may stay at 1 for ever. A format is used only when its CONFIG entry is
 * committed. */
#define FORMAT_HEALING  2 /* frames are aligned (storage/segment.h), and damage is healed (healing.h) */
#define FORMAT_MARKS    3 /* a node marks where its log ends, far from that end (storage/end_mark.h) */
#define FORMAT_SIZES    5 /* members report their memory (repair/growth.h), and may agree on large entries */
#define FORMAT_LIBRARY  6 /* the library serves from this one on, and needs no later one */
#define FORMAT_LOCKOUT  7 /* changes nothing in Raft, but makes 1.2 reject a data directory that may have level 10 */
#define FORMAT_LEVEL_11 8 /* likewise for 1.3 and level 11. Learners set no limits (repair/overflow.h) */
#define FORMAT_LEVEL_12 9 /* likewise for 1.4 and level 12 */
#define FORMAT_SERVED   FORMAT_LEVEL_11 /* mailraftd serves from this one on (level_floor.h) */
#define FORMAT_HIGHEST  FORMAT_LEVEL_12

enum suffrage {
    VOTER = 0,
    LEARNER = 1, /* gets the log, but does not count for any majority (dissertation, section 4.2.1) */
    NEWCOMER = 2 /* a learner that was added only to become a voter; it is removed if that change is taken back */
};

struct configuration {
    raft_index index; /* of the entry; 0: there is none, because the cluster is not born */
    raft_term term;   /* of the entry */
    struct cluster_uuid uuid;
    uint32_t feature_level;                  /* what all members understand; only grows */
    uint32_t format;                         /* the highest one that all members know, or 0; only grows */
    char version[CONFIGURATION_VERSION_MAX]; /* of the program that raised either, for errors of older ones */
    uint32_t lease_us;                       /* how long a promise lasts (lease.h); 0: there are no leases */
    bool has_large_entries;                  /* all voters take entries of LARGE_ENTRY_BYTES */
    struct members members;
    struct data_id data_ids[MEMBERS_MAX]; /* by position in members, like the next ones */
    uint64_t memory_bytes_max[MEMBERS_MAX];
    enum suffrage suffrages[MEMBERS_MAX]; /* at least one is VOTER */

    /* The change that an operator wants. It is in the log so that every later leader goes on with it (joining.h). */
    raft_id joining_id; /* this learner is to get a vote; 0: none */
    raft_id leaving_id; /* then this member is to be removed; 0: none */
};

bool configuration_has(const struct configuration *configuration, raft_id id);
bool configuration_has_voter(const struct configuration *configuration, raft_id id);

/* Adds a member whose id is not listed yet. There must be room for it. */
void configuration_add(struct configuration *configuration, const struct member *member, const struct data_id *data_id,
                       enum suffrage suffrage);
void configuration_remove(struct configuration *configuration, raft_id id); /* the id must be listed */

void configuration_encode(const struct configuration *configuration, struct mailraft_buffer *payload);

/* Raises PROTOCOL_ERROR if the entry holds no valid configuration. */
bool configuration_decode(const struct entry *entry, struct configuration *configuration, struct mailraft_error *err);

struct node_settings;

/* Raises DAMAGED_ERROR unless a program can apply the entries behind this one. Of the settings, only is_embedded,
 * feature_highest and format_level count. subject: begins the message, such as "the log". */
bool configuration_check_machine(const struct configuration *configuration, const struct node_settings *settings,
                                 const char *subject, struct mailraft_error *err);

/* Returns the least memory that a member has for the state, even if that member is down. UINT64_MAX: none is known. */
uint64_t configuration_memory(const struct configuration *configuration, bool counts_learners);

/* Returns the format that a CONFIG entry puts in force. The entry must be valid. */
uint32_t configuration_format(const struct entry *entry);

/* The feature level that a CONFIG entry puts in force; 0: the entry is too short. */
uint32_t configuration_level(const struct entry *entry);

#endif
