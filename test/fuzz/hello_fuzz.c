/* hello_fuzz.c - reads the first message of a connection, at both ends (mail/handshake.h, mail/hello.h). An accepted
 * message must be encoded to the same bytes again. Only a node of our cluster that wants to talk to us may get an
 * answer. If we have a secret, only the right proof admits it.
 *
 * Input: a hello, u8 flags (peer.h), and a verdict. The fuzzer cannot guess a proof, so the target makes a verdict as
 * the flags say, and combines it with the input's verdict by XOR. */
#include "fuzz.h"

#include <string.h>

#include "base/memory.h"
#include "mail/handshake.h"
#include "memory_stream.h"
#include "peer.h"

#define VERDICT_BYTES (1 + SECRET_PROOF_BYTES)

FUZZ_MARK(heard, "a hello that decodes");
FUZZ_MARK(accepted, "one that is answered");
FUZZ_MARK(answer, "one that is the answer to ours");
FUZZ_MARK(refused, "one that is not answered");
FUZZ_MARK(unreadable, "what is no hello");
FUZZ_MARK(proved, "a proof that is accepted");
FUZZ_MARK(forged, "one that is refused");

static struct speaker self, stranger; /* the stranger only has another secret */

static void set_up(void)
{
    struct mailbox_settings settings;

    if (self.id != 0)
        return;
    peer_configure(&settings);
    speaker_init(&self, &settings);
    secret_set(self.secret = secret_new(), "the secret of the cluster");
    secret_set(stranger.secret = secret_new(), "a guess");
}

static struct mailraft_buffer say(const struct hello *hello)
{
    struct stream *stream = memory_stream_new(NULL, 0);
    struct mailraft_buffer said = {.bytes = NULL};
    struct mailraft_error err;

    assert(handshake_say(stream, hello, &err));
    mailraft_buffer_put(&said, memory_stream_written(stream)->bytes, memory_stream_written(stream)->size);
    stream_close(stream);
    return said;
}

static bool hear(struct fuzz_input *input, struct hello *hello, struct mailraft_error *err)
{
    struct stream *stream = memory_stream_new(input->at, input->left);
    bool good = handshake_hear(stream, hello, fuzz_now_us + HANDSHAKE_US, NULL, err);

    input->at += input->left - memory_stream_left(stream);
    input->left = memory_stream_left(stream);
    stream_close(stream);
    return good;
}

static void check_said_again(const struct hello *hello)
{
    struct mailraft_buffer first = say(hello);
    struct hello again;
    struct mailraft_error err;

    bool good = hear(&(struct fuzz_input){first.bytes, first.size}, &again, &err);
    assert(good);
    struct mailraft_buffer second = say(&again);
    assert(first.size == second.size && memcmp(first.bytes, second.bytes, first.size) == 0);
    buffer_fini(&first);
    buffer_fini(&second);
}

static void check_accepted(const struct hello *hello, uint32_t version)
{
    assert(version >= VERSION_LOWEST && version <= VERSION_HIGHEST);
    assert(strcmp(hello->cluster_name, self.cluster_name) == 0);
    assert(hello->receiver == self.id && hello->sender != self.id);
    assert(hello->sender > 0);
    assert(hello->channel < CHANNEL_COUNT && hello->incarnation != 0 && hello->connection != 0);
}

/* Plays the other end. */
static void make_verdict(struct hello ours, const struct hello *theirs, unsigned flags, uint8_t verdict[VERDICT_BYTES])
{
    struct handshake other = {.stream = memory_stream_new(NULL, 0),
                              .self = flags & PROOF_OF_OTHER_SECRET ? &stranger : &self,
                              .calls = !(flags & WE_CALL) == !(flags & PROOF_FOR_OTHER_DIRECTION),
                              .ours = flags & PROOF_IS_OUR_OWN ? &ours : theirs,
                              .theirs = flags & PROOF_IS_OUR_OWN ? theirs : &ours};
    struct mailraft_error err;

    if (flags & PROOF_FOR_OTHER_CHALLENGE)
        ours.challenge[CHALLENGE_BYTES - 1]++;
    if (flags & PROOF_FOR_OTHER_MEMBER)
        ours.sender++;
    bool written = handshake_approve(&other, &err);
    assert(written && memory_stream_written(other.stream)->size == VERDICT_BYTES);
    memcpy(verdict, memory_stream_written(other.stream)->bytes, VERDICT_BYTES);
    stream_close(other.stream);
}

static bool admits(const struct hello *ours, const struct hello *theirs, bool calls, const uint8_t *verdict,
                   size_t size)
{
    struct handshake handshake = {memory_stream_new(verdict, size), &self, NULL, calls, ours, theirs, 0};
    struct mailraft_error err;
    bool admitted = !handshake_needs_proofs(&handshake) || handshake_authenticate(&handshake, &err);
    const struct mailraft_buffer *said = memory_stream_written(handshake.stream);

    assert(admitted || error_is(&err, &NETWORK_ERROR));
    for (size_t i = 1; !calls && i < said->size; i++) /* a caller must get nothing to guess the secret with */
        assert(said->bytes[i] == 0);
    stream_close(handshake.stream);
    return admitted;
}

static void check_verdict(struct hello *ours, const struct hello *theirs, struct fuzz_input *input)
{
    unsigned flags = (unsigned)fuzz_take(input, 1);
    uint8_t verdict[VERDICT_BYTES];
    size_t size = VERDICT_BYTES;
    const uint8_t *damage = fuzz_take_bytes(input, &size);
    bool is_right = size == VERDICT_BYTES && flags < PROOF_OF_OTHER_SECRET;

    ours->has_secret = !(flags & WE_HAVE_NO_SECRET);
    ours->needs_tls = flags & WE_NEED_TLS;
    make_verdict(*ours, theirs, flags, verdict);
    for (size_t i = 0; i < size; i++) {
        verdict[i] ^= damage[i];
        is_right = is_right && damage[i] == 0;
    }
    bool fits = !ours->needs_tls && !theirs->needs_tls && ours->has_secret == theirs->has_secret &&
                !(theirs->has_secret && theirs->is_secret_drawn);
    bool admitted = admits(ours, theirs, flags & WE_CALL, verdict, size);
    assert(admitted == (fits && (is_right || !ours->has_secret)));
    if (fits && ours->has_secret)
        fuzz_reach(*(admitted ? &proved : &forged));
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    struct fuzz_input input = {bytes, size};
    struct hello hello, ours;
    struct mailraft_error err;
    uint32_t version;

    set_up();
    fuzz_seam_reset();
    if (!hear(&input, &hello, &err)) {
        fuzz_reach(unreadable);
        assert(error_is(&err, &NETWORK_ERROR));
        return 0;
    }
    fuzz_reach(heard);
    check_said_again(&hello);
    if (!hello_check(&hello, &self, &version, &err)) {
        fuzz_reach(refused);
        assert(error_is(&err, &PROTOCOL_ERROR));
        return 0;
    }
    fuzz_reach(accepted);
    check_accepted(&hello, version);
    hello_make(&ours, &self, 2, CHANNEL_BULK, 7);
    if (hello_check_answer(&hello, &ours, &err)) {
        fuzz_reach(answer);
        assert(hello.sender == 2 && hello.channel == CHANNEL_BULK && hello.connection == 7);
    }
    hello.secret_count = hello.secret_count > 0; /* the other end that we play has one value */
    check_verdict(&ours, &hello, &input);
    return 0;
}
