/* wires.h - the simulated network. Each node has a network namespace with a virtual network card. The clients are in
 * our own namespace. A bridge connects all.
 *
 * Counting: simultaneous faults are counted. A link works again when the last fault that cuts it has ended. Changes
 *           have no effect before wires_apply().
 * Ends:     1 to count are the nodes, and 0 stands for the clients. Packets are dropped where they arrive, so the
 *           sender does not notice.
 * Tools:    ip, iptables-restore and tc. */
#ifndef CHAOS_WIRES_H
#define CHAOS_WIRES_H

#include "chaos/sandbox.h"

enum wires_fault {
    WIRES_CUT,   /* no packet arrives */
    WIRES_LOSS,  /* a tenth of the packets is lost */
    WIRES_RESET, /* connections are reset when a packet arrives */
    WIRES_FAULTS
};

struct wires;

/* Returns NULL if the kernel or a tool lacks something. The tool has printed the reason. */
struct wires *wires_new(const struct sandbox *sandbox, int count);
void wires_free(struct wires *wires);

const char *wires_host(int end); /* the address of this end */

/* Changes one direction. by: 1 to begin a fault, -1 to end it. */
void wires_change(struct wires *wires, enum wires_fault fault, int from, int to, int by);
/* Unplugs a node's network card, so nothing leaves or arrives. by: like above. */
void wires_unplug(struct wires *wires, int node, int by);
/* Makes a node's link so slow that urgent messages wait for others. by: like above. */
void wires_choke(struct wires *wires, int node, int by);

void wires_apply(struct wires *wires);

#endif
