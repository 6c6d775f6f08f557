/* mailraft-relay - a network between nodes that tests can break: with delays, cuts, stalls and broken connections. It
 * needs no root.
 *
 * The program reads orders on standard input, one per line (orders.h lists them), and answers each with one line on
 * standard output: "ok", "ok ADDRESS" or "error REASON". The process that gives the orders must read the answers,
 * because the relay carries nothing while it cannot write one. When standard input ends, the relay ends, and all
 * connections through it. An example with three nodes:
 *
 *     wire 1 2 127.0.0.1:7102     ok 127.0.0.1:41234     node 1 must connect to port 41234 to reach node 2
 *     wire 2 1 127.0.0.1:7101     ok 127.0.0.1:39876     mailraftd --reach 1=127.0.0.1:39876 node2.json
 *     ...                                                (six wires in all)
 *     cut 1 all                   ok                     node 1 is cut off
 *     delay 2 3 50 10             ok                     50 to 60 ms in each direction between 2 and 3
 *     break 2 3                   ok                     their connections end with an RST
 *     heal                        ok                     the network works again
 *
 * bin/cluster puts a relay between its nodes, and so do the tests with real processes. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "net/stream.h"
#include "relay/orders.h"

static const char USAGE[] =
    "usage: mailraft-relay\n"
    "       mailraft-relay --help | --version\n"
    "\n"
    "A TCP proxy for tests: forwards connections between nodes, and injects network faults.\n"
    "Reads one command per line from standard input:\n"
    "\n"
    "  wire A B TARGET [LISTEN]        let node A reach node B through the relay. TARGET is B's real address.\n"
    "                                  A must connect to LISTEN. Without LISTEN, the reply gives the address\n"
    "  hold PORT                       reserve this port on 127.0.0.1 for a node, so that no other relay takes it\n"
    "  cut A B [oneway]                drop all traffic, but keep the connections open\n"
    "  delay A B MS [JITTER] [oneway]  delay traffic by MS milliseconds, plus up to JITTER more. 0: no delay\n"
    "  slow A B BYTES [oneway]         limit each connection to BYTES per second. 0: no limit\n"
    "  stall A B                       stop reading what A sends to B over existing connections\n"
    "  unstall A B                     resume reading after stall\n"
    "  break A B                       reset the existing connections\n"
    "  vanish A B                      stop responding on existing connections, as if both hosts had lost power\n"
    "  heal [A B]                      remove all cuts, delays, limits and stalls, everywhere or between A and B\n"
    "\n"
    "A and B are node ids, or \"all\". With \"oneway\", only traffic from A to B is affected. Each command gets a\n"
    "one-line reply: \"ok\", \"ok ADDRESS\" or \"error REASON\". The relay exits when its standard input is closed.\n"
    "\n"
    "Example:\n"
    "    wire 1 2 127.0.0.1:7102\n"
    "    delay 1 2 50\n";

struct input {
    char line[ORDERS_LINE_MAX + 2]; /* the beginning of the next line: one byte more than allowed, and a zero */
    size_t size;                    /* how many of its bytes have come */
    bool ended;
};

__attribute__((format(printf, 1, 2))) static int die(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    fputs("mailraft-relay: ", stderr);
    vfprintf(stderr, format, arguments);
    fputc('\n', stderr);
    va_end(arguments);
    return 1;
}

/* Opens /dev/null for each standard descriptor that is missing. Otherwise one of our own sockets could get its number,
 * and the relay would wait there for orders. */
static bool fill_standard_descriptors(void)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
        if (fcntl(fd, F_GETFD) < 0 && open("/dev/null", O_RDWR) != fd)
            return false;
    return true;
}

/* Carries out the line that has come. Returns false if the answer cannot be written. */
static bool answer_line(struct relay *relay, struct input *input)
{
    char answer[ORDERS_ANSWER_MAX];
    input->line[input->size] = '\0';
    input->size = 0;
    fputs(orders_obey(relay, input->line, answer), stdout);
    return fflush(stdout) == 0;
}

/* Reads what has come, and answers each complete line. At the end of the input, a line without a newline is complete,
 * too. */
static bool read_orders(struct relay *relay, struct input *input)
{
    char bytes[4096];
    ssize_t got = read(STDIN_FILENO, bytes, sizeof bytes);
    if (got < 0)
        return errno == EINTR || errno == EAGAIN;
    input->ended = got == 0;
    for (ssize_t i = 0; i < got; i++) {
        if (bytes[i] == '\n') {
            if (!answer_line(relay, input))
                return false;
        } else if (input->size < sizeof input->line - 1) { /* the rest of a line that is too long is dropped */
            input->line[input->size++] = bytes[i] != '\0' ? bytes[i] : '?';
        }
    }
    return !input->ended || input->size == 0 || answer_line(relay, input);
}

/* Waits until there is input, or something to do for the relay. Returns whether there is input. */
static bool wait_for_input(const struct relay *relay)
{
    struct pollfd fds[] = {{.fd = STDIN_FILENO, .events = POLLIN}, {.fd = relay_fd(relay), .events = POLLIN}};
    int64_t next_us = relay_next_us(relay), now_us = clock_now_us();
    int64_t left_us = next_us > now_us ? next_us - now_us : 0;
    struct timespec limit = {.tv_sec = left_us / 1000000, .tv_nsec = left_us % 1000000 * 1000};
    return ppoll(fds, 2, next_us == CLOCK_NEVER ? NULL : &limit, NULL) > 0 && fds[0].revents != 0;
}

static int run(struct relay *relay)
{
    struct input input = {.size = 0};
    while (!input.ended) {
        if (wait_for_input(relay) && !read_orders(relay, &input))
            return die("Couldn't read standard input or write to standard output: %s", strerror(errno));
        relay_turn(relay);
    }
    return 0;
}

int main(int count, char **arguments)
{
    if (!fill_standard_descriptors())
        return die("Couldn't open /dev/null for a missing standard descriptor: %s", strerror(errno));
    if (count == 2 && strcmp(arguments[1], "--help") == 0)
        return fputs(USAGE, stdout) < 0 || fflush(stdout) != 0;
    if (count == 2 && strcmp(arguments[1], "--version") == 0)
        return puts("mailraft-relay " MAILRAFT_VERSION) < 0 || fflush(stdout) != 0;
    if (count > 1) {
        die("unexpected arguments; see mailraft-relay --help");
        return 2;
    }
    sigaction(SIGPIPE, &(struct sigaction){.sa_handler = SIG_IGN}, NULL);
    stream_raise_file_limit();
    struct mailraft_error err;
    struct relay *relay = relay_new(&err);
    if (relay == NULL)
        return die("%s", err.message);
    int status = run(relay);
    relay_free(relay);
    return status;
}
