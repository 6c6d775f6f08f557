/* shared.h - the data that the threads of one mailbox share: its listener, its readers and its writers.
 *
 * Threads:   mailbox_open() fills in the struct before the first thread starts, and mailbox_free() clears it after the
 *            last one has ended. In between no thread changes a field, so the struct needs no lock. The objects in it,
 *            or behind its pointers, have locks of their own.
 *
 * The struct has a header of its own because listener.h, arrivals.h and writer.h all need it, and none of them owns it.
 * It is internal to src/mail. The rest of the program uses mailbox.h. */
#ifndef MAIL_SHARED_H
#define MAIL_SHARED_H

#include "net/complaints.h"
#include "mail/hello.h"
#include "mail/outbox.h"

/* While a message on the clients channel takes longer than this, the server gets a LETTER_FLOWING this often. */
#define FLOWING_EVERY_US 100000

struct mailbox_shared {
    struct speaker self;          /* what this node says about itself */
    struct pile *pile;            /* where readers and writers put letters for the server; borrowed from the node */
    struct log *log;              /* borrowed from the node */
    size_t entry_bytes_max;       /* a received entry may not be larger */
    int64_t queue_us;             /* as in struct pacer */
    bool local;                   /* only this machine can connect to us */
    struct complaints complaints; /* limits the log lines about what others do wrong */
    struct bell stop;             /* rung once, by mailbox_stop(): it ends the listener */

    /* How much received mail may lie on the pile. The first index is the position of an arrival (arrivals.h). */
    struct credit *credits[PEERS_MAX][CHANNEL_COUNT];
};

#endif
