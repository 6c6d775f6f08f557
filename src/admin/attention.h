/* attention.h - says what needs attention in a cluster. The status page and `mailraft status` both show this.
 *
 * Input:     a survey (survey.h). Its figures come from other members and other versions, so any field may be missing,
 *            or have another type.
 * Threads:   the functions work on the caller's data only. */
#ifndef ADMIN_ATTENTION_H
#define ADMIN_ATTENTION_H

#include <stdint.h>

struct json_object;

/* Adds these fields to a survey:
 *   leader     the id of the member that leads; missing if none does
 *   summary    "tone" (good, warn or bad), a "headline", and the "lines" below it
 *   stable     whether a rolling restart may continue. It may if all is well, or if the only troubles are *strains*: a
 *              dataset near its limit, a full budget, or a slow script
 *   failure_tolerance  how many more voters may fail; null without a leader
 * Each member gets:
 *   role       leader, deposed (it claimed to lead an earlier term), follower, candidate, learner or silent
 *   lag_us     how old its copy is (raft/report/lag.h), by the leader or else by its own account; may be missing
 *   view       how the leader sees it, or the node that made the survey if there is no leader; may be missing
 * If the survey has the flag "only_voters", strains and the troubles of learners are listed, but do not change the
 * tone. The same holds for the troubles of the member whose id is in the field "spared". If it has the flag
 * "unsettled", the summary says that the cause of an outage is not known yet. */
void attention_add(struct json_object *survey);

/* Returns whether a member with this state of RAFT MEMBERS is lost for the majority. */
bool attention_is_lost(const char *state);

/* Returns whether only ACL keeps clients out of a member, while anybody may use its peer port. */
bool attention_acl_can_be_bypassed(const struct json_object *setup);

/* Returns the surplus (space.h) below which a disk needs attention. */
double attention_least_surplus(double data_bytes);

#define SIZE_TEXT_MAX 24

/* Writes a number of bytes for people, such as "1.5 GiB", and returns the text. */
const char *size_text(uint64_t bytes, char text[SIZE_TEXT_MAX]);

#endif
