/* SPDX-License-Identifier: Apache-2.0 */
/*
 * observers.h - how the folders above this one hear of peers and their frames
 *
 * A peer knows none of them. They register here before the first peer exists, and stay until the
 * last one is freed. Observers of an event are called in the order in which they have registered.
 *
 * Owner:   the cluster.        Threads: control.
 */
#pragma once

#include "link/link.h"

typedef struct Observers Observers;
typedef struct Peer      Peer;

typedef enum {
	PEER_EVENT_ADDED,
	PEER_EVENT_FREED,
	PEER_EVENT_EXPECTED,      /* it has no link yet, but the journal or gossip knows it */
	PEER_EVENT_SINK_OPENED,   /* messages are kept for it from now on */
	PEER_EVENT_DIALLED,       /* the link to it is up; answers may be lost with the last one */
	PEER_EVENT_DRAINED,       /* that link has sent what it had */
	PEER_EVENT_DIAL_ENDED,    /* it has ended, or has not come up */
	PEER_EVENT_ACCEPTED,      /* the peer has dialled a new link */
	PEER_EVENT_LINKS_CHANGED, /* one of its links has come or gone, or it has died or left */
	PEER_EVENT_HUNG_UP,       /* a link that it had dialled has ended */
	PEER_EVENT_INTEREST_TOLD, /* it has been sent all filters of this node */
	PEER_EVENT_ENDED,         /* it is dead or has stopped, and sends nothing more */
	PEER_N_EVENTS,
} PeerEvent;

/* Over which links a frame counts. Anybody can dial a link that is not encrypted. */
typedef enum { PEER_ANY_LINK, PEER_ENCRYPTED_LINK } PeerTrust;

typedef void (*PeerEventFunc)(Peer *peer, void *data);

/* The frame has come over `link`, which the peer has dialled. */
typedef void (*PeerFrameFunc)(Peer *peer, Link *link, const Frame *frame, void *data);

/*
 * A message of move_message.h. `number` is its place in the peer's stream; 0: none. It is
 * acknowledged when the workers have written what becomes of it (taking.h).
 */
typedef void (*PeerMoveFunc)(Peer *peer, uint64_t number, VmqBytes payload, void *data);

/* Gets such a message first. False: it is no MOVE_FORWARD. */
typedef bool (*PeerForwardFunc)(const Peer *sender, VmqBytes payload);

Observers *observers_new(void);
void       observers_free(Observers *observers);

void observers_add(Observers *observers, PeerEvent event, PeerEventFunc func, void *data);

/* Each type of frame has one handler at most, and so have the messages of moves. */
void observers_handle_frames(Observers *observers, FrameType type, PeerTrust trust,
                             PeerFrameFunc func, void *data);
void observers_handle_moves(Observers *observers, PeerForwardFunc on_forward, PeerMoveFunc func,
                            void *data);

/* For peers. What has no handler is ignored. */
void observers_tell(const Observers *observers, Peer *peer, PeerEvent event);
void observers_give_frame(const Observers *observers, Peer *peer, Link *link, const Frame *frame);
void observers_give_move(const Observers *observers, Peer *peer, uint64_t number, VmqBytes payload);
bool observers_give_forward(const Observers *observers, const Peer *peer, VmqBytes payload);
