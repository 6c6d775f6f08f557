#include "tool/top/client_sample.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "resp/number.h"
#include "tool/report_rows.h"

#define OWN_CALLS 5   /* of the connection that asks, in each period */
#define ROWS_MAX  100 /* of each ranking; more than a terminal shows */

struct counts {
    int64_t id, calls, bytes;
};

struct comparison {
    const struct client_sample *before;
    double seconds;
    raft_id node;
    struct json_object *clients, *traffic; /* lists */
    struct json_object *users;             /* by their names */
};

/* name: with the space before it, and the sign behind it. No value has a space. */
static struct text field_in(struct text line, const char *name)
{
    const uint8_t *at = memmem(line.bytes, line.size, name, strlen(name));
    struct text rest = text_behind(line, at != NULL ? (size_t)(at - line.bytes) + strlen(name) : line.size);
    return text_take_until(&rest, ' ');
}

static int64_t number_in(struct text line, const char *name)
{
    int64_t number;
    return number_read(field_in(line, name), &number) ? number : 0;
}

static int compare_ids(const void *one, const void *other)
{
    int64_t left = ((const struct counts *)one)->id, right = ((const struct counts *)other)->id;
    return (left > right) - (left < right);
}

static void rank(const struct comparison *comparison, struct json_object *list, struct text line, const char *field,
                 int64_t count)
{
    if (count <= 0)
        return;
    struct json_object *row = add_item(list);
    add_number(row, "node", (uint64_t)comparison->node);
    rows_add_escaped(row, "name", field_in(line, " name="));
    rows_add_escaped(row, "address", field_in(line, " addr="));
    rows_add_escaped(row, "user", field_in(line, " user="));
    add_decimal(row, field, (double)count / comparison->seconds);
    if (json_object_array_length(list) == 2 * ROWS_MAX)
        rows_keep_highest(list, ROWS_MAX);
}

static void add_to_user(const struct comparison *comparison, struct text line, struct counts added)
{
    char name[ROWS_ESCAPED_MAX];
    struct json_object *row = field_at(comparison->users, rows_escape(field_in(line, " user="), name));
    if (row == NULL) {
        row = add_object(comparison->users, name);
        add_text(row, "user", name);
    }
    add_number(row, "connections", (uint64_t)number_at(row, "connections") + 1);
    rows_raise(row, "per_second", (double)added.calls / comparison->seconds);
    rows_raise(row, "bytes_per_second", (double)added.bytes / comparison->seconds);
}

/* Leaves out the tool's own connections: the one that asks, and the monitor of this period. */
static void compare(const struct comparison *comparison, struct text line, struct counts now)
{
    const struct mailraft_buffer *old = &comparison->before->counts;
    const struct counts *before =
        old->size > 0 ? bsearch(&now, old->bytes, old->size / sizeof now, sizeof now, compare_ids) : NULL;
    struct text command = field_in(line, " cmd=");
    now.calls -= before != NULL ? before->calls : 0;
    now.bytes -= before != NULL ? before->bytes : 0;
    if ((text_equals_string(command, "client|list") && now.calls <= OWN_CALLS) ||
        (before == NULL && text_equals_string(command, "monitor")))
        return;
    rank(comparison, comparison->clients, line, "per_second", now.calls);
    rank(comparison, comparison->traffic, line, "bytes_per_second", now.bytes);
    add_to_user(comparison, line, now);
}

/* Takes a line of a bulk that has *left more bytes. The line is valid until the next call for the remote. */
static struct text take_line(struct remote *remote, int64_t *left)
{
    for (size_t least = 1;;) {
        struct text bytes = remote_peek(remote, least);
        size_t size = MIN(bytes.size, (size_t)*left);
        const uint8_t *end = size > 0 ? memchr(bytes.bytes, '\n', size) : NULL;
        least = size + 1;
        if (end == NULL && size < (size_t)*left && !remote->failed)
            continue;
        size_t used = end != NULL ? (size_t)(end + 1 - bytes.bytes) : size;
        remote_pass(remote, used);
        *left -= (int64_t)used;
        return (struct text){bytes.bytes, used - (end != NULL)};
    }
}

void client_sample_take(struct client_sample *sample, struct remote *remote, raft_id node, struct json_object *rates)
{
    int64_t left = remote_take_head(remote).number + 2; /* the end of the bulk is read as a line without an ID */
    struct client_sample next = {.at_us = clock_now_us()};
    struct comparison comparison = {sample,
                                    (double)(next.at_us - sample->at_us) / 1e6,
                                    node,
                                    add_list(rates, "clients"),
                                    add_list(rates, "traffic"),
                                    json_made(json_object_new_object())};
    while (left > 0 && !remote->failed) {
        struct text line = take_line(remote, &left);
        if (!text_begins(line, "id="))
            continue;
        struct counts counts = {number_in(line, "id="), number_in(line, " tot-cmds="),
                                number_in(line, " tot-net-in=") + number_in(line, " tot-net-out=")};
        mailraft_buffer_put(&next.counts, &counts, sizeof counts);
        if (sample->at_us != 0)
            compare(&comparison, line, counts);
    }
    if (next.counts.size > 0)
        qsort(next.counts.bytes, next.counts.size / sizeof(struct counts), sizeof(struct counts), compare_ids);
    struct json_object *users = add_list(rates, "users");
    json_object_object_foreach(comparison.users, name, row)
    {
        (void)name;
        append_value(users, json_object_get(row));
    }
    json_object_put(comparison.users);
    client_sample_fini(sample);
    *sample = next;
}

void client_sample_fini(struct client_sample *sample)
{
    buffer_fini(&sample->counts);
    *sample = (struct client_sample){};
}
