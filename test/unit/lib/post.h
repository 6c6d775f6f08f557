/* post.h - what the tests of src/mail have in common: three nodes with real mailboxes on 127.0.0.1, and plain sockets,
 * over which a test plays member 2.
 *
 * Node 1 is the one that is tested, as a rule. A test starts nodes 2 and 3 only if it needs them. Functions that wait
 * for something fail the test after WAIT_MS. */
#ifndef TEST_POST_H
#define TEST_POST_H

#include "check.h"
#include "mail/mailbox.h"
#include "mail/wire.h"

#define POST_ENTRY_BYTES_MAX (256 * 1024) /* the entry_bytes_max of every node */

#define POST_HANGING_HOST "hangs.invalid" /* in programs with post.c, looking up this name never returns */

/* In these programs, this name has the addresses 127.0.0.1 (twice), ::1 and 192.0.2.1, which is another machine's. */
#define POST_MANY_HOST "many.invalid"

/* In these programs, this name is unknown at the first lookup, 192.0.2.1 at the second one, and then 127.0.0.1. */
#define POST_LATE_HOST "late.invalid"

struct post_node {
    struct mailbox_settings settings;
    struct pile *pile;
    struct log *log;
    struct mailbox *mailbox;  /* NULL: the node does not run */
    struct letter *set_aside; /* letters that post_take_of() has passed over, the oldest first */
    int file;                 /* where the log is written */
    char *text;               /* the content of the file, when post_count_lines() read it last */
};

/* For each test's beginning and end. post_open() gives each node settings with a port of its own, and post_close()
 * stops all nodes that run. */
void post_open(void);
void post_close(void);

struct post_node *post_node(int id);
struct speaker *post_two(void); /* what the test says about itself when it plays member 2 */
uint16_t post_port(int id);

void post_start(int id);
void post_stop(int id); /* does nothing if the node does not run */

/* Counts how often a text occurs in the log of a node, or waits until it occurs that often. */
int post_count_lines(int id, const char *part);
void post_await_lines(int id, const char *part, int count);

/* Waits until a node has logged that often that it is connected to a peer: on the urgent channel, or on the bulk
 * one. */
void post_await_connected(int id, int peer, int count);
void post_await_connected_bulk(int id, int peer, int count);

/* Takes the next letter from a node's pile that is about a certain kind of connection: on this channel, and opened by
 * the node itself if `kind` is LETTER_REACHED or LETTER_LOST, by a peer otherwise. The letter must be of this kind.
 * Letters about other connections are set aside for later calls. A LETTER_FLOWING is dropped unless it is asked for,
 * because it comes whenever the machine is slow. */
struct letter *post_take_of(int id, enum channel channel, enum letter_kind kind);
struct letter *post_take(int id, enum letter_kind kind); /* on the urgent channel */

/* Takes the next letter, and checks that it is about this connection of the test. */
void post_await_link(int id, enum letter_kind kind, uint64_t connection);

/* Takes the next letter, which must be a message. Returns its round. */
uint64_t post_await_message(int id);

/* Sends a message with this round over the urgent channel, or entries over the bulk channel. */
void post_send(int from, raft_id to, uint64_t round);
void post_send_entries(int from, raft_id to, const struct batch *entries);
struct batch *post_entries(size_t count, size_t payload_size); /* makes entries of term 1, from index 1 on */

/* ---- Member 2, played by the test over a plain socket ---- */

struct frame *post_append(const struct batch *entries); /* makes a frame with these entries */
uint8_t *post_frame_bytes(struct frame *frame);         /* copies all of its bytes, for memory_free() */
void post_say_frame(int fd, struct frame *frame);       /* sends a frame, and frees it */
void post_say_round(int fd, uint64_t round);            /* sends a message with this round */
bool post_hear_hello(int fd, struct hello *hello);      /* false: the connection was closed instead */

/* Makes a hello to node 1, for this channel and connection number. */
struct hello post_hello(uint64_t connection);
struct hello post_hello_of(enum channel channel, uint64_t connection);

/* Connects to node 1 and sends a hello. */
int post_call_with(const struct hello *hello);

/* Connects to node 1, and exchanges hellos. */
int post_call(uint64_t connection);
int post_call_over(enum channel channel, uint64_t connection);

/* Checks that node 1 refuses a hello: it closes the connection, and logs this reason. */
void post_assert_refused(const struct hello *hello, const char *reason);

/* Checks that member 2 can still connect and send a message. */
void post_assert_open(uint64_t connection);

#endif
