/* sending.c - sends the output of connections, and bounds it. See Output, Reads, Stalls and Messages in clients.h. */
#include <inttypes.h>
#include <sys/param.h>

#include "base/clock.h"
#include "net/connection_state.h"

#define SEND_EARLY_BYTES   (256 * 1024) /* as much output as this does not wait for the end of the round, ... */
#define SEND_CROWDED_BYTES (4 * 1024)   /* ... or as this, while too much waits in all */
#define FULL_BYTES_MIN     (256 * 1024) /* no connection is full with less output than this, ... */
#define FULL_BYTES_SHORT   (16 * 1024)  /* ... or than this, while memory is tight */

/* While far too much output waits, a client counts as idle if it has read nothing for this long, ... */
#define IDLE_US        200000
#define READER_IDLE_US 2000000 /* ... or this long, if memory is tight and it has read READER_BYTES of its backlog */
#define READER_BYTES   (512 * 1024) /* more than the kernel takes for a client that never reads */
#define CHECK_US       10000        /* between two looks at such clients, while memory is tight */

/* See Memory in clients.h. */
#define RETRY_US    1000000
#define WITHHOLD_US (2 * IDLE_US) /* so clients that do not read are closed meanwhile */

/* ---- Limits ---- */

/* Lowers a limit on all output, so that the headroom stays above a watermark. */
static size_t fit(const struct connections *set, size_t usual, enum watermark mark)
{
    const struct headroom *headroom = set->settings.headroom;
    if (headroom == NULL)
        return usual;
    int64_t room = (int64_t)set->output_bytes + headroom_above(headroom, mark);
    return MIN(usual, (size_t)MAX(room, headroom->margin_bytes / 4));
}

static size_t total_bytes_max(const struct connections *set)
{
    return fit(set, set->settings.output_total_max, WATERMARK_OUTPUT);
}

/* Messages beyond the usual limit take no room from reads. */
static size_t reads_bytes_max(const struct connections *set)
{
    size_t total = MAX(set->settings.output_total_max, set->message_bytes);
    return fit(set, total + set->settings.output_excess_max / 2, WATERMARK_OUTPUT);
}

static size_t idle_bytes_max(const struct connections *set)
{
    return fit(set, set->settings.output_total_max + set->settings.output_excess_max, WATERMARK_GROWTH);
}

static size_t messages_bytes_max(const struct connections *set)
{
    size_t most = set->settings.output_total_max + set->settings.message_excess_max;
    return MAX(total_bytes_max(set), fit(set, most, WATERMARK_TIGHT));
}

static bool is_tight(const struct connections *set)
{
    return headroom_is_below(set->settings.headroom, WATERMARK_TIGHT);
}

static bool lacks_memory(const struct connections *set)
{
    return set->output_bytes > fit(set, SIZE_MAX, WATERMARK_OUTPUT);
}

/* ---- Counting ---- */

/* Puts the connection into the put_off list, or takes it out if bytes is 0. Small answers go first. Otherwise an
 * ordinary client would wait behind all those that have caused the shortage. */
static void set_put_off(struct connection *connection, size_t bytes)
{
    struct connection_list *list = &connection->set->put_off;
    if (connection->put_off_bytes > 0)
        TAILQ_REMOVE(list, connection, in_put_off);
    connection->put_off_bytes = bytes;
    if (bytes == 0)
        return;
    if (TAILQ_EMPTY(list))
        connection->set->retried_us = connection->set->now_us;
    struct connection *before = TAILQ_LAST(list, connection_list);
    while (before != NULL && before->put_off_bytes > bytes)
        before = TAILQ_PREV(before, connection_list, in_put_off);
    if (before != NULL)
        TAILQ_INSERT_AFTER(list, before, connection, in_put_off);
    else
        TAILQ_INSERT_HEAD(list, connection, in_put_off);
}

/* Takes bytes out of the sums, because they have left the output. */
static void uncount_output(struct connection *connection, size_t bytes)
{
    size_t messages = bytes < connection->message_bytes ? bytes : connection->message_bytes;
    connection->set->output_bytes -= bytes;
    connection->set->message_bytes -= messages;
    connection->message_bytes -= messages;
}

void sending_drop(struct connection *connection)
{
    set_put_off(connection, 0);
    connection_note_peak(connection, connection->set->totals.outputs, connection->output.bytes);
    uncount_output(connection, connection->output.bytes);
    output_clear(&connection->output);
}

/* ---- Sending ---- */

static void wait_for_reader(struct connection *connection)
{
    connection->blocked = true;
    connection_begin_waiting(connection, &connection->set->blocked);
}

/* Returns how much waiting output makes a connection full: see Output in clients.h. */
static size_t full_bytes(const struct connections *set)
{
    /* Messages beyond the usual limit take no room from replies. */
    size_t excess = MIN(set->message_bytes, set->settings.message_excess_max);
    size_t full = set->settings.output_bytes_max / 2,
           total = fit(set, set->settings.output_total_max + excess, WATERMARK_RECLAIM);
    size_t left = set->output_bytes < total && TAILQ_EMPTY(&set->put_off) ? total - set->output_bytes : 0;
    if (left < full)
        full = left;
    return MAX(full, is_tight(set) ? FULL_BYTES_SHORT : FULL_BYTES_MIN);
}

/* Decides whether the connection is full. It stops being full at half the limit, so that it does not change with every
 * read of the client. */
static void update_full(struct connection *connection)
{
    bool was_full = connection->full;
    if (connection->output.bytes >= full_bytes(connection->set))
        connection->full = true;
    else if (connection->output.bytes <= full_bytes(connection->set) / 2)
        connection->full = false;
    if (!was_full || connection->full || connection->broken)
        return;
    connection->drained = true;
    connection_mark_resumed(connection);
}

void sending_send(struct connection *connection)
{
    size_t before = connection->output.bytes;
    struct mailraft_error err;
    connection->set->totals.writes += before > 0;
    bool good = output_send(&connection->output, connection->socket, connection->tls, &err);
    uncount_output(connection, before - connection->output.bytes);
    if (connection->written_bytes < connection->write_end)
        connection->write_us = connection->set->now_us;
    connection->written_bytes += before - connection->output.bytes;
    connection->has_reads &= connection->output.bytes > 0;
    connection->sent_bytes =
        connection->output.bytes > 0 ? connection->sent_bytes + before - connection->output.bytes : 0;
    if (!good)
        connection_lose(connection, err.message);
    else if (connection->output.bytes > 0 && connection->is_stranger && connection_has_to_prove(connection))
        connection_throw_out_stranger(connection);
    else if (connection->output.bytes > 0)
        wait_for_reader(connection);
    update_full(connection);
}

static bool takes_output(const struct connection *connection)
{
    return !connection->broken && !connection->closing;
}

bool connection_send(struct connection *connection, struct mailraft_buffer *bytes)
{
    connection->given_bytes += bytes->size;
    if (!takes_output(connection) || bytes->size == 0)
        return true;
    connection->set->output_bytes += bytes->size;
    output_move(&connection->output, bytes);
    connection_mark_changed(connection);
    bool is_crowded = connection->set->output_bytes > total_bytes_max(connection->set);
    if (connection->output.bytes >= (is_crowded ? SEND_CROWDED_BYTES : SEND_EARLY_BYTES) && !connection->blocked)
        sending_send(connection);
    update_full(connection);
    return !connection->full;
}

void connection_note_write(struct connection *connection)
{
    connection->write_end = connection->given_bytes;
    connection->write_us = connection->set->now_us;
}

bool connection_admit(struct connection *connection, size_t size)
{
    if (!takes_output(connection))
        return true;
    bool has_room =
        size != CONNECTION_NEVER_ADMITTED && connection->set->output_bytes <= reads_bytes_max(connection->set);
    connection->has_reads |= has_room;
    set_put_off(connection, has_room ? 0 : size);
    return has_room;
}

/* Throws out the client that is furthest behind its messages, because too many wait in all. */
static void throw_out_slowest(struct connections *set)
{
    struct connection *connection, *slowest = NULL;
    TAILQ_FOREACH (connection, &set->blocked, in_waiting)
        if (connection->message_bytes > (slowest != NULL ? slowest->message_bytes : 0))
            slowest = connection;
    if (slowest == NULL)
        return; /* nobody is slow; the end of the round sends everything */
    struct mailraft_error err;
    error_raise(&err, &NETWORK_ERROR,
                "more than %zu bytes of messages wait for all clients, and the most for this one: %zu",
                messages_bytes_max(set), slowest->message_bytes);
    set->totals.output_excesses++;
    connection_throw_out(slowest, &err);
}

/* Checks what waits before more is put behind it. So a single message may have any size. */
bool connection_push(struct connection *connection, struct mailraft_buffer *message)
{
    struct connections *set = connection->set;
    if (connection->message_bytes > set->settings.output_bytes_max) {
        if (connection->output.bytes > connection->message_bytes)
            return false; /* answers wait, too */
        struct mailraft_error err;
        error_raise(&err, &NETWORK_ERROR, "more than %zu bytes of messages wait for it",
                    set->settings.output_bytes_max);
        set->totals.output_excesses++;
        connection_throw_out(connection, &err);
    } else if (set->message_bytes > messages_bytes_max(set)) {
        throw_out_slowest(set);
    }
    if (takes_output(connection)) {
        connection->gets_messages = true;
        connection->message_bytes += message->size;
        set->message_bytes += message->size;
        connection_send(connection, message);
    }
    return true;
}

struct connection_load connection_load(const struct connection *connection)
{
    size_t full = full_bytes(connection->set), waiting = connection->output.bytes;
    return (struct connection_load){.room = waiting < full ? full - waiting : 0,
                                    .input_bytes = connection->input_room,
                                    .output_bytes = waiting,
                                    .received_bytes = connection->received_bytes,
                                    .given_bytes = connection->given_bytes,
                                    .total_bytes = connection->set->input_bytes + connection->set->output_bytes,
                                    .lacks_memory = lacks_memory(connection->set),
                                    .totals = &connection->set->totals};
}

/* ---- Clients that do not read ---- */

/* Returns whether a client may leave its messages unread for any time. A slow subscriber looks stalled, because its
 * kernel asks for more only after it has read many messages. */
static bool may_stall(const struct connection *connection)
{
    const struct connections *set = connection->set;
    return set->settings.spares_subscribers && connection->gets_messages && !connection->closing &&
           connection->output.bytes < connection->message_bytes + FULL_BYTES_MIN && !is_tight(set) &&
           set->output_bytes < total_bytes_max(set) / 2;
}

static void check_blocked(struct connections *set)
{
    int64_t since_us = set->now_us - set->settings.client_stall_us;
    struct connection *connection;
    while ((connection = TAILQ_FIRST(&set->blocked)) != NULL && connection->waiting_us <= since_us)
        if (connection_has_read_after(connection, connection->waiting_us) ||
            connection->heard_us > connection->waiting_us || may_stall(connection)) {
            connection_wait_anew(connection, &set->blocked);
        } else {
            struct mailraft_error err;
            error_raise(&err, &NETWORK_ERROR, "it has read nothing for %" PRId64 " ms, though %zu bytes wait for it",
                        set->settings.client_stall_us / 1000, connection->output.bytes);
            set->totals.output_excesses++;
            connection_throw_out(connection, &err);
        }
}

/* Returns the time since which a client must have read nothing to count as idle. A small node reaches its limits with
 * few answers, so it waits longer for a client that may only be collecting its garbage. */
static int64_t idle_since_us(const struct connection *connection)
{
    const struct connections *set = connection->set;
    if (headroom_is_below(set->settings.headroom, WATERMARK_LAST))
        return CLOCK_NEVER; /* later than any read, so all count as idle */
    bool is_reader = connection->sent_bytes > (size_t)connection->unread_bytes + READER_BYTES;
    return set->now_us - (is_reader && is_tight(set) ? READER_IDLE_US : IDLE_US);
}

/* Returns how much waits for idle clients. */
static size_t count_idle_bytes(struct connections *set)
{
    size_t bytes = 0;
    struct connection *connection;
    TAILQ_FOREACH (connection, &set->blocked, in_waiting)
        if (!connection_has_read_after(connection, idle_since_us(connection)))
            bytes += connection->output.bytes;
    return bytes;
}

/* Returns the idle client with most output, or NULL. only_reads: among those that have got large answers to reads. */
static struct connection *find_fullest(const struct connections *set, bool only_reads)
{
    struct connection *connection, *fullest = NULL;
    TAILQ_FOREACH (connection, &set->blocked, in_waiting)
        if (connection->read_us <= idle_since_us(connection) && (connection->has_reads || !only_reads) &&
            (fullest == NULL || connection->output.bytes > fullest->output.bytes))
            fullest = connection;
    return fullest;
}

/* Closes idle clients while too much waits for them. The output of clients that read does not count. Otherwise one
 * client's large read would cost others their answers. */
static void close_idle(struct connections *set, size_t bytes_max, bool only_reads)
{
    size_t idle_bytes = count_idle_bytes(set);
    struct connection *connection;
    while (idle_bytes > bytes_max && (connection = find_fullest(set, only_reads)) != NULL) {
        struct mailraft_error err;
        error_raise(&err, &NETWORK_ERROR,
                    "more than %zu bytes of replies wait for clients that do not read, and the most for this one: %zu",
                    bytes_max, connection->output.bytes);
        idle_bytes -= connection->output.bytes;
        connection_throw_out(connection, &err);
    }
}

/* Lets as many sessions ask for their answers again as there is room for. */
static void resume_put_off(struct connections *set)
{
    size_t expected = set->output_bytes;
    struct connection *connection;
    bool is_retry_due = set->now_us - set->retried_us >= RETRY_US;
    if (is_retry_due)
        set->retried_us = set->now_us;
    while ((connection = TAILQ_FIRST(&set->put_off)) != NULL) {
        bool awaits_memory = connection->put_off_bytes == CONNECTION_NEVER_ADMITTED || lacks_memory(set);
        if (awaits_memory ? !is_retry_due : expected > reads_bytes_max(set))
            return;
        expected += awaits_memory ? 0 : connection->put_off_bytes;
        set_put_off(connection, 0);
        connection->drained = true;
        connection_mark_resumed(connection);
    }
}

static bool must_withhold(const struct connections *set)
{
    return lacks_memory(set) && !set->reading_ended;
}

void connections_withhold_credit(struct connections *connections, struct letter *letter)
{
    if (letter->credit == NULL || letter->kind != LETTER_REPLY || letter->reply.outcome == OUTCOME_READ ||
        !must_withhold(connections))
        return;
    if (connections->withheld.first == NULL)
        connections->withheld_us = connections->now_us;
    letter_list_add(&connections->withheld, letter_split_credit(letter));
}

static bool delays_answers(const struct connections *set)
{
    return !TAILQ_EMPTY(&set->put_off) || set->withheld.first != NULL;
}

/* Returns when check_crowding() has work. */
static int64_t crowding_due_us(const struct connections *set)
{
    bool is_crowded = set->output_bytes > idle_bytes_max(set) || delays_answers(set);
    return is_crowded ? set->idle_checked_us + (is_tight(set) ? CHECK_US : IDLE_US / 4) : CLOCK_NEVER;
}

static void check_crowding(struct connections *set)
{
    if (set->now_us < crowding_due_us(set))
        return;
    set->idle_checked_us = set->now_us;
    if (delays_answers(set))
        close_idle(set, total_bytes_max(set) / (is_tight(set) ? 4 : 1), !is_tight(set));
    close_idle(set, idle_bytes_max(set), false);
    resume_put_off(set);
    if (!must_withhold(set) || set->now_us - set->withheld_us >= WITHHOLD_US)
        letter_list_free(&set->withheld);
}

void sending_check(struct connections *set)
{
    check_blocked(set);
    check_crowding(set);
}

int64_t sending_deadline_us(const struct connections *set)
{
    const struct connection *first = TAILQ_FIRST(&set->blocked);
    return clock_earlier(crowding_due_us(set),
                         first != NULL ? first->waiting_us + set->settings.client_stall_us : CLOCK_NEVER);
}
