/* SPDX-License-Identifier: Apache-2.0 */
/*
 * links.h - replaces link.c and protection.c: links that count as encrypted, and have no socket
 *
 * A link keeps all that is sent, and never has anything unsent. The operation calls its events.
 *
 * Threads: one.
 */
#pragma once

#include "link/link.h"

struct Link {
	const LinkEvents *events;
	void             *data;
	char             *node_id, *told;
	GHashTable       *caps; /* of the other node: name -> value, which may be "" */
	GByteArray       *sent;
};

/* A link that another node has dialled. */
Link *links_new(const char *node_id, const char *caps);

/* The other node answers a link from link_dial(). */
void links_answer(Link *link, const char *node_id, const char *caps);

/* Decodes the next frame in `rest`, a part of what was sent. False: there is none. */
bool links_take_frame(VmqBytes *rest, Frame *frame);

/* Like links_take_frame(), but skips frames of other types. */
bool links_next_frame(VmqBytes *rest, FrameType type, Frame *frame);
