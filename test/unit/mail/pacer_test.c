/* Tests the pacer with senders that always have more to send, over a path with one slow hop. */
#include "mail/pacer.h"

#include <inttypes.h>
#include <sys/param.h>

#include "check.h"

#define QUEUE_US     25000
#define PACKET_BYTES 1448
#define PACKETS_MAX  100000 /* in flight */
#define STEP_US      100
#define SECOND_US    INT64_C(1000000)

struct sender {
    struct pacer pacer;
    struct outflow outflow;
    struct packet {
        int64_t sent_us, acked_us;
        size_t bytes;
    } packets[PACKETS_MAX];
    size_t first, end;
};

static struct {
    int64_t now_us, free_us, bytes_per_second, distance_us;
    int64_t longest_queue_us; /* during the last run */
    int sender_count;
    struct sender senders[2];
} path = {.now_us = SECOND_US};

static void add_sender(void)
{
    struct sender *sender = &path.senders[path.sender_count++];
    pacer_begin(&sender->pacer, QUEUE_US);
    sender->outflow.packet_bytes = PACKET_BYTES;
    sender->outflow.round_trip_us = path.distance_us + MAX(0, path.free_us - path.now_us);
}

/* Returns the bytes that were acknowledged. */
static int64_t take_acknowledgements(struct sender *sender)
{
    int64_t bytes = 0;
    for (; sender->first < sender->end; sender->first++) {
        const struct packet *packet = &sender->packets[sender->first % PACKETS_MAX];
        if (packet->acked_us > path.now_us)
            break;
        sender->outflow.acked_bytes += packet->bytes;
        sender->outflow.unacked_bytes -= packet->bytes;
        sender->outflow.round_trip_us += (packet->acked_us - packet->sent_us - sender->outflow.round_trip_us) / 8;
        bytes += (int64_t)packet->bytes;
    }
    return bytes;
}

static void send_granted(struct sender *sender)
{
    pacer_look(&sender->pacer, sender->outflow, path.now_us);
    size_t granted = pacer_grant(&sender->pacer, SIZE_MAX / 2, path.now_us);
    pacer_sent(&sender->pacer, granted, path.now_us);
    sender->outflow.unacked_bytes += granted;
    for (size_t bytes; granted > 0; granted -= bytes) {
        bytes = MIN(granted, PACKET_BYTES);
        path.free_us = MAX(path.free_us, path.now_us) + (int64_t)bytes * SECOND_US / path.bytes_per_second;
        sender->packets[sender->end++ % PACKETS_MAX] =
            (struct packet){path.now_us, path.free_us + path.distance_us, bytes};
    }
}

/* Returns how much of the hop's speed was used, in percent. */
static int64_t run(int seconds)
{
    int64_t bytes = 0;
    path.longest_queue_us = 0;
    for (int64_t end_us = path.now_us + seconds * SECOND_US; path.now_us < end_us; path.now_us += STEP_US)
        for (struct sender *sender = path.senders; sender < path.senders + path.sender_count; sender++) {
            bytes += take_acknowledgements(sender);
            if (!sender->pacer.holds || path.now_us >= pacer_retry_us(&sender->pacer))
                send_granted(sender);
            path.longest_queue_us = MAX(path.longest_queue_us, path.free_us - path.now_us);
        }
    return 100 * bytes / (seconds * path.bytes_per_second);
}

static void open_path(int64_t bytes_per_second, int64_t distance_us)
{
    path.bytes_per_second = bytes_per_second;
    path.distance_us = distance_us;
    add_sender();
}

Test(pacer, fills_a_slow_path_and_keeps_its_queue_short)
{
    open_path(1250000, 200);
    cr_assert_geq(run(60), 95);
    cr_assert_lt(path.longest_queue_us, 2 * QUEUE_US, "%" PRId64 " us", path.longest_queue_us);
}

Test(pacer, fills_a_long_and_fast_path)
{
    open_path(12500000, 80000);
    run(3);
    cr_assert_geq(run(10), 90);
    cr_assert_lt(path.longest_queue_us, QUEUE_US + 80000);
}

Test(pacer, fills_a_path_again_that_has_become_longer_under_load)
{
    open_path(12500000, 200);
    run(2);
    path.distance_us = 80000;
    run(5);
    cr_assert_geq(run(10), 90);
}

Test(pacer, does_not_take_the_queue_of_another_connection_for_distance)
{
    open_path(1250000, 200);
    run(2);
    add_sender();
    run(3);
    cr_assert_geq(run(60), 95);
    cr_assert_lt(path.longest_queue_us, 3 * QUEUE_US, "%" PRId64 " us", path.longest_queue_us);
}

Test(pacer, holds_nothing_back_if_the_kernel_tells_nothing)
{
    struct pacer pacer;
    pacer_begin(&pacer, QUEUE_US);
    pacer_look(&pacer, (struct outflow){.acked_bytes = 0}, SECOND_US);
    cr_assert_eq(pacer_grant(&pacer, 1 << 30, SECOND_US), 1 << 30);
}
