/* wire.h - turns messages into the bytes that members send to each other, and back.
 *
 * Format:    a connection carries frames, one after the other. Numbers are little-endian.
 *
 *                 0  u32  length of all that follows
 *                 4  u32  length of the message
 *                 8  u32  flags; bit 0: the sender could have dropped this frame. The others are 0
 *                12       message: RaftMessage in raft_message.proto
 *                         cargo: the rest of the frame
 *
 *            The type of the message decides what the cargo is. REQUEST_APPEND_ENTRIES may have log entries
 *            (base/cargo/entry.h) on the bulk channel. FORWARD always has requests, and FORWARDED always has replies
 *            (base/cargo/requests.h); we call them the body. LINK_PROBE may have padding. Other types have no cargo.
 *            If the last request or reply of a body is large, its bytes follow the frame. The part of a snapshot that a
 *            REQUEST_INSTALL_SNAPSHOT brings follows the frame, too, and so does the diary of a RESPONSE_DIARY. The
 *            message says how many bytes these are. Only these four types and LINK_PROBE travel on the clients
 *            channel.
 * Checking:  the functions that read check the form of what another process has sent: lengths, ranges, types, that the
 *            entries begin where the message says, and that requests and replies are valid. They raise PROTOCOL_ERROR,
 *            or UNEXPECTED_MESSAGE_ERROR for a type that does not belong there. Whether a message makes sense is for
 *            the server to decide.
 * Memory:    only the cargo is copied to the heap. So a peer cannot make us allocate more than it sends. */
#ifndef MAIL_WIRE_H
#define MAIL_WIRE_H

#include "base/cargo/requests.h"
#include "mail/frame.h"
#include "mail/hello.h"

#define WIRE_HEAD_BYTES 12 /* the bytes before the message */

/* The largest frames, their heads included. A hello may be small only, because anybody can send one. A frame on the
 * bulk channel has 64 KiB of entries or one larger entry, and up to 1 KiB for head and message. */
#define WIRE_URGENT_BYTES_MAX                (64 * 1024)
#define WIRE_HELLO_BYTES_MAX                 4096
#define WIRE_BULK_BYTES_MAX(entry_bytes_max) (64 * 1024 + (entry_bytes_max) + 1024)
#define WIRE_CLIENTS_BYTES_MAX               (BODY_BYTES_MAX + 1024)

struct wire_rules { /* what a connection may bring */
    raft_id sender; /* the member that has opened it */
    enum channel channel;
    size_t frame_bytes_max;
    size_t entry_bytes_max; /* of an entry or a request; 0: no cargo is allowed */
};

struct wire_sizes { /* the lengths that the head of a frame gives */
    size_t message;
    size_t cargo;
};

/* Returns the rules for a member that has said its hello. entry_bytes_max does not matter on the urgent channel. */
struct wire_rules wire_rules_of(raft_id sender, enum channel channel, size_t entry_bytes_max);
extern const struct wire_rules WIRE_HELLO_RULES; /* for the hello itself */

/* ---- Writing: each returns a new frame, for frame_free ---- */

/* entries: as many as message->entry_count says, beginning behind its prev_index; NULL if there are none. The frame
 * takes references to them. */
struct frame *wire_write_message(const struct message *message, const struct batch *entries, bool droppable);

/* Writes a message for the clients channel, which is not droppable, with a copy of its body: at least one request or
 * reply, or nothing for the other two types. If message->large_bytes is not 0, the caller must add that many
 * with frame_add_large(). */
struct frame *wire_write_body(const struct message *message, const uint8_t *body, size_t size);
struct frame *wire_write_hello(const struct hello *hello);

/* ---- Reading: first the head, then the rest, whose lengths the head gives ---- */

bool wire_read_head(const uint8_t *head, const struct wire_rules *rules, struct wire_sizes *sizes,
                    struct mailraft_error *err);

/* Reads a message and its cargo. Then message->large_bytes more bytes follow. The caller owns *entries and *body
 * afterwards. They are NULL and empty if the message has none, and if the call fails. */
bool wire_read_message(const uint8_t *rest, const struct wire_sizes *sizes, const struct wire_rules *rules,
                       struct message *message, struct batch **entries, struct mailraft_buffer *body,
                       struct mailraft_error *err);
bool wire_read_hello(const uint8_t *rest, size_t size, struct hello *hello, struct mailraft_error *err);

#endif
