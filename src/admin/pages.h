/* pages.h - the pages that the admin port serves: health checks, the status as JSON, metrics, and the status page.
 *
 * Each function appends the body of its page, and returns the HTTP status: 200 or 503.
 * conf/manual/monitoring.md explains them.
 * Threads:   the admin's thread. The server's thread also calls health_failures(), with facts of its own. */
#ifndef ADMIN_PAGES_H
#define ADMIN_PAGES_H

#include "admin/client_stats.h"
#include "admin/setup.h"
#include "base/board.h"
#include "base/buffer.h"

struct json_object;
struct space;
struct survey;

/* The input for all pages. The pointers are borrowed. */
struct facts {
    raft_id id;
    const char *cluster_name;
    size_t clients_max;                            /* 0: this node serves no clients */
    const _Atomic int64_t *certificate_expiry_s;   /* NULL: there is no certificate */
    const _Atomic int64_t *certificate_lifetime_s; /* likewise */
    struct board *board;
    const struct client_stats *stats;
    const struct space *space;
    struct setup setup;

    /* http.c sets the rest. */
    int64_t started_us; /* by the wall clock */
    struct survey *survey;
    const struct status *status; /* the newest; its role is "STARTING" until the server has published one */
    uint64_t free_bytes;         /* on the disk of data_dir; UINT64_MAX: unknown */
    bool verbose;                /* the request asks for details */
    raft_term term;              /* the request asks about this term; 0: it names none */
};

typedef int page_function(const struct facts *facts, struct mailraft_buffer *body);

page_function page_leader, page_replica, page_livez, page_readyz, page_healthz, page_status; /* health.c */
page_function page_metrics;                                                                  /* metrics.c */
page_function page_home;                                                                     /* status_page.c */
page_function page_cluster;                                                                  /* survey.c */

bool health_leads(const struct facts *facts);      /* this node leads, and a majority has answered lately */
bool health_has_leader(const struct facts *facts); /* health_leads(), or this node hears a leader */

/* Returns a new JSON object with the name and the text of each check of /healthz that fails. */
struct json_object *health_failures(const struct facts *facts);

#endif
