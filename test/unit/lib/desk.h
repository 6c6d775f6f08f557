/* desk.h - sessions for tests. The test speaks for the clients and plays the server. Nothing waits: after each step,
 * the test looks at what the clients hear and what the server is asked. */
#ifndef TEST_DESK_H
#define TEST_DESK_H

#include "check.h"
#include "redis/commands/local_commands.h"
#include "redis/queue/queue.h"
#include "redis/sessions.h"

#define DESK_TIMEOUT_US  (INT64_C(3600) * 1000 * 1000) /* so long that nothing times out in a slow test */
#define DESK_OUTAGE_US   (100 * DESK_TIMEOUT_US)       /* when an outage begins without a leader */
#define DESK_REQUEST_MAX 4096
#define DESK_FLIGHT_MAX  (512 * 1024)

struct client; /* stands in for a connection */

/* Before and after each test. After desk_open(), there is a route to a leader, with view 1. */
void desk_open(void);
void desk_open_unconnected(void); /* no status has come yet */
void desk_close(void);
struct sessions *desk_sessions(void);
int desk_count_lines(const char *part); /* how often this is in the log. Ends the log */

/* ---- Clients ---- */

struct client *client_open(void);
void desk_serve_tools(void); /* all present and future clients are our tools, which get the errors of an outage */
void client_close(struct client *client);
void client_says(struct client *client, const char *text);
void client_says_bytes(struct client *client, const void *bytes, size_t size);
const char *client_hears(struct client *client); /* all that was sent to it since the last call */
bool client_is_paused(const struct client *client);
void client_reads_nothing(struct client *client); /* from now on, each answer fills its connection */
void client_reads_on(struct client *client);
void client_has_room(struct client *client, size_t room); /* for output; at first, there is no limit */
bool client_is_closing(const struct client *client);
size_t client_left(const struct client *client); /* how many of its bytes the session has not used */
struct session *client_session(const struct client *client);

/* ---- The server ---- */

/* Returns what the server was asked since the last call: "SET a 1; GET a; GET b behind; COUNT 7; STATUS". A transaction
 * is "[watched=5 SET a 1, GET a]". "1:" is before keys and commands in database 1, and so on. "tried" is
 * before a command that joins a trial. "GET a at 7" is for this node's applier, once that has entry 7. */
const char *desk_asked(void);

/* All questions except STATUS are numbered from 0. Each of these answers one of them. */
void desk_reply(size_t question, enum outcome outcome, raft_index index, const char *text);
void desk_reply_bytes(size_t question, enum outcome outcome, raft_index index, const void *bytes, size_t size);
void desk_applies(size_t question, const char *text); /* as entry 100 + question */
void desk_reads(size_t question, const char *text);
void desk_ends_barrier(size_t question, raft_index index, int64_t time_us);

size_t desk_questions(void); /* how many there have been */
uint64_t desk_view_of(size_t question);
uint64_t desk_number_of(size_t question);   /* that its reply must have */
void desk_status(uint64_t view, bool open); /* open: there is a route to a leader */
void desk_tells(const struct status *status);
void desk_flows(void); /* a large request or reply moves between this node and the leader */

/* ---- The clock ---- */

int64_t desk_deadline_us(void);
void desk_pass(int64_t us);  /* does what is due this much later than now */
void desk_waits(int64_t us); /* moves the clock, and then does what is due */

/* Gives this thread the clock of a desk without opening one. That clock moves by a microsecond each time it is read. */
void desk_use_clock(void);

#endif
