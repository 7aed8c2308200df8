/* SPDX-License-Identifier: Apache-2.0 */
/*
 * publisher.h - the first half of the way of a message: may this client publish it, and where?
 *
 * The command may-publish answers that for the sessions of each worker. The command why needs the
 * answer at the receiver, which may be on another node, so it asks all nodes first.
 */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand publisher_commands[];

typedef enum {
	PUBLISHER_UNKNOWN, /* no node has such a client: `node` and `groups` say nothing */
	PUBLISHER_AWAY,
	PUBLISHER_CONNECTED,
} PublisherState;

/* What the nodes have said. Texts that do not apply are NULL. */
typedef struct {
	PublisherState state;
	char          *node, *mount;
	char          *refusal; /* why it may not publish there */
	bool is_unasked;        /* the rights service decides, and has not said anything lately */
	char          *hold;    /* why its node acknowledges nothing */
	char          *trouble; /* a node could not be asked */
	unsigned       n_found; /* sessions with this identifier; the other members are of one */
	GHashTable
		*groups; /* shared groups that want the topic and have a member connected there */
} Publisher;

/* A question to all nodes. Threads: control; any worker may read what it has found out. */
typedef struct PublisherAsk PublisherAsk;

PublisherAsk    *publisher_ask(const char *client_id, const char *topic);
const Publisher *publisher_get(const PublisherAsk *asking); /* NULL: not all have answered yet */
void             publisher_ask_free(PublisherAsk *asking);  /* accepts NULL */

/* Why a client that is not connected may not publish to `topic`; NULL: it may. Any worker. */
const char *publisher_refuse_absent(const char *client_id, const char *username, const char *topic);

/* What a listener puts before the topics of this session; NULL: nothing. */
const char *publisher_get_prefix(const char *mount);
