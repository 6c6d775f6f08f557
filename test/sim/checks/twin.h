/* twin.h - a second, plain store, which says what each request of the rovers (rovers.h) must answer.
 *
 * The twin notes each request that a state machine answers, with its *place* in the log. After the run, it executes the
 * requests one by one in that order, and compares the answers. It shares the operations with the real store. But it has
 * no Lua, no trials, no snapshots and no memory limit, and only entries move its time.
 *
 * Places:   a logged request has the place of its entry. So do the commands of a trial that holds, in their order. A
 *           query, or a trial without effects, comes behind the last entry that its node has applied.
 * Time:     a query must also get the same answer if keys expire by its own time, because expiry is exact.
 * Levels:   a request runs under the feature level that gave its answer. For a trial, that is the level of the last
 *           entry that it has seen. So later answers show it if its effects come out otherwise under a higher level.
 * Refusals: if the real store refuses a command for lack of room or of a feature level, the twin leaves it out. So
 *           later answers show it if a part of the command took effect. A lack of room must
 *           refuse a whole transaction. A script that catches the error must change nothing, unless its first change
 *           comes after the error, and deletes something or takes a job.
 * Scripts:  the twin follows the setting script-errors. With "keep", a script that raises an error keeps its writes,
 *           unless a limit was the cause.
 * Work:     the twin also leaves out a request that is refused as too much work. It counts the work of all other
 *           requests, which must stay within the limit. So a transaction must not go on behind a write that is refused.
 * Memory:   no entry of any client may grow the data beyond the limit and its reserve. A single command that Redis
 *           refuses at its limit has no reserve. Entries for blocked clients, subscribers and users are exempt.
 * Evicted:  the twin removes the keys that the real store reports as evicted, at the end of their entry. So no such key
 *           may go earlier, or come back. In such runs, evictions.h checks the memory.
 * Errors:   a function that finds a violation calls sim_fail(). */
#ifndef SIM_TWIN_H
#define SIM_TWIN_H

#include "base/cargo/message.h"
#include "store/store.h"

#define TWIN_PREFIX    "twin:" /* the twin follows the requests with such keys, which must be in database 0 */
#define TWIN_WORDS_MAX 64      /* of a command, or of a call of the script */

/* The only script that the twin understands. ARGV[1] is a mode. Commands follow, each behind the number of its words.
 * The script runs them, and returns their answers. Mode "absent" returns 0 instead if KEYS[1] exists. Mode "fail"
 * raises an error after the commands, or another one as soon as a limit rejects a command. */
#define TWIN_SCRIPT                                                                                                    \
    "if ARGV[1] == 'absent' and redis.call('EXISTS', KEYS[1]) == 1 then return 0 end "                                 \
    "local all, i = {}, 2 "                                                                                            \
    "while ARGV[i] do local r = redis.pcall(unpack(ARGV, i + 1, i + ARGV[i])) "                                        \
    "local e = ARGV[1] == 'fail' and type(r) == 'table' and r.err or '' "                                              \
    "if e:find('^OOM') or e:find('^MISCONF') or e:find('too many keys') then error({err = 'UNDONE by a limit'}) end "  \
    "all[#all + 1] = r i = i + ARGV[i] + 1 end "                                                                       \
    "return ARGV[1] == 'fail' and error({err = 'UNDONE on purpose'}) or all"

struct twin;

struct twin *twin_new(void);
void twin_free(struct twin *twin); /* NULL is fine */

/* ---- What the state machines do. The twin copies what it needs ---- */

raft_index twin_index(const struct twin *twin); /* the last entry that any node has applied */

/* Notes an entry that no node has applied before. The entry must have a reply. */
void twin_note_entry(struct twin *twin, const struct mailraft_entry *entry, size_t memory_bytes);
/* seen: the last entry that the node has applied or assumed, and the time of the query or trial. */
void twin_note_query(struct twin *twin, struct moment seen, struct text query, const struct mailraft_buffer *answer);
void twin_note_tried(struct twin *twin, struct moment seen, int64_t wall_offset_us, struct text command,
                     const struct mailraft_buffer *answer);
/* Notes a command that the leader may refuse, because its answer can be too large for the log. */
void twin_note_unloggable(struct twin *twin, struct text command);
/* Notes a command that a trial has refused. Its answer is valid without a place, if it says "too much work". */
void twin_note_refused(struct twin *twin, struct text command, const struct mailraft_buffer *answer);
/* Notes that a trial has ended without effects. assumed_us: the time of the entry that it has assumed; 0: none. */
void twin_note_no_effects(struct twin *twin, struct moment seen, int64_t assumed_us);
void twin_note_effects(struct twin *twin, struct moment seen); /* the trial has ended with effects */

/* ---- What clients get ---- */

/* Adds an operation to the hash that stands for a request. The hash of no operations is 0. */
uint64_t twin_hash(uint64_t hash, enum store_op op, const struct text *arguments, size_t count);

/* Returns whether a request had this answer at a place that is not before an entry. A script may be answered
 * before any node has applied its entry. Then twin_replay() checks that this entry was committed by now. */
bool twin_has_answer(struct twin *twin, uint64_t hash, raft_index since, struct text answer);

/* Executes all requests, and compares their answers. Call it once, outside of all lives. */
void twin_replay(struct twin *twin);

#endif
