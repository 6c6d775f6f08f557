/* remote.h - a connection to any server that speaks RESP2, for many requests at a time.
 *
 * Errors:    the first one stays in `err`, and sets `failed`. From then on nothing is sent, and all replies are empty.
 *            NETWORK_ERROR means that another attempt may succeed. SERVER_ERROR is a refusal that stays. os_errno is
 *            EACCES if the password is wrong or missing, and EBUSY while a script keeps the server busy.
 * Threads:   one for each remote. */
#ifndef CLIENT_REMOTE_H
#define CLIENT_REMOTE_H

#include "base/buffer.h"
#include "client/transport.h"
#include "resp/text.h"

struct remote {
    struct transport *transport;
    char name[ADDRESS_TEXT_MAX];
    struct mailraft_buffer out; /* requests that remote_flush() will send */
    struct mailraft_buffer in;
    uint8_t *scratch;                          /* takes the bytes of one read */
    size_t at;                                 /* the bytes of `in` before this are used */
    struct mailraft_buffer whole, whole_texts; /* the last whole reply: its struct answer, and their texts */
    uint64_t taken;                            /* all bytes that were used since the login */
    struct mailraft_error *err;
    bool failed;
};

/* A reply. It is valid until the next call for its remote. The elements of an array follow as replies of their own,
 * unless the reply was taken *whole*. Then it has them, and each text is followed by a zero. */
struct answer {
    char type;                     /* as in RESP; 0 after an error */
    int64_t number;                /* of an integer; the size of an array or a bulk, which is -1 for a null */
    struct text text;              /* of a bulk, a status or an error */
    const struct answer *elements; /* of a whole array */
};

const char *answer_string(struct answer answer); /* the text of a whole reply; empty if it has none */
bool answer_is_error(struct answer answer, const char *beginning);

/* The elements of an array of bulks. It begins as zeros. */
struct words {
    struct text *list; /* has room for two more; valid until the next remote_take_words() */
    size_t count;
    struct mailraft_buffer bytes, texts;
};

void remote_open(struct remote *remote, const struct client_settings *settings, struct mailraft_error *err);
void remote_close(struct remote *remote); /* harmless if it is closed, or all zeros */

/* remote_open() is remote_init() and remote_connect(). A caller that connects more than once calls them itself. */
void remote_init(struct remote *remote, const struct client_settings *settings, struct mailraft_error *err);
void remote_connect(struct remote *remote, const struct client_settings *settings); /* and logs in */
void remote_disconnect(struct remote *remote); /* forgets the error, and all bytes that are not sent or used */

/* Gives the connection the name that exempts it from a node's `timeout`. A refusal is no error. */
void remote_allow_idling(struct remote *remote);

/* These add a request to `out`. The format of the last yields words with single spaces between them. */
void remote_put(struct remote *remote, const struct text *words, size_t count);
void remote_put_words(struct remote *remote, const char *const *words); /* NULL ends them */
void remote_say(struct remote *remote, const char *format, ...) __attribute__((format(printf, 2, 3)));
void remote_flush(struct remote *remote);

/* All of these first send what is in `out`. */
struct answer remote_take(struct remote *remote);
struct answer remote_take_head(struct remote *remote);  /* leaves the bytes of a bulk, and their end, to the caller */
struct answer remote_take_whole(struct remote *remote); /* only the last element of an array may be an array */
struct answer remote_expect(struct remote *remote);     /* a reply that is an error fails the remote */
struct text remote_take_line(struct remote *remote);    /* without its end; passes over empty ones */
struct text remote_peek(struct remote *remote, size_t least); /* returns all bytes that have come, but at least these */
bool remote_has_input(struct remote *remote, int wait_ms);

/* These two never fail the remote, so the bytes that a dead server has sent can still be used. A later read notices the
 * end of the connection. The first sends what is in `out`. The second reads what comes within wait_ms, until bytes_max
 * are unused. */
void remote_try_flush(struct remote *remote);
void remote_gather(struct remote *remote, size_t bytes_max, int wait_ms);

/* Sends a command, whose words end with NULL, and takes its whole reply. The server may be any program. So any
 * reply but a status, an error, an integer, or a bulk of at most SNAPSHOT_PART_BYTES is a PROTOCOL_ERROR. */
struct answer remote_ask(struct remote *remote, const char *const *words);

void remote_take_words(struct remote *remote, struct words *words); /* after an error, there are none */
void words_fini(struct words *words);

void remote_pass(struct remote *remote, size_t size); /* uses bytes that remote_peek() has returned */

/* Fails the remote because the server has answered with an error. about: what was refused. */
void remote_refuse(struct remote *remote, const char *about, struct text error);

/* Asks for a section of INFO, and returns the number behind a name such as "db0:keys=", or -1. */
int64_t remote_info(struct remote *remote, const char *section, const char *name);

struct text remote_info_value(struct text info,
                              const char *name); /* of a line in an answer to INFO; empty if it is absent */
int64_t remote_info_number(struct text info, const char *name);   /* -1 if it is absent */
uint64_t answer_info_count(struct answer info, const char *name); /* 0 if it is absent */

/* Makes an address of a host and a port that a server has named. Returns false if they are none. */
bool remote_read_address(struct text host, struct text port, struct address *address);

/* Several connections. Those that are closed, or all zeros, are passed over. */
struct remotes {
    struct remote *list;
    size_t count;
};

void remotes_await_input(struct remotes remotes, int wait_ms); /* until remote_has_input() holds for one of them */
void remotes_keep_alive(struct remotes remotes); /* sends the empty line by which a busy replica shows that it lives */
void remotes_close(struct remotes remotes);

#endif
