#include "mail/handshake.h"

#include "base/bytes.h"
#include "base/clock.h"
#include "base/memory.h"
#include "mail/wire.h"
#include "sockets.h"
#include "unit/lib/post.h"

static struct mailraft_error err;

static struct stream *listener, *caller, *called;
static struct bell stop;

/* Makes one connection, whose ends are `caller` and `called`. */
static void connect_both(void)
{
    post_open();
    struct endpoint endpoint;
    endpoint = (struct endpoint){.v4 = loopback(post_port(1)), .size = sizeof endpoint.v4};
    listener = stream_listen(&endpoint, false, "here", &err);
    cr_assert_not_null(listener, "%s", err.message);
    cr_assert(bell_init(&stop, &err), "%s", err.message);
    caller = stream_connect(&endpoint, CLOCK_NEVER, &stop, &err);
    cr_assert_not_null(caller, "%s", err.message);
    called = stream_accept(listener, &err);
    cr_assert_not_null(called, "%s", err.message);
}

static void close_both(void)
{
    stream_close(caller);
    stream_close(called);
    stream_close(listener);
    bell_fini(&stop);
    post_close();
}

TestSuite(handshake, .init = connect_both, .fini = close_both, .timeout = 120);

Test(handshake, hellos_arrive_as_they_were_sent)
{
    for (uint64_t connection = 1; connection <= 2; connection++) {
        struct hello hello = post_hello(connection);
        cr_assert(handshake_say(caller, &hello, &err), "%s", err.message);
    }
    for (uint64_t connection = 1; connection <= 2; connection++) {
        struct hello said = post_hello(connection);
        struct hello heard;
        cr_assert(handshake_hear(called, &heard, CLOCK_NEVER, NULL, &err), "%s", err.message);
        cr_assert_str_eq(heard.cluster_name, said.cluster_name);
        cr_assert_eq(heard.sender, 2);
        cr_assert_eq(heard.receiver, 1);
        cr_assert_eq(heard.connection, connection);
        cr_assert_eq(heard.incarnation, said.incarnation);
        cr_assert_arr_eq(heard.data_id.bytes, said.data_id.bytes, DATA_ID_SIZE);
        cr_assert_eq(heard.members_checksum, said.members_checksum);
    }
}

/* Sends a hello without its last byte. */
static void say_too_little(void)
{
    struct hello hello = post_hello(1);
    struct frame *frame = wire_write_hello(&hello);
    size_t written;
    cr_assert(stream_write_some(caller, frame->bytes, frame->size - 1, &written, &err), "%s", err.message);
    cr_assert_eq(written, frame->size - 1);
    frame_free(frame);
}

Test(handshake, a_hello_that_is_not_complete_in_time_is_refused)
{
    say_too_little();
    struct hello hello;
    cr_assert_not(handshake_hear(called, &hello, clock_now_us() + 20000, NULL, &err));
    cr_assert(error_is(&err, &PROTOCOL_ERROR));
    cr_assert_str_eq(err.message, "it sent no complete hello within one second");
}

Test(handshake, the_bell_ends_the_wait)
{
    bell_ring(&stop);
    struct hello hello;
    cr_assert_not(handshake_hear(called, &hello, CLOCK_NEVER, &stop, &err));
}

Test(handshake, a_connection_that_ends_within_a_hello_is_no_protocol_error)
{
    say_too_little();
    stream_shutdown(caller);
    struct hello hello;
    cr_assert_not(handshake_hear(called, &hello, CLOCK_NEVER, NULL, &err));
    cr_assert(error_is(&err, &NETWORK_ERROR));
    cr_assert_not(error_is(&err, &PROTOCOL_ERROR), "%s", err.message);
}

Test(handshake, a_frame_that_is_too_large_for_a_hello_is_refused)
{
    uint8_t head[WIRE_HEAD_BYTES] = {0};
    bytes_put_u32(head, WIRE_HELLO_BYTES_MAX); /* the four bytes of the length itself make it too large */
    size_t written;
    cr_assert(stream_write_some(caller, head, sizeof head, &written, &err), "%s", err.message);
    struct hello hello;
    cr_assert_not(handshake_hear(called, &hello, CLOCK_NEVER, NULL, &err));
    cr_assert(error_is(&err, &PROTOCOL_ERROR));
    cr_assert_str_eq(err.message, "a frame of 4100 bytes is over the limit of 4096");
}

/* Member 2 has called member 1. Returns whether member 1 accepts the proof that `prover` makes. */
static bool is_accepted(const struct hello *one, const struct hello *two, struct handshake prover)
{
    prover.stream = caller;
    prover.self = post_two();
    cr_assert(handshake_approve(&prover, &err), "%s", err.message);
    return handshake_authenticate(&(struct handshake){called, post_two(), NULL, false, one, two, 0}, &err);
}

Test(handshake, a_proof_cannot_be_replayed_reflected_or_passed_on)
{
    struct secret *secret = post_two()->secret = secret_new();
    secret_set(secret, "sesame");
    struct hello one = post_hello(1), earlier_one = post_hello(1), two = post_hello(1), three = one;
    one.sender = earlier_one.sender = 1;
    three.sender = 3;
    const struct handshake wrong[] = {
        {.calls = true, .ours = &two, .theirs = &earlier_one}, {.calls = true, .ours = &one, .theirs = &two},
        {.calls = false, .ours = &one, .theirs = &two},        {.calls = false, .ours = &two, .theirs = &one},
        {.calls = true, .ours = &two, .theirs = &three},
    };
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        cr_assert_not(is_accepted(&one, &two, wrong[i]), "proof %zu", i);
        cr_assert_str_eq(err.message, "it has another cluster.secret than this node");
    }
    cr_assert(is_accepted(&one, &two, (struct handshake){.calls = true, .ours = &two, .theirs = &one}));
    secret_free(secret);
}

struct handshake_end {
    const char *values[SECRET_VALUES_MAX + 1];
    bool is_old; /* its hello does not count the values */
};

static void set_values(struct secret *secret, const struct handshake_end *end)
{
    int count = 0;
    while (end->values[count] != NULL)
        count++;
    secret_set_all(secret, end->values, count);
}

static struct hello hello_of(struct secret *secret, const struct handshake_end *end)
{
    set_values(secret, end);
    struct hello hello = post_hello(1);
    if (end->is_old)
        hello.secret_count = 0;
    return hello;
}

Test(handshake, the_ends_need_one_value_of_the_secret_in_common)
{
    static const struct {
        struct handshake_end caller, acceptor;
        bool fits;
    } PAIRS[] = {
        {{.values = {"a", "b"}}, {.values = {"a"}}, true},
        {{.values = {"a", "b"}}, {.values = {"b"}}, true},
        {{.values = {"b"}}, {.values = {"a", "b"}}, true},
        {{.values = {"a", "b", "c", "d"}}, {.values = {"e", "f", "g", "d"}}, true},
        {{.values = {"a", "b"}}, {.values = {"a"}, .is_old = true}, true},
        {{.values = {"b"}, .is_old = true}, {.values = {"a", "b"}}, true},
        {{.values = {"a", "b"}}, {.values = {"c", "d"}}, false},
    };
    struct secret *secret = post_two()->secret = secret_new();
    for (size_t i = 0; i < sizeof PAIRS / sizeof *PAIRS; i++) {
        struct hello one = hello_of(secret, &PAIRS[i].acceptor), two = hello_of(secret, &PAIRS[i].caller);
        one.sender = 1;
        struct handshake calling = {caller, post_two(), NULL, true, &two, &one, 0};
        struct handshake accepting = {called, post_two(), NULL, false, &one, &two, 0};
        cr_assert(handshake_approve(&calling, &err), "%s", err.message);
        set_values(secret, &PAIRS[i].acceptor);
        cr_assert_eq(handshake_authenticate(&accepting, &err), PAIRS[i].fits, "pair %zu", i);
        if (!PAIRS[i].fits)
            continue;
        cr_assert(handshake_approve(&accepting, &err), "%s", err.message);
        set_values(secret, &PAIRS[i].caller);
        cr_assert(handshake_authenticate(&calling, &err), "pair %zu: %s", i, err.message);
        /* That call has sent the caller's verdict again. The acceptor must take all of it, and no more. */
        set_values(secret, &PAIRS[i].acceptor);
        cr_assert(handshake_authenticate(&accepting, &err), "pair %zu: %s", i, err.message);
    }
    secret_free(secret);
}
