/* setup.h - how a node is set up: the facts that `mailraft doctor` judges. They do not change while the node runs. */
#ifndef ADMIN_SETUP_H
#define ADMIN_SETUP_H

#include <stdint.h>

/* How a port keeps strangers out. */
struct guard {
    bool is_reachable; /* from other machines */
    bool requires_tls, requires_certificate;
};

struct setup {
    uint64_t machine; /* is the same for all nodes on one running kernel, also in containers; 0: not known */
    int64_t election_min_us, election_max_us, heartbeat_us;
    uint64_t least_segment_bytes; /* on a full disk */
    int64_t history_us;
    uint64_t history_bytes_max;                 /* as the user has set it; UINT64_MAX: not set */
    uint64_t memory_bytes_max, available_bytes; /* for the data, and for the whole process ... */
    bool memory_fits;                           /* ... and whether the second is enough for the first */
    uint32_t feature_allowed, feature_highest;
    struct guard peers, clients;
    bool unlocks_default_user;
    const _Atomic bool *dump_has_failed; /* NULL: this is no lone node */

    /* For mailraft init --grow, as in struct config. written is NULL if the config lists further members. */
    const char *written, *lone_names;

    /* The settings that must be the same on all members, as a JSON object. The second text holds while the cluster has
     * large entries. */
    char settings[2][6000];
};

#endif
