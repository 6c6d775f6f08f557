/* key_sample.h - estimates how often each key is used, from a short sample of a node's MONITOR.
 *
 * Cost:      a sample ends after a fixed number of bytes, so a busy node is monitored for only milliseconds. The bytes
 *            are parsed after the connection is closed, so a slow tool cannot prolong the sample.
 * Threads:   the functions work on the caller's data only. */
#ifndef TOOL_TOP_KEY_SAMPLE_H
#define TOOL_TOP_KEY_SAMPLE_H

#include "client/remote.h"
#include "redis/commands/key_specs.h"
#include "tool/tool.h"

struct key_sample {               /* all zeros at first */
    struct mailraft_buffer bytes; /* MONITOR's lines; the last one may be incomplete */
    int64_t took_us;
    bool is_cut; /* the sample was full before its time was over */
};

/* Samples until end_us at the latest, or until *is_ending is set. Raises the errors of client/remote.h. */
bool key_sample_take(struct key_sample *sample, const struct client_settings *settings, int64_t end_us,
                     const _Atomic bool *is_ending, struct mailraft_error *err);

/* Adds {database, key, per_second} to `list` for each use of a key, and frees the sample. commands_per_second: the
 * node's rate, to which a cut sample is scaled; 0: unknown. */
void key_sample_count(struct key_sample *sample, double commands_per_second, struct json_object *list);

#endif
