/* orders.h - the text orders of the relay. Each order is one line, and gets one line as its answer: "ok", "ok ADDRESS"
 * or "error REASON".
 *
 *     wire A B TARGET [LISTEN]        let node A reach node B through the relay. TARGET is B's own address. A must
 *                                     connect to LISTEN, or to the address in the answer
 *     hold PORT                       keep a free port of 127.0.0.1 for a node, so that no other relay can hold it
 *     cut A B [oneway]                stop all traffic, but keep the connections open
 *     delay A B MS [JITTER] [oneway]  delay traffic by MS milliseconds, plus up to JITTER more. 0: no delay
 *     slow A B BYTES [oneway]         limit each connection to BYTES per second. 0: no limit
 *     stall A B                       stop reading what A sends to B over existing connections
 *     unstall A B                     read it again
 *     break A B                       reset the existing connections
 *     vanish A B                      stop answering on existing connections, as if both hosts had lost power
 *     heal [A B]                      end cuts, delays, limits and stalls, everywhere or between A and B
 *
 * A and B are ids of nodes, or "all", but a wire needs ids. With "oneway", only traffic from A to B is affected. An
 * address is "host:port" or "[ipv6]:port". Milliseconds may have a fraction. */
#ifndef RELAY_ORDERS_H
#define RELAY_ORDERS_H

#include "relay/relay.h"

#define ORDERS_LINE_MAX     1024 /* bytes, without the newline */
#define ORDERS_ANSWER_MAX   (MAILRAFT_ERROR_MESSAGE_MAX + 20)
#define ORDERS_DELAY_MS_MAX 600000

/* Carries out one line. Returns `answer`, which ends with a newline, or is empty if the line has no words. */
const char *orders_obey(struct relay *relay, const char *line, char answer[ORDERS_ANSWER_MAX]);

#endif
