/* SPDX-License-Identifier: Apache-2.0 */
/* dialler.h - the link that this node dials to a peer, and dials again when it has ended */
#pragma once

#include "relay/links/accepted.h"

typedef struct Dialler Dialler;

typedef struct {
	LinkEvents link; /* get the peer; on_up only if it is the peer that has answered */
	void (*on_down)(Peer *peer, const Link *link); /* NULL: it has never been up */
	PeerFunc on_silence; /* a dial is left out, as the peer gives no sign of life */
} DiallerEvents;

typedef enum {
	DIAL_FAILED = 1,        /* the last dial has not led to a link */
	DIAL_REFUSED = 2,       /* its connection was refused */
	DIAL_ADDRESS_TAKEN = 4, /* another node has answered since the last sign of life */
} DialTrouble;

Dialler *dialler_new(Peer *peer, const DiallerEvents *events);
void     dialler_free(Dialler *dialler);

/* The address of the peer's listener. Dials it at once if it is new. */
void dialler_set_address(Dialler *dialler, const char *address);

void dialler_dial_now(Dialler *dialler); /* there is a sign that the peer is alive */
void dialler_probe(Dialler *dialler);    /* replaces a link that is up, unless it answers */
void dialler_drop(Dialler *dialler, VmqLogLevel level, const char *why); /* if there is a link */
void dialler_stop(Dialler *dialler); /* cancels the next dial or probe */

bool dialler_has_met(const Dialler *dialler, DialTrouble trouble);
void dialler_forget(Dialler *dialler, unsigned troubles);
bool dialler_is_hopeless(const Dialler *dialler); /* the next dial will probably fail, too */

const char *dialler_get_address(const Dialler *dialler); /* NULL: not known yet */
int64_t     dialler_get_uptime_ms(const Dialler *dialler);
Link       *dialler_get_link(const Dialler *dialler); /* also one that is not up yet */

Link *peer_get_dialled(const Peer *peer); /* NULL: it is not up */
bool  peer_has_links(const Peer *peer);   /* both ways */
bool  peer_has_any_link(const Peer *peer);

/* The dialled link, if there are links both ways, and they are encrypted. Else NULL. */
Link *peer_get_private_link(const Peer *peer);
