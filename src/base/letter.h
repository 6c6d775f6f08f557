/* letter.h - a letter, which one thread of a node sends to another. It travels on a pile (pile.h).
 *
 * The kind of a letter decides which of its fields are valid. enum letter_kind names them, in brackets. These threads
 * write and read letters:
 *
 *     server       the node's part in Raft (raft/server.h)
 *     scribe       owns the data folder: makes terms, votes and entries durable (storage/scribe.h)
 *     file maker   helps the scribe: makes the log's next file ahead of need (storage/file_maker.h)
 *     log reader   reads old entries from the log's files (storage/log_reader.h)
 *     keeper       writes snapshots, and reads them for other members (storage/snapshot_keeper.h)
 *     archivist    keeps the history small, and measures it (storage/archivist.h)
 *     applier      owns the state machine (raft/machine/applier.h)
 *     clients      serves the connections of clients (net/clients.h)
 *     mailbox      several threads that serve the connections to other members (mail/mailbox.h)
 *
 * Ownership: a letter belongs to its writer until it is put on a pile, and then to the thread that takes it from there
 *            and frees it. It owns everything that it points to, except piles and credit. So nothing in it points into
 *            the writer's own memory. */
#ifndef BASE_LETTER_H
#define BASE_LETTER_H

#include "base/buffer.h"
#include "base/cargo/entry.h"
#include "base/cargo/link.h"
#include "base/cargo/member.h"
#include "base/cargo/opened.h"
#include "base/cargo/proposer.h"
#include "base/cargo/scrub_step.h"
#include "base/cargo/snapshots.h"
#include "base/status.h"

struct credit;
struct pile;

enum letter_kind {
    /* To the server, in the control lane. */
    LETTER_STOP,             /* a signal has asked the process to end */
    LETTER_DRAINING,         /* the watcher could not drain its clients at once [number: a later deadline, or 0] */
    LETTER_SETTLED,          /* the watcher has settled its pops [number: when it was told to] */
    LETTER_DRAINED,          /* the watcher has drained its clients [number: the deadline] */
    LETTER_STORAGE_OPENED,   /* the scribe has opened the data folder, and tells what is in it [opened] */
    LETTER_BALLOT_SAVED,     /* the answer to LETTER_SAVE_BALLOT: term and vote are durable [number, ballot, took_us] */
    LETTER_ENTRIES_SAVED,    /* a frame of entries has become durable [number, place, took_us] */
    LETTER_FILE_BEGUN,       /* the answer to LETTER_BEGIN_FILE [place: file, last] */
    LETTER_UUID_SAVED,       /* the answer to LETTER_SAVE_UUID [cluster_uuid] */
    LETTER_SYNC_TESTED,      /* the answer to LETTER_TEST_SYNC */
    LETTER_FAILED,           /* the scribe, the log reader or the applier has failed, so the node must stop [error] */
    LETTER_SCRIBE_ENDED,     /* the scribe's last letter: joining its thread takes no time */
    LETTER_LOG_READER_ENDED, /* the log reader's last letter */
    LETTER_APPLIER_ENDED,    /* the applier's last letter */
    LETTER_KEEPER_ENDED,     /* the keeper's last letter */
    LETTER_ARCHIVIST_ENDED,  /* the archivist's last letter */
    LETTER_DIARIES_WANTED,   /* the watcher wants the diaries of all members [number: the time, message.with_figures] */

    /* To the server, in the inner lane. */
    LETTER_MESSAGE,        /* another member has sent a message [link, message, entries, body, large] */
    LETTER_CONNECTED,      /* another member has opened a connection to this node [link, hello, member] */
    LETTER_DISCONNECTED,   /* such a connection has closed; all its messages came before this letter [link] */
    LETTER_REACHED,        /* this node has opened a connection to another member [link, hello] */
    LETTER_LOST,           /* such a connection has closed [link] */
    LETTER_NAMESAKE,       /* the mailbox has refused a node of another cluster with our name [link: peer, hello] */
    LETTER_FLOWING,        /* a large request or reply takes long over this connection, but it moves [link] */
    LETTER_ENTRIES_READ,   /* the answer to LETTER_READ_ENTRIES [number, entries, range] */
    LETTER_FILES_REMOVED,  /* the answer to LETTER_REMOVE_FILES [number] */
    LETTER_PART_READ,      /* the answer to LETTER_READ_PART [number, part: index 0: that snapshot is gone] */
    LETTER_PART_SAVED,     /* the answer to LETTER_SAVE_PART [part: its offset is where the next part begins] */
    LETTER_SNAPSHOT_SAVED, /* a snapshot is durable, or was given up [saved] */
    LETTER_SNAPSHOT_BAD,   /* the answer to LETTER_CHECK, only if that has found damage [number: the index, error] */
    LETTER_APPLIED,        /* the applier has applied entries [applied] */
    LETTER_TIME_WANTED,    /* a query waits in the applier for an entry with this time (deferral.h) [awaited_us] */
    LETTER_OWN_ANSWERS,    /* the applier's small answers to commands that this node has forwarded [body] */
    LETTER_TRIED,          /* the answer to LETTER_TRY [trial] */
    LETTER_SCRUBBED,       /* the answer to LETTER_SCRUB, in the same letter [scrub] */
    LETTER_CLIENTS_WANTED, /* the watcher has a command for another member's clients [number, link: peer, large] */
    LETTER_CLIENTS_LISTED, /* the watcher's answer to such a command of another member [number, link: peer, large] */
    LETTER_HISTORY,        /* the archivist has measured the history [history] */
    LETTER_ROOM,           /* the disk has more or less room for the log than before [room, error: why; or NULL] */

    /* To the server, in the clients' lane. */
    LETTER_PROPOSE,        /* a client's request that changes the state [request, proposer, view, is_once] */
    LETTER_READ,           /* a client's query [request, proposer, view, behind, client; is_local, index, time_us] */
    LETTER_BARRIER,        /* wait for all that is committed now (raft/requests/barriers.h) [proposer, view] */
    LETTER_REPLICAS,       /* how many other members have this entry on disk? [index, request, proposer, view] */
    LETTER_ADMIN,          /* an operator's request about the members (admin.h) [request, proposer, view] */
    LETTER_STATUS_WANTED,  /* send a LETTER_STATUS to proposer.pile, or to the watcher if that is NULL */
    LETTER_SAVE_WANTED,    /* a client wants a snapshot of this node's state [index: committed; it should hold it] */
    LETTER_SAVE_AWAITED,   /* somebody waits for the present snapshot, or for the one that was just asked for */
    LETTER_REWRITE_WANTED, /* a client wants the present log files to go [index: committed; also its file] */
    LETTER_FETCH,          /* a client wants a part of the snapshot's file. The keeper gets this, too [number, fetch] */

    /* Among the requests that wait in the server. */
    LETTER_CONFIRM, /* does this node still lead, and is this entry committed? [index, proposer] */
    LETTER_FENCE,   /* a REQUEST_FENCE (requests.h) that waits for trials [number, proposer] */
    LETTER_STALL,   /* the commands behind it came after another stall (raft/machine/trials.h) */

    /* To the scribe, in the inner lane. */
    LETTER_SAVE_BALLOT,    /* make a term and a vote durable [number, ballot] */
    LETTER_SAVE_ENTRIES,   /* make entries durable. They replace all from their first index on [number, entries,
                          * standing: only its commit_index] */
    LETTER_STANDING,       /* write this into the next frames, or into a witness [standing] */
    LETTER_SPARE,          /* leave this much of the disk to the next snapshot [spare_bytes] */
    LETTER_SAVE_OFFSET,    /* make the offset of our wall clock durable [clock_offset] */
    LETTER_NOTE_ADDRESSES, /* record those of the config (storage/addresses.h) */
    LETTER_CONTRADICTED,   /* mark the folder (raft/repair/rollback.h) */
    LETTER_SAVE_UUID,      /* write the cluster's uuid into the data folder [cluster_uuid] */
    LETTER_TEST_SYNC,      /* write and sync something, to show that the disk works */
    LETTER_BEGIN_ANEW,     /* the next entry follows one that only a snapshot holds [part: index, term] */
    LETTER_BEGIN_FILE,     /* continue in the next file of the log */
    LETTER_NO_MORE,        /* the last letter: finish your work and end. Other threads get it in the control lane */

    /* Between the scribe and the file maker, in the control lane. */
    LETTER_MAKE_FILE,        /* make a file of the log [number: the file's, data_id, entry_bytes, spare_bytes,
                              * is_aligned, least_bytes, is_last_resort] */
    LETTER_FILE_MADE,        /* the answer [number, error: NULL if the file has been made, surplus_bytes] */
    LETTER_FILE_MAKER_ENDED, /* the file maker's last letter */

    /* To the log reader, in the control lane. */
    LETTER_READ_ENTRIES, /* read entries from a file [number, range] */
    LETTER_REMOVE_FILES, /* remove all files of the log before this one [number] */

    /* To the keeper, in the inner lane. */
    LETTER_SAVE_PORTION, /* the applier has written a portion of a snapshot [portion] */
    LETTER_READ_PART,    /* read a part of a snapshot's file for another member [number, part] */
    LETTER_SAVE_PART,    /* write a part that came from the leader [part] */
    LETTER_CHECK,        /* read the whole newest snapshot, and check it */

    /* To the applier, in the inner lane. */
    LETTER_APPLY, /* apply entries, and answer the proposers that wait for them [entries, waits, wait_count] */
    LETTER_QUERY, /* answer a query [number, request, proposer, client, time_us, awaited_us] */
    /* LETTER_BARRIER: answer it, because the entries before it are applied */
    LETTER_QUERIES_END,   /* refuse the queries that wait for an entry */
    LETTER_TRY,           /* run commands in a trial (raft/machine/trials.h) [trial: given, untried; entries] */
    LETTER_SAVE_SNAPSHOT, /* begin a snapshot of the state after the entries before this letter [saved] */
    LETTER_LOAD_SNAPSHOT, /* replace the state by a snapshot [saved] */
    LETTER_DEFRAGMENT,    /* only wakes the applier */

    /* To the applier, the keeper or the log reader, in the lane of their other work. */
    LETTER_SCRUB, /* check the next piece of the state, the snapshot or the log (raft/repair/scrub.h) [scrub] */

    /* To the applier, in the control lane. */
    /* The answer to LETTER_SAVE_PORTION [number: the microseconds that the keeper took; error: NULL, or why the
     * snapshot was given up]. */
    LETTER_PORTION_SAVED,

    /* To the proposer, in the inner lane. */
    LETTER_REPLY, /* what became of a request [number: the proposer's, reply] */

    /* To the watcher (struct node_settings, raft/settings.h), in the inner lane. */
    LETTER_STATUS,   /* the route to the leader has changed, or the watcher has asked [status] */
    LETTER_FETCHED,  /* the keeper's answer to LETTER_FETCH [number, fetch] */
    LETTER_NEWS,     /* from the state machine (struct mailraft_entry). Empty: a snapshot has skipped some [news] */
    LETTER_BUSY,     /* this node's applier runs queries or a trial without a break, and no entries wait for it */
    LETTER_APPLYING, /* this node works without a break, and has committed entries left to apply */
    /* LETTER_FLOWING: the requests of this node take long, but the work that delays them moves
     * (raft/requests/backlog.h) */
    /* LETTER_MESSAGE: a RESPONSE_DIARY of this node or another one, or a request about clients */
};

/* The `client` of a query that needs no order with any other. Clients have higher numbers. 0: the client is unknown. */
#define CLIENT_NONE 1

/* Letters that go to the same pile, the oldest first. All zeros: an empty list. */
struct letter_list {
    struct letter *first, *last; /* last is valid only if first is not NULL */
};

/* A request that was logged, and whose answer a proposer waits for. */
struct wait {
    raft_index index; /* of the entry */
    struct proposer proposer;
    struct letter *request; /* owned; its memory can be used for the reply. May be NULL */
    bool is_own; /* this node has forwarded the command, and the proposer is its server (raft/requests/tags.h) */
    /* Owned. If there are any, the entry is another leader's trial. They go to the proposer only if it holds. */
    struct letter_list replies;
};

struct letter {
    struct letter *next; /* in the list that the letter is in */
    int64_t put_us;      /* when it was put on the pile (clock_now_us); set by the pile */
    struct credit *credit;
    size_t credit_bytes; /* given back to credit when the letter is freed */

    bool kept; /* the server has read this letter, and put it back on its pile to read it again */
    enum letter_kind kind;
    /* Chosen by the writer; an answer repeats it. In particular:
     * LETTER_SAVE_BALLOT, LETTER_SAVE_ENTRIES: the server numbers each of the two kinds from 1.
     * LETTER_ENTRIES_SAVED: the number of the last LETTER_SAVE_ENTRIES that has entries in the frame.
     * LETTER_READ, LETTER_BARRIER: the server notes here which round of heartbeats the query waits for.
     * LETTER_PROPOSE, LETTER_FENCE: the server numbers those that wait for trials, in the order of their arrival. */
    uint64_t number;
    struct batch *entries; /* NULL: none */
    union {
        struct {
            struct link link;
            union {
                struct message message;
                struct {
                    struct introduction hello; /* of the other member ... */
                    struct member *member;     /* ... and the addresses that it has named; NULL: none */
                };
            };
            struct mailraft_buffer body;  /* the requests or replies that follow a message (requests.h) ... */
            struct mailraft_buffer large; /* ... and the bytes of the last one, if they are many */
        };
        struct {
            struct ballot ballot;
            struct run place;       /* where the frame is */
            int64_t took_us;        /* how long the write and the sync took */
            uint64_t surplus_bytes; /* of the disk (storage/file_maker.h); also in a LETTER_FILE_MADE */
        };
        struct {
            struct run place; /* which entries to read, and the run that they are in */
            size_t bytes_max; /* the answer has no more bytes of entries, but at least one entry */
            bool salvages;    /* damage is no failure */
            /* In an answer: the damage in the run; NULL: none. The entries are NULL if the first one is lost. */
            struct mailraft_error *damage;
        } range;
        struct log_standing standing;
        struct clock_offset clock_offset;
        struct cluster_uuid cluster_uuid;
        struct {
            struct data_id data_id; /* of the folder that the file is for */
            size_t entry_bytes;     /* an entry of this size must fit into the file */
            uint64_t least_bytes;   /* these four: as in struct file_needs */
            size_t waiting_bytes;
            bool is_last_resort, is_quiet;
            uint64_t spare_bytes; /* of the disk, for the next snapshot; also in a LETTER_SPARE */
            bool is_aligned;      /* the file is for aligned frames */
        };
        struct {
            struct snapshot *snapshot;
            bool received;                  /* it came from the leader; otherwise this node has written it */
            bool may_abandon;               /* LETTER_LOAD_SNAPSHOT: the load ends if memory runs out */
            struct mailraft_error *failure; /* why it was given up; NULL: it is durable */
        } saved;
        struct {
            struct snapshot *snapshot; /* comes with the first portion; otherwise NULL */
            struct mailraft_buffer bytes;
            bool last;
            bool rests;                     /* clients are active (raft/machine/snapshotter.h) */
            struct pile *applier;           /* where the answer goes */
            struct mailraft_error *failure; /* the snapshot is given up, and this is the reason; NULL: it is not */
        } portion;
        struct {
            struct part part;
            int follower; /* in a LETTER_READ_PART: its position among the server's peers */
            bool yields;  /* LETTER_READ_PART: see keeper_read_part() */
        };
        struct fetch fetch;
        struct scrub_step scrub;
        struct history_status history;
        struct storage_opened *opened;
        struct {
            struct mailraft_error *error;
            enum mailraft_room room;
        };
        struct {
            raft_index index;    /* the last entry that has been applied */
            size_t entry_bytes;  /* the size of the entries that were applied since the last such letter */
            unsigned loads;      /* how many snapshots were loaded since then */
            bool is_partial;     /* the last load was abandoned (raft/repair/overflow.h) */
            int64_t deadline_us; /* these two: as in struct mailraft_standing (mailraft/machine.h) */
            size_t memory_bytes;
            size_t peak_bytes;    /* the largest size of the state since the last such letter */
            struct digest digest; /* the newest that was noted (raft/repair/digest.h) */
        } applied;
        struct {
            struct mailraft_buffer request; /* bytes for the state machine */
            struct proposer proposer;
            uint64_t view;
            bool behind;         /* must see all earlier commands of the same proposer, even those without a reply */
            bool is_local;       /* LETTER_READ: behind a barrier, whose index and time it has */
            bool overtakes;      /* is small and rare, comes alone, and does not wait behind the requests of clients */
            bool is_once;        /* `prepare` acts on this request, so the log cannot show that nothing has happened */
            bool has_only_read;  /* LETTER_PROPOSE: in its last trial */
            bool is_refused;     /* LETTER_PROPOSE: by a trial. Its answer is sent, and only remains to be logged */
            raft_index index;    /* LETTER_REPLICAS: the entry. LETTER_READ: the server notes here which entry must be
                               * applied before the query */
            int64_t time_us;     /* the cluster's time for which the query is answered. LETTER_PROPOSE: after this
                               * time, the command has waited too long for a trial */
            int64_t patience_us; /* LETTER_PROPOSE: how long the proposer waits without progress; 0: for ever */
            int64_t doubt_us;    /* ... or this long, if that is more, and this node can still learn the outcome */
            int64_t awaited_us;  /* the query waits for an entry with this time; 0: for none */
            int64_t due_us;      /* LETTER_BARRIER: the server notes here when it stops waiting for the index */
            uint64_t client;     /* the queries with the same number from the same node are answered in their order */
            struct mailraft_buffer answer; /* LETTER_PROPOSE: the answer from its last trial */
            /* The last vouched_count entries up to `index` were only vouched for when the request arrived. Responses to
             * report_round, or to a later round of heartbeats, may let the request skip them (raft/vouch.h). */
            uint64_t vouched_count, report_round;
        };
        struct {
            struct mailraft_trial given;
            struct letter_list tried, untried; /* a LETTER_PROPOSE for each command, in this order */
            struct mailraft_buffer effects;
            int64_t slice_us; /* the trial takes no more commands after this time */
            int64_t took_us;
        } trial;
        struct status *status;
        struct mailraft_buffer news;
        struct {
            size_t wait_count;
            struct wait *waits; /* sorted by index */
        };
        struct {
            enum outcome outcome;
            raft_index index;  /* of the entry, or of the last one that a client's query has seen; 0: none */
            raft_id leader_id; /* OUTCOME_NOT_EXECUTED: who may be the leader; otherwise, or if not known, NO_ONE */
            bool is_tagged;    /* these three: as in struct proposer */
            bool is_left_out;
            struct link link;
            struct stopwatch stopwatch;
            struct mailraft_buffer bytes;
        } reply;
    };
};

void letter_list_add(struct letter_list *list, struct letter *letter);     /* at the end */
void letter_list_join(struct letter_list *list, struct letter_list *more); /* moves `more` to the end */
struct letter *letter_list_take(struct letter_list *list); /* removes and returns the oldest; NULL: the list is empty */
void letter_list_free(struct letter_list *list);           /* frees all letters; the list is empty afterwards */

struct letter *letter_new(enum letter_kind kind); /* all other fields are zero */
void letter_free(struct letter *letter);          /* also frees what the letter owns; NULL is fine */

/* Gives the letter's credit back before the letter is freed, because its sender must not wait for that. */
void letter_give_credit(struct letter *letter);

/* Moves the credit of a letter into a new one, which is a reply to nobody. */
struct letter *letter_split_credit(struct letter *letter);

/* Replies that a proposer has read, and whose memory it uses for its next requests. A small request comes back as its
 * own reply, so a busy proposer allocates nothing. All zeros: an empty pool. For one thread. */
struct letter_pool {
    struct letter *newest;
    size_t count;
};

struct letter *letter_pool_take(struct letter_pool *pool, enum letter_kind kind); /* a kind that has a request */
void letter_pool_put(struct letter_pool *pool, struct letter *letter);            /* frees all but small replies */
void letter_pool_fini(struct letter_pool *pool);

#endif
