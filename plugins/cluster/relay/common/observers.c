/* SPDX-License-Identifier: Apache-2.0 */
/* observers.c - how the folders above this one hear of peers and their frames */
#include "relay/common/observers.h"

typedef struct {
	PeerEventFunc func;
	void         *data;
} Observer;

typedef struct {
	PeerFrameFunc func;
	void         *data;
	PeerTrust     trust;
} Handler;

struct Observers {
	GArray         *of_events[PEER_N_EVENTS]; /* of Observer */
	Handler         of_frames[FRAME_N_TYPES];
	PeerForwardFunc on_forward;
	PeerMoveFunc    on_move;
	void           *move_data;
};

Observers *
observers_new(void)
{
	Observers *observers = g_new0(Observers, 1);

	for (unsigned i = 0; i < PEER_N_EVENTS; i++)
		observers->of_events[i] = g_array_new(FALSE, FALSE, sizeof(Observer));
	return observers;
}

void
observers_free(Observers *observers)
{
	for (unsigned i = 0; i < PEER_N_EVENTS; i++)
		g_array_unref(observers->of_events[i]);
	g_free(observers);
}

void
observers_add(Observers *observers, PeerEvent event, PeerEventFunc func, void *data)
{
	Observer observer = {func, data};

	g_assert(event < PEER_N_EVENTS);
	g_array_append_val(observers->of_events[event], observer);
}

void
observers_handle_frames(Observers *observers, FrameType type, PeerTrust trust, PeerFrameFunc func,
                        void *data)
{
	g_assert(type < FRAME_N_TYPES && observers->of_frames[type].func == NULL);
	observers->of_frames[type] = (Handler){func, data, trust};
}

void
observers_handle_moves(Observers *observers, PeerForwardFunc on_forward, PeerMoveFunc func,
                       void *data)
{
	g_assert(observers->on_move == NULL);
	observers->on_forward = on_forward;
	observers->on_move = func;
	observers->move_data = data;
}

void
observers_tell(const Observers *observers, Peer *peer, PeerEvent event)
{
	const GArray *all = observers->of_events[event];

	for (guint i = 0; i < all->len; i++) {
		const Observer *observer = &g_array_index(all, Observer, i);

		observer->func(peer, observer->data);
	}
}

void
observers_give_frame(const Observers *observers, Peer *peer, Link *link, const Frame *frame)
{
	const Handler *handler;

	g_assert(frame->type < FRAME_N_TYPES); /* frame_decode() refuses others */
	handler = &observers->of_frames[frame->type];
	if (handler->func != NULL &&
	    (handler->trust == PEER_ANY_LINK || link_get_key_name(link) != NULL))
		handler->func(peer, link, frame, handler->data);
}

void
observers_give_move(const Observers *observers, Peer *peer, uint64_t number, VmqBytes payload)
{
	if (observers->on_move != NULL)
		observers->on_move(peer, number, payload, observers->move_data);
}

bool
observers_give_forward(const Observers *observers, const Peer *peer, VmqBytes payload)
{
	return observers->on_forward != NULL && observers->on_forward(peer, payload);
}
