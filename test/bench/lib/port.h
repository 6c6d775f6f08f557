/* port.h - reserves a port of this machine for a program, also while that program is not running. */
#ifndef BENCH_PORT_H
#define BENCH_PORT_H

struct port {
    int holder; /* a bound socket that does not listen */
    int number; /* below the range from which the kernel assigns ports */
};

void port_hold(struct port *port);
void port_release(struct port *port);

#endif
