/* pages.h - the pages that the admin port serves: health checks, the status as JSON, and metrics.
 *
 * Each function appends the body of its page, and returns the HTTP status: 200 or 503.
 * conf/manual/monitoring.md explains them.
 * Threads:   the admin's thread. */
#ifndef ADMIN_PAGES_H
#define ADMIN_PAGES_H

#include "admin/client_stats.h"
#include "base/board.h"
#include "base/buffer.h"

/* The input for all pages. The pointers are borrowed. */
struct facts {
    raft_id id;
    const char *cluster_name, *data_dir;
    size_t clients_max;                          /* 0: this node serves no clients */
    const _Atomic int64_t *certificate_expiry_s; /* NULL: there is no certificate */
    struct board *board;
    const struct client_stats *stats;

    /* http.c sets the rest. */
    int64_t started_us;          /* by the wall clock */
    const struct status *status; /* the newest; its role is "STARTING" until the server has published one */
    uint64_t free_bytes;         /* on the disk of data_dir; UINT64_MAX: unknown */
    bool verbose;                /* the request asks for details */
};

typedef int page_function(const struct facts *facts, struct mailraft_buffer *body);

page_function page_leader, page_replica, page_livez, page_readyz, page_healthz, page_status; /* health.c */
page_function page_metrics;                                                                  /* metrics.c */

uint64_t metrics_resident_bytes(void); /* of this process; 0: not known */

bool health_leads(const struct facts *facts);      /* this node leads, and a majority has answered lately */
bool health_has_leader(const struct facts *facts); /* health_leads(), or this node hears a leader */

#endif
