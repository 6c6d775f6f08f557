/* address.h - compares addresses, and tells local ones from others, by their text alone. Names are not looked up,
 * because the answer may change, and may differ from machine to machine. */
#ifndef CONFIG_ADDRESS_H
#define CONFIG_ADDRESS_H

#include "base/cargo/member.h"

/* Returns whether two addresses are the same, although they may be written in different ways: an IPv6 address in long
 * or short form, an IPv4 address as IPv6, a name in capitals. */
bool address_same(const struct address *one, const struct address *other);

/* Returns whether only this machine can reach the address: "localhost", or any address of the loopback interface. */
bool address_is_loopback(const struct address *address);

/* Returns whether the address can belong to a single machine. False for 0.0.0.0 and ::, which mean all addresses of
 * the machine that uses them, and for multicast and broadcast. */
bool address_is_one_machine(const struct address *address);

#endif
