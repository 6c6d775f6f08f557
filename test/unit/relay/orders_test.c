#include "relay/orders.h"

#include <stdio.h>

#include "unit/lib/turning.h"

static struct mailraft_error err;
static struct relay *relay;
static char answer[ORDERS_ANSWER_MAX];

static void init(void)
{
    relay = relay_new(&err);
    cr_assert_not_null(relay);
}

static void fini(void)
{
    relay_free(relay);
}

TestSuite(orders, .init = init, .fini = fini, .timeout = 120);

static void assert_answer(const char *line, const char *expected)
{
    char with_end[200];
    snprintf(with_end, sizeof with_end, "%s\n", expected);
    cr_assert_str_eq(orders_obey(relay, line, answer), with_end, "%s was answered %s", line, answer);
}

/* Adds wires between nodes 1 and 2, where nothing listens. */
static void add_wires(void)
{
    cr_assert_eq(strncmp(orders_obey(relay, "wire 1 2 127.0.0.1:1", answer), "ok 127.0.0.1:", 13), 0, "%s", answer);
    cr_assert_eq(strncmp(orders_obey(relay, "wire 2 1 [::1]:1", answer), "ok 127.0.0.1:", 13), 0, "%s", answer);
}

Test(orders, valid_orders_are_answered_ok)
{
    add_wires();
    assert_answer("cut 1 2", "ok");
    assert_answer("cut 2 1 oneway", "ok");
    assert_answer("  cut \t 2 all\r", "ok");
    assert_answer("delay 1 2 10", "ok");
    assert_answer("delay 1 2 10 5", "ok");
    assert_answer("delay 1 2 0.25 oneway", "ok");
    assert_answer("delay all all 600000 600000 oneway", "ok");
    assert_answer("slow 1 2 0", "ok");
    assert_answer("slow 1 2 999999999 oneway", "ok");
    assert_answer("stall 1 2", "ok");
    assert_answer("unstall 1 all", "ok");
    assert_answer("break all 2", "ok");
    assert_answer("vanish 2 1", "ok");
    assert_answer("heal 1 2", "ok");
    assert_answer("heal", "ok");
}

Test(orders, a_line_without_words_is_not_answered)
{
    cr_assert_str_eq(orders_obey(relay, "", answer), "");
    cr_assert_str_eq(orders_obey(relay, " \t ", answer), "");
}

Test(orders, invalid_orders_are_answered_with_the_reason_and_change_nothing)
{
    add_wires();
    assert_answer("frobnicate", "error unknown order \"frobnicate\": expected wire, hold, cut, delay, slow, stall, "
                                "unstall, break, vanish or heal");
    assert_answer(
        "oneway",
        "error unknown order \"oneway\": expected wire, hold, cut, delay, slow, stall, unstall, break, vanish or heal");
    assert_answer("cut", "error usage: cut A B [oneway]");
    assert_answer("cut 1", "error usage: cut A B [oneway]");
    assert_answer("cut oneway", "error usage: cut A B [oneway]");
    assert_answer("cut 1 2 3", "error usage: cut A B [oneway]");
    assert_answer("cut 1 2 oneway oneway", "error usage: cut A B [oneway]");
    assert_answer("break 1 2 oneway", "error usage: break A B");
    assert_answer("stall 1 2 oneway", "error usage: stall A B");
    assert_answer("heal 1", "error usage: heal [A B]");
    assert_answer("heal 1 2 3", "error usage: heal [A B]");
    assert_answer("heal oneway", "error usage: heal [A B]");
    assert_answer("delay 1 2", "error usage: delay A B MS [JITTER] [oneway]");
    assert_answer("delay 1 2 oneway", "error usage: delay A B MS [JITTER] [oneway]");
    assert_answer("delay 1 2 3 4 5", "error usage: delay A B MS [JITTER] [oneway]");
    assert_answer("delay 1 2 x", "error invalid delay \"x\": expected milliseconds from 0 to 600000");
    assert_answer("delay 1 2 -1", "error invalid delay \"-1\": expected milliseconds from 0 to 600000");
    assert_answer("delay 1 2 1e5", "error invalid delay \"1e5\": expected milliseconds from 0 to 600000");
    assert_answer("delay 1 2 nan", "error invalid delay \"nan\": expected milliseconds from 0 to 600000");
    assert_answer("delay 1 2 .", "error invalid delay \".\": expected milliseconds from 0 to 600000");
    assert_answer("delay 1 2 1.2.3", "error invalid delay \"1.2.3\": expected milliseconds from 0 to 600000");
    assert_answer("delay 1 2 1 600001", "error invalid delay \"600001\": expected milliseconds from 0 to 600000");
    assert_answer("slow 1 2", "error usage: slow A B BYTES [oneway]");
    assert_answer("slow 1 2 -1", "error invalid speed \"-1\": expected bytes per second from 0 to 999999999");
    assert_answer("slow 1 2 1000000000",
                  "error invalid speed \"1000000000\": expected bytes per second from 0 to 999999999");
    assert_answer("vanish 1 2 oneway", "error usage: vanish A B");
    assert_answer("cut 0 1", "error invalid id \"0\": expected a whole number from 1 to 2147483647");
    assert_answer("cut 1 2147483648", "error invalid id \"2147483648\": expected a whole number from 1 to 2147483647");
    assert_answer("cut 1x 2", "error invalid id \"1x\": expected a whole number from 1 to 2147483647");
    assert_answer("cut 1 3", "error there is no wire from 1 to 3");
    assert_answer("cut 1 1", "error there is no wire from 1 to 1");
    assert_answer("heal 3 all", "error there is no wire from 3 to all");
    assert_answer("wire 1 2", "error usage: wire A B TARGET [LISTEN]");
    assert_answer("wire 1 2 127.0.0.1:1 127.0.0.1:1 5", "error usage: wire A B TARGET [LISTEN]");
    assert_answer("wire all 2 127.0.0.1:1", "error invalid id \"all\": expected a whole number from 1 to 2147483647");
    assert_answer("wire 1 3 127.0.0.1",
                  "error invalid address \"127.0.0.1\": expected \"host:port\" or \"[ipv6]:port\"");
    assert_answer("wire 1 3 127.0.0.1:1 127.0.0.1:0",
                  "error invalid address \"127.0.0.1:0\": expected \"host:port\" or \"[ipv6]:port\"");
    assert_answer("wire 1 2 127.0.0.1:1", "error there is already a wire from 1 to 2");
    assert_answer("a b c d e f g h i j", "error too many words");
    cr_assert_eq(relay_next_us(relay), CLOCK_NEVER);
}

Test(orders, a_line_that_is_too_long_is_refused)
{
    char line[ORDERS_LINE_MAX + 100] = "heal";
    memset(line + 4, ' ', ORDERS_LINE_MAX - 4);
    assert_answer(line, "ok");
    line[ORDERS_LINE_MAX] = ' ';
    assert_answer(line, "error the line is too long");
}

static void turn(void)
{
    struct pollfd fd = {.fd = relay_fd(relay), .events = POLLIN};
    poll(&fd, 1, 1);
    relay_turn(relay);
}

Test(orders, a_wire_listens_at_the_address_in_its_answer)
{
    int holder;
    uint16_t port = port_hold(&holder);
    int listener = plain_listen(port, 1);
    char line[60];
    snprintf(line, sizeof line, "wire 7 8 127.0.0.1:%u", (unsigned)port);
    unsigned at = 0;
    cr_assert_eq(sscanf(orders_obey(relay, line, answer), "ok 127.0.0.1:%u", &at), 1, "%s", answer);
    int near = plain_connect((uint16_t)at);
    int far = turn_accept(listener, turn);
    assert_answer("cut 8 7 oneway", "ok");
    plain_write(near, "one", 3);
    turn_expect(far, "one", turn);
    plain_write(far, "two", 3);
    turn_expect_nothing(near, turn);
    close(near);
    close(far);
    close(listener);
    close(holder);
}

Test(orders, a_port_is_held_once_and_a_node_can_still_listen_there)
{
    int holder;
    uint16_t port = port_hold(&holder);
    char line[20], refusal[80];
    snprintf(line, sizeof line, "hold %u", (unsigned)port);
    snprintf(refusal, sizeof refusal, "error Couldn't bind to 127.0.0.1:%u: Address already in use", (unsigned)port);
    assert_answer(line, refusal);
    close(holder);
    assert_answer(line, "ok");
    assert_answer(line, refusal);
    close(plain_listen(port, 1));
    assert_answer("hold", "error usage: hold PORT");
    assert_answer("hold 65536", "error usage: hold PORT");
    assert_answer("hold 80x", "error usage: hold PORT");
}
