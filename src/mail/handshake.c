#include "mail/handshake.h"

#include <inttypes.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "mail/wire.h"

enum verdict { VERDICT_GOOD, VERDICT_WRONG_HOST, VERDICT_WRONG_PROOF };
#define VERDICT_BYTES     (1 + SECRET_PROOF_BYTES)
#define VERDICT_BYTES_MAX (1 + SECRET_VALUES_MAX * SECRET_PROOF_BYTES)

/* ---- Hellos ---- */

static bool write_part(struct stream *stream, const uint8_t *bytes, size_t size, struct mailraft_error *err)
{
    for (size_t at = 0, written; at < size; at += written) {
        if (!stream_write_some(stream, bytes + at, size - at, &written, err))
            return false;
        if (written == 0)
            return error_raise(err, &NETWORK_ERROR, "the socket took only a part of our hello");
    }
    return true;
}

bool handshake_say(struct stream *stream, const struct hello *hello, struct mailraft_error *err)
{
    struct frame *frame = wire_write_hello(hello);
    bool good = write_part(stream, frame->bytes, frame->size, err);
    frame_free(frame);
    return good;
}

static bool read_part(struct stream *stream, uint8_t *bytes, size_t size, int64_t deadline_us, const struct bell *stop,
                      struct mailraft_error *err)
{
    if (stream_read_full(stream, bytes, size, deadline_us, stop, err))
        return true;
    if (clock_now_us() >= deadline_us)
        return error_raise(err, &PROTOCOL_ERROR, "it sent no complete hello within one second");
    return false;
}

bool handshake_hear(struct stream *stream, struct hello *hello, int64_t deadline_us, const struct bell *stop,
                    struct mailraft_error *err)
{
    uint8_t bytes[WIRE_HELLO_BYTES_MAX];
    struct wire_sizes sizes;
    return read_part(stream, bytes, WIRE_HEAD_BYTES, deadline_us, stop, err) &&
           wire_read_head(bytes, &WIRE_HELLO_RULES, &sizes, err) &&
           read_part(stream, bytes, sizes.message, deadline_us, stop, err) &&
           wire_read_hello(bytes, sizes.message, hello, err);
}

/* ---- Proofs ---- */

struct claim { /* the message that a proof is for. Of each pair, the prover's comes first */
    uint8_t by_caller, ids[2][4], challenges[2][CHALLENGE_BYTES], binding[TLS_BINDING_BYTES];
};

static struct claim claim_of(const struct handshake *handshake, bool is_ours)
{
    struct claim claim = {.by_caller = handshake->calls == is_ours};
    for (int i = 0; i < 2; i++) {
        const struct hello *hello = (i == 0) == is_ours ? handshake->ours : handshake->theirs;
        bytes_put_u32(claim.ids[i], (uint32_t)hello->sender);
        memcpy(claim.challenges[i], hello->challenge, CHALLENGE_BYTES);
    }
    if (stream_tls(handshake->stream) != NULL)
        tls_binding(stream_tls(handshake->stream), claim.binding);
    return claim;
}

/* Returns how many proofs a good verdict has: ours, or that of the other end. */
static size_t count_proofs(const struct handshake *handshake, bool is_ours)
{
    uint32_t count = (is_ours ? handshake->ours : handshake->theirs)->secret_count;
    if (handshake->calls != is_ours || handshake->ours->secret_count == 0 || handshake->theirs->secret_count == 0)
        return 1;
    return count < SECRET_VALUES_MAX ? count : SECRET_VALUES_MAX;
}

bool handshake_approve(const struct handshake *handshake, struct mailraft_error *err)
{
    uint8_t verdict[VERDICT_BYTES_MAX] = {VERDICT_GOOD};
    struct claim claim = claim_of(handshake, true);
    size_t count = count_proofs(handshake, true);
    for (size_t i = 0; handshake->ours->has_secret && i < count; i++)
        secret_prove(handshake->self->secret, handshake->shared_value + (int)i, &claim, sizeof claim,
                     verdict + 1 + i * SECRET_PROOF_BYTES);
    return write_part(handshake->stream, verdict, 1 + count * SECRET_PROOF_BYTES, err);
}

static void refuse(const struct handshake *handshake, enum verdict reason)
{
    struct mailraft_error ignored;
    uint8_t verdict[VERDICT_BYTES] = {(uint8_t)reason};
    write_part(handshake->stream, verdict, sizeof verdict, &ignored);
}

/* Checks that the settings of both ends fit. The other end sees a mismatch in our hello, so we send no verdict. */
static bool check_settings(const struct handshake *handshake, struct mailraft_error *err)
{
    const struct hello *ours = handshake->ours, *theirs = handshake->theirs;
    if (stream_tls(handshake->stream) == NULL && ours->needs_tls)
        return error_raise(err, &PROTOCOL_ERROR, "it does not use TLS, and this node needs it");
    if (stream_tls(handshake->stream) == NULL && theirs->needs_tls)
        return error_raise(err, &PROTOCOL_ERROR, "it needs TLS, and this node does not use it");
    if (ours->is_secret_drawn || theirs->is_secret_drawn)
        return error_raise(err, &PROTOCOL_ERROR,
                           "node %" PRId32
                           " has a password but no cluster.secret, so it accepts no other nodes; add the "
                           "same cluster.secret to both configs, and send SIGHUP to both nodes",
                           ours->is_secret_drawn ? ours->sender : theirs->sender);
    return ours->has_secret == theirs->has_secret ||
           error_raise(err, &PROTOCOL_ERROR, "it has %s cluster.secret, and this node has %s",
                       theirs->has_secret ? "a" : "no", ours->has_secret ? "one" : "none");
}

static bool check_host(const struct handshake *handshake, struct mailraft_error *err)
{
    const struct tls_socket *tls = stream_tls(handshake->stream);
    struct hints known;
    speaker_find_known(handshake->self, handshake->theirs, &known);
    for (int i = 0; i < known.count; i++)
        if (tls == NULL || tls_names(tls, known.list[i].host))
            return true;
    refuse(handshake, VERDICT_WRONG_HOST);
    return error_raise(err, &PROTOCOL_ERROR, "its certificate does not name %s, the host of member %" PRId32,
                       known.list[0].host, handshake->theirs->sender);
}

/* Returns whether one of the other end's proofs fits a value of our secret, and notes that value. */
static bool find_shared_value(struct handshake *handshake, const uint8_t *proofs, size_t count)
{
    struct claim claim = claim_of(handshake, false);
    for (size_t i = 0; i < count; i++)
        if (secret_verify(handshake->self->secret, &claim, sizeof claim, proofs + i * SECRET_PROOF_BYTES,
                          &handshake->shared_value))
            return true;
    return false;
}

static bool hear_verdict(struct handshake *handshake, struct mailraft_error *err)
{
    uint8_t verdict[VERDICT_BYTES_MAX];
    int64_t deadline_us = clock_now_us() + HANDSHAKE_US;
    if (!read_part(handshake->stream, verdict, VERDICT_BYTES, deadline_us, handshake->stop, err))
        return false;
    if (verdict[0] == VERDICT_WRONG_HOST)
        return error_raise(err, &PROTOCOL_ERROR,
                           "it refuses our certificate, which does not name the host by which it knows this node");
    size_t count = verdict[0] == VERDICT_GOOD ? count_proofs(handshake, false) : 1;
    if (count > 1 && !read_part(handshake->stream, verdict + VERDICT_BYTES, (count - 1) * SECRET_PROOF_BYTES,
                                deadline_us, handshake->stop, err))
        return false;
    if (verdict[0] == VERDICT_GOOD &&
        (!handshake->ours->has_secret || find_shared_value(handshake, verdict + 1, count)))
        return true;
    if (!handshake->calls)
        refuse(handshake, VERDICT_WRONG_PROOF);
    return error_raise(err, &PROTOCOL_ERROR, "it has another cluster.secret than this node");
}

bool handshake_needs_proofs(const struct handshake *handshake)
{
    const struct hello *ours = handshake->ours, *theirs = handshake->theirs;
    return stream_tls(handshake->stream) != NULL || ours->has_secret || theirs->has_secret || ours->needs_tls ||
           theirs->needs_tls;
}

bool handshake_authenticate(struct handshake *handshake, struct mailraft_error *err)
{
    if (!check_settings(handshake, err))
        return false;
    if (handshake->calls)
        return check_host(handshake, err) && handshake_approve(handshake, err) && hear_verdict(handshake, err);
    return hear_verdict(handshake, err) && check_host(handshake, err);
}
