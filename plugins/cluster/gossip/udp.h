/* SPDX-License-Identifier: Apache-2.0 */
/*
 * udp.h - the socket for gossip
 *
 * Other nodes answer to the source address of a datagram, so datagrams are sent from the socket
 * that receives them.
 *
 * Threads: control.
 * Fails:   udp_new(), with the address and the system's reason.
 */
#pragma once

#include "gossip/node_id.h"

typedef struct Udp Udp;

typedef void (*UdpFunc)(VmqBytes datagram, const NodeAddress *from, void *data);

Udp *udp_new(const char *address, UdpFunc on_datagram, void *data, GError **error);
void udp_free(Udp *udp); /* accepts NULL */

/* Opens or closes [::] beside a socket at 0.0.0.0; not in a UdpFunc. A failure causes a warning. */
void udp_set_ipv6(Udp *udp, bool is_open);

void        udp_send(Udp *udp, VmqBytes datagram, const NodeAddress *to);
NodeAddress udp_get_address(const Udp *udp); /* as bound, with the port that the system chose */

/* The local address from which datagrams to `to` are sent; false if there is no route. */
bool udp_route_address(const NodeAddress *to, NodeAddress *from);
