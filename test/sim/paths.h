/* paths.h - the network between machines, for the files that simulate it. There are no sockets. A message is an event
 * that fires when the message arrives. Its entries travel as bytes, which the receiver decodes.
 *
 * Paths:       there are three paths from each node to each other node, one for each channel. A node keeps a connection
 *              open on each path, as long as the other machine has a mailbox and neither direction is cut.
 * No path:     messages that are sent without a connection or during a cut are held or lost, like in real sockets and
 *              outboxes. The newest HELD_MAX messages arrive late. An open bulk connection also holds
 *              MAILBOX_BULK_BYTES of messages, and an open clients connection everything.
 * Dead peers:  if a process dies, its peers notice at once. During a cut or after a power cut, they notice after the
 *              keepalive time, or when the machine runs again.
 * Proxies:     with sim_network.has_proxies, nobody notices a power cut. The connections from the dead process stay
 *              open until its successor replaces it (mail/refusals.h). Those to it swallow all messages until their
 *              sender gives them up.
 * Lost mail:   an urgent connection can lose single messages, because outboxes drop them. Other connections lose
 *              messages only when they break.
 * Narrow:      a path may pass only small messages. The first larger one blocks its connection, as in TCP: all later
 *              messages wait behind it, until the path is wide again or the connection is given up.
 * Slow:        a path may carry only so many bytes a second. Or it may lead over a hop (hop.h), which all channels
 *              share, or which loses packets.
 * Forwarded:   forwarded requests and replies arrive at most once and in order, as mailbox.h promises. Other messages
 *              may arrive twice and out of order. */
#ifndef SIM_PATHS_H
#define SIM_PATHS_H

#include "mail/mailbox.h"
#include "mail/refusals.h"
#include "sim/hop.h"
#include "sim/world.h"

#define HELD_MAX      4
#define MESSAGE_BYTES 50   /* roughly the size of a message without entries or a body */
#define NOTICE_US_MAX 1000 /* longest time until a peer notices a closed socket */
#define RETRY_US_MIN  2000 /* time between two attempts to connect */
#define RETRY_US_MAX  40000
/* A connection without a path to the other machine is closed after this time, or up to a second later. */
#define KEEPALIVE_US   3500000
#define AFTER_PAUSE_US 3000 /* time in which a resumed process reads the mail that has arrived during a pause */
#define BREAK_SHARE    0.1  /* share of losses that break a connection of another channel than the urgent one */

#define PROXY_TIMEOUT_US (3600 * INT64_C(1000000))

struct mailbox {
    struct life *life;
    struct mailbox_settings settings;
    uint64_t incarnation;
    uint32_t feature_level; /* in force, as the server has told */
    enum stance stance;
    struct pile *pile;
    bool called[MEMBERS_MAX]; /* the machines to which it keeps connections, by their position */
    struct refusals refusals[MEMBERS_MAX];
};

/* The path from one machine to another over one channel. */
struct path {
    struct event retry;  /* fires for the next attempt to connect */
    struct event notice; /* fires when the sender notices that the other end has closed */
    struct machine *from, *to;
    bool cut;
    uint64_t arrived; /* how many messages have */
    bool is_narrow;
    size_t narrow_bytes;       /* then only smaller messages pass */
    bool is_blocked;           /* the present connection, by a larger one */
    int64_t bytes_per_second;  /* 0: any number */
    int64_t busy_us;           /* until when the messages so far take the whole rate */
    bool open;                 /* as the sender sees it */
    bool is_kept;              /* a proxy keeps the connection open, although one of its ends has died */
    uint64_t to_life;          /* number of the receiver's life */
    struct link link;          /* the present connection, or the last one */
    struct delivery *closing;  /* on its way to the receiver: the last connection has closed; NULL: none */
    int64_t opened_us;         /* when the receiver hears of the connection; later for each later one */
    uint64_t heard_life;       /* the sender's newest life whose connection the receiver has heard of */
    int64_t told_us;           /* when the sender hears the newest news of the connection */
    int64_t latest_us;         /* when the newest message so far arrives */
    int64_t latest_forward_us; /* when the newest forwarded message so far arrives */
    struct parcels held;

    struct hop hop;
    int64_t hop_free_us;
    struct event pump;    /* fires when the pacer may let more of ... */
    struct parcels paced; /* ... these go into the hop */
    size_t paced_bytes;   /* of the first one have gone */
};

struct keepalive {
    struct event event;
    struct machine *from, *to;
};

struct network {
    struct path paths[MEMBERS_MAX][MEMBERS_MAX][CHANNEL_COUNT]; /* [from][to], by position in sim->machines */
    struct keepalive keepalives[MEMBERS_MAX][MEMBERS_MAX];
    int64_t refused_us; /* when a process last called in vain because a proxy keeps its predecessor; 0: never */
};

struct delivery {
    struct event event;
    struct path *path; /* the path whose connection has closed; NULL: another kind of letter */
    bool waited;       /* arrived while the receiver was paused */
    bool lost;         /* lost together with its connection */
    struct machine *to;
    uint64_t to_life;
    enum letter_kind kind;
    struct link link;
    struct parcel *parcel; /* owned; NULL: none */
    struct path *carrier;  /* of the parcel */
    struct introduction hello;
    struct path *opened;     /* for LETTER_CONNECTED: the path, ... */
    uint64_t opened_by_life; /* ... and the number of the life that has opened it */
};

static inline struct path *path_between(struct sim *sim, const struct machine *from, const struct machine *to,
                                        enum channel channel)
{
    return &sim->paths->paths[from->position][to->position][channel];
}

static inline struct path *path_back(struct sim *sim, const struct path *path)
{
    return path_between(sim, path->to, path->from, (enum channel)path->link.channel);
}

static inline bool is_cut_off(struct sim *sim, const struct path *path)
{
    return path->cut || path_back(sim, path)->cut;
}

static inline bool is_process(const struct machine *machine, uint64_t life)
{
    return machine->life != NULL && machine->life->number == life && machine->life->mailbox != NULL;
}

static inline int64_t latest(int64_t left_us, int64_t right_us)
{
    return left_us > right_us ? left_us : right_us;
}

/* ---- path_traffic.c ---- */

void delivery_free(struct delivery *delivery);
void delivery_fire(struct event *event);
struct delivery *delivery_new(struct machine *to, uint64_t to_life, enum letter_kind kind, const struct link *link);

/* Tells the node that opened the path what has happened to the connection, but not before it got the earlier news. */
void path_tell_opener(struct sim *sim, struct path *path, enum letter_kind kind, const struct introduction *hello,
                      int64_t due_us);

int64_t path_draw_delay(struct sim *sim);
void path_pump_fire(struct event *event);
void path_release_held(struct sim *sim, struct path *path);

/* Sends, holds or drops a parcel. Takes the parcel. */
void path_send(struct sim *sim, struct path *path, struct parcel *parcel);

/* ---- path_connections.c ---- */

void path_retry(struct sim *sim, struct path *path, int64_t min_us, int64_t max_us);

/* Closes a connection whose sender knows already. noticed_us: when the receiver notices, if its process still runs. */
void path_close(struct sim *sim, struct path *path, int64_t noticed_us);

int64_t path_notice_us(struct sim *sim, const struct path *path, bool silently);

/* Delays all messages in their order, as if the receiver's thread had not run for a while. */
void path_delay_late(struct sim *sim, struct path *path, int64_t late_us);

void path_break(struct sim *sim, struct path *path);
void path_notice_fire(struct event *event);

/* Lets both ends notice a dead connection now, because one of them sends something. */
void path_hasten_closing(struct sim *sim, const struct path *path);

void path_retry_fire(struct event *event);
void path_keepalive_fire(struct event *event);
void paths_of_life_close(struct sim *sim, struct machine *machine, bool silently);

/* A restarted machine answers messages over a connection of its former life with a reset. */
void path_reset(struct sim *sim, struct path *path);

#endif
