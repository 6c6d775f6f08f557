/* swarm_draw.h - draws from the seed what a run of swarm.h is made of: nodes, timeouts, network, disks and clients. */
#ifndef SIM_SWARM_DRAW_H
#define SIM_SWARM_DRAW_H

#include "sim/faults/ambush.h"
#include "sim/clients/broadcast.h"
#include "sim/clients/cachers.h"
#include "sim/clients/flooder.h"
#include "sim/faults/faults.h"
#include "sim/clients/quitter.h"
#include "sim/clients/restorer.h"
#include "sim/clients/rovers.h"
#include "sim/faults/squeeze.h"
#include "sim/swarm.h"
#include "sim/clients/tenants.h"
#include "sim/clients/users.h"
#include "sim/clients/workers.h"
#include "sim/world.h"

#define LENGTH(array) ((int64_t)(sizeof(array) / sizeof *(array)))

#define SWARM_PREFERENCE_TIMEOUTS 3 /* in a run with priorities, preference_wait_us is this many timeouts */

/* The traits of a run. swarm_draw.c draws each by itself, so that all of them meet. Only `locked`, `evictions`,
 * `priorities` and `library` exclude others. */
struct traits {
    bool serves;       /* the state machine is the key-value service; otherwise a counter */
    bool leases;       /* each life of a node allows a lease */
    bool priorities;   /* the nodes have some */
    bool changes;      /* there are spare machines and operators */
    bool packed;       /* frames stay packed */
    bool history;      /* nodes keep one */
    bool scrub;        /* they read their files again and again */
    bool small_cache;  /* they keep only a few entries in memory */
    bool old_programs; /* they begin with the lowest feature level */
    bool library;      /* the nodes run inside programs (clients/embedder.c), only with a counter */
    bool proxies;      /* they hide power cuts while the faults last */
    bool recovery;     /* the run ends with one (survivor.h) */
    bool zones;        /* about three voters that count as far, so that followers commit by themselves */

    /* These count only with the service. */
    bool scripts, rovers, workers, broadcast, cachers, restorer; /* kinds of clients */
    bool large;                                                  /* rovers have a large collection */
    bool little_memory, little_work;                             /* limits of the stores */
    bool tenants;                                                /* clients log in, and their users change */
    bool evictions;                                              /* a client floods the store, and policies are set */
    bool shipped;       /* as from `mailraft init` and the chart: refuse_without_leader, and a history */
    bool disconnects;   /* the nodes have disconnect_without_leader */
    bool redelivers;    /* the nodes have redeliver_pops, and the cables of workers may be slow */
    bool script_errors; /* each life of a node has its own value of script_errors */
    bool quitter;       /* a client times out, closes its connection, and continues elsewhere */
    bool locked;        /* the default user is locked, so tenants are the only clients */
};

struct swarm {
    struct event next_proposal; /* fires earlier than proposal_due_us, to look for a second leader */
    int64_t proposal_due_us;
    struct sim *sim;
    const struct plan *plan;
    struct swarm_result *result;
    struct traits has;
    struct faults *faults;
    struct squeeze squeeze;      /* used only with little memory */
    struct flooder flooder;      /* used only with evictions */
    struct ambush *ambush;       /* NULL: there are no users */
    struct users *users;         /* NULL: the state machine is a counter, and the test proposes directly */
    struct workers *workers;     /* NULL: no client uses lists */
    struct broadcast *broadcast; /* NULL: no client publishes or subscribes */
    struct rovers *rovers;       /* NULL: no client uses the other types */
    struct restorer *restorer;   /* NULL: no client uses DUMP and RESTORE */
    struct cachers *cachers;     /* NULL: no client caches */
    struct tenants *tenants;     /* NULL: no client logs in */
    struct quitter *quitter;     /* NULL: the run lacks that trait */
    int count;                   /* of machines */
    int founders;                /* the first machines; the others wait to be added */
    int64_t timeout_us;          /* longest election timeout; durations are multiples of it */
    uint64_t changes;            /* sim->changes after the last step */
    bool is_mended;              /* the faults have ended */
    int64_t delay_mended_us;
    int64_t propose_every_us;
    int64_t sync_max_us[MEMBERS_MAX];
    bool left_out[MEMBERS_MAX]; /* a minority that stays away after the faults, and all that are no members */
};

/* Adds the nodes and clients, and begins the faults. The caller has set sim and plan. */
void swarm_draw(struct swarm *swarm);

int64_t swarm_draw_times(struct swarm *swarm, double min, double max); /* a duration in timeouts */
void swarm_draw_disks(struct swarm *swarm, int64_t max_us);            /* how long their syncs take */
void swarm_propose(struct swarm *swarm, raft_id id, int64_t count);    /* requests to the counter, at this node */

#endif
