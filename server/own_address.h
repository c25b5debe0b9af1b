/* own_address.h: checks the addresses on which this member listens, before it does. */
#ifndef SERVER_OWN_ADDRESS_H
#define SERVER_OWN_ADDRESS_H

#include "server/call/state.h"

/* Waits for some time until this machine has the addresses of `listen` and `http`: DHCP, a VPN or a
 * name server may be late at boot. Warns if the name in `listen` leads only to loopback. */
void own_address_await(struct server *s);

#endif
