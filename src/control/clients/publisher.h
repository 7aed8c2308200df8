/* SPDX-License-Identifier: Apache-2.0 */
/*
 * publisher.h - finds out whether a given client may publish to a topic
 *
 * The command "may-publish" answers this on the node that has the client's session. The command
 * "why", which explains why a subscriber does not get a message, needs that answer on the
 * subscriber's node. It therefore runs "may-publish" on all nodes, with publisher_ask().
 */
#pragma once

#include "net/prediction.h"

#include <json-glib/json-glib.h>
#include <vibemq/control.h>

extern const VmqCommand publisher_commands[];

/* These add members to a line of "may-publish" or "may-subscribe". The remarks are its last ones. */
void publisher_put_decision(VmqAnswer *answer, const Prediction *prediction);
void publisher_put_remarks(VmqAnswer *answer, const Prediction *prediction);

typedef enum {
	PUBLISHER_UNKNOWN, /* No node has a session of this client, and nothing was checked. */
	PUBLISHER_NAMED,   /* The same, but the nodes have checked its identifier and user. */

	PUBLISHER_AWAY,
	PUBLISHER_CONNECTED,
} PublisherState;

/* What the nodes have answered about the publishing client. Strings that do not apply are NULL. */
typedef struct {
	PublisherState state;
	const char    *node, *mount;
	const char    *user; /* Of its session. */
	const char    *hold; /* Why the client's node currently acknowledges no messages. */

	/* Without a session, it is certain only if all nodes agree. */
	Prediction prediction;

	JsonObject *line; /* It owns the strings above. */

	/* The name and the error of the first node that failed to answer. */
	char *trouble;

	/*
	 * The number of sessions with this client identifier. The other members describe only one
	 * of them, a connected one if possible.
	 */
	unsigned n_found;

	/* The shared groups that match the topic and have a connected member on `node`. */
	GHashTable *groups;
} Publisher;

/*
 * A run of "may-publish" on all nodes. The control thread creates and frees it, and any worker
 * thread may read its result.
 */
typedef struct PublisherAsk PublisherAsk;

/* A client without a session is checked as `user`, with "" for none; if that is NULL, it is not checked. */
PublisherAsk *publisher_ask(const char *client_id, const char *user, const char *topic);

/* Returns the result, or NULL until all nodes have answered. */
const Publisher *publisher_get(const PublisherAsk *asking);

void publisher_ask_free(PublisherAsk *asking); /* accepts NULL */

/*
 * Returns the prefix that the mount point `mount` adds to a client's topics, or NULL if it adds
 * none, as for the broker's own bridges and exports.
 */
const char *publisher_get_prefix(const char *mount);
