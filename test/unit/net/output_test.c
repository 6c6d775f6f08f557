#include "net/output.h"

#include <fcntl.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "sockets.h"

static struct mailraft_error err;
static struct output output;
static int ends[2]; /* output is sent into the first */

static void make_sockets(void)
{
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends), 0);
}

static void close_sockets(void)
{
    output_clear(&output);
    close(ends[0]);
    close(ends[1]);
}

TestSuite(output, .init = make_sockets, .fini = close_sockets);

/* Returns the byte that belongs at a position of the whole output. */
static uint8_t byte_at(size_t at)
{
    return (uint8_t)(at * 31 + at / 251);
}

/* Puts the next `size` bytes. at: the position of the first one. */
static void put(size_t *at, size_t size)
{
    uint8_t *bytes = malloc(size);
    for (size_t i = 0; i < size; i++)
        bytes[i] = byte_at(*at + i);
    output_put(&output, bytes, size);
    free(bytes);
    *at += size;
}

/* Reads `size` bytes, and checks that they are the next ones. */
static void get(size_t *at, size_t size)
{
    uint8_t *bytes = malloc(size);
    cr_assert_eq(plain_read(ends[1], bytes, size), size);
    for (size_t i = 0; i < size; i++)
        cr_assert_eq(bytes[i], byte_at(*at + i), "byte %zu", *at + i);
    free(bytes);
    *at += size;
}

Test(output, bytes_leave_in_the_order_in_which_they_were_put)
{
    size_t put_so_far = 0, got = 0;
    for (size_t size = 1; size < 3000; size += 7)
        put(&put_so_far, size);
    cr_assert_eq(output.bytes, put_so_far);
    while (got < put_so_far) {
        size_t before = output.bytes;
        cr_assert(output_send(&output, ends[0], NULL, &err));
        get(&got, before - output.bytes);
    }
    cr_assert_eq(output.bytes, 0u);
    cr_assert_null(output.first);
}

Test(output, bytes_that_the_socket_does_not_take_wait_and_others_can_follow)
{
    size_t put_so_far = 0, got = 0;
    put(&put_so_far, 3 * 1024 * 1024);
    cr_assert(output_send(&output, ends[0], NULL, &err));
    cr_assert_gt(output.bytes, 0u);
    put(&put_so_far, 1);
    put(&put_so_far, 100000);
    while (got < put_so_far) {
        get(&got, put_so_far - output.bytes - got);
        cr_assert(output_send(&output, ends[0], NULL, &err));
    }
    cr_assert_null(output.first);
}

Test(output, many_bytes_are_moved_between_others_and_leave_in_turns)
{
    size_t put_so_far = 0, got = 0;
    put(&put_so_far, 100);
    struct mailraft_buffer many = {.bytes = NULL}, few = {.bytes = NULL};
    for (; many.size < 3 * OUTPUT_TURN_BYTES; put_so_far++)
        mailraft_buffer_put(&many, &(uint8_t){byte_at(put_so_far)}, 1);
    for (; few.size < 100; put_so_far++)
        mailraft_buffer_put(&few, &(uint8_t){byte_at(put_so_far)}, 1);
    output_move(&output, &many);
    output_move(&output, &few);
    cr_assert_null(many.bytes);
    cr_assert_eq(few.size, 100u);
    put(&put_so_far, 100);
    cr_assert_eq(output.bytes, put_so_far);
    while (got < put_so_far) {
        size_t before = output.bytes;
        cr_assert(output_send(&output, ends[0], NULL, &err));
        cr_assert_leq(before - output.bytes, 2u * OUTPUT_TURN_BYTES); /* one call of the kernel may take more */
        get(&got, before - output.bytes);
    }
    cr_assert_null(output.first);
    buffer_fini(&few);
}

Test(output, a_broken_socket_is_a_network_error)
{
    size_t put_so_far = 0;
    close(ends[1]);
    ends[1] = -1;
    put(&put_so_far, 10);
    cr_assert_not(output_send(&output, ends[0], NULL, &err));
    cr_assert(error_is(&err, &NETWORK_ERROR));
    cr_assert_eq(output.bytes, 10u);
}

Test(output, an_empty_output_sends_nothing)
{
    cr_assert(output_send(&output, -1, NULL, &err));
}
