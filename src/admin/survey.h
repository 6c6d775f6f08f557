/* survey.h - what the status page and RAFT SURVEY know about all members: their figures, their roles over time, and
 * what needs attention (attention.h).
 *
 * The browser talks to one node only. Each request for /cluster makes that node's server ask the other members for
 * their reports (base/board.h) during the next seconds. The request is answered at once, from the reports so far.
 *
 * Format:    a member's figures are a JSON object, so that other versions can add fields.
 * Threads:   a struct survey belongs to the admin's thread. The server's thread writes this node's figures. Any thread
 *            may call survey_put(). */
#ifndef ADMIN_SURVEY_H
#define ADMIN_SURVEY_H

#include "admin/pages.h"
#include "admin/verdict.h"

struct survey *survey_new(void);
void survey_free(struct survey *survey);

/* Lets the node answer other members with its figures. Call it before the node runs. The facts are borrowed, and must
 * not change while it runs. */
void survey_offer(const struct facts *facts);

/* Appends a survey as JSON, from reports that the caller has gathered. id, status: those of this node. */
void survey_put(struct mailraft_buffer *text, raft_id id, const char *cluster_name, const struct status *status,
                const struct members *addresses, const struct inquiry *reports);

#endif
