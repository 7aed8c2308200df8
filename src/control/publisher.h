/* SPDX-License-Identifier: Apache-2.0 */
/*
 * publisher.h - finds out whether a given client may publish to a topic
 *
 * The command "may-publish" answers this on the node that has the client's session. The command
 * "why", which explains why a subscriber does not get a message, needs that answer on the
 * subscriber's node. It therefore runs "may-publish" on all nodes, with publisher_ask().
 */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand publisher_commands[];

typedef enum {
	/* No node has a session of this client, so `node` and `groups` are empty. */
	PUBLISHER_UNKNOWN,

	PUBLISHER_AWAY,
	PUBLISHER_CONNECTED,
} PublisherState;

/* What the nodes have answered about the publishing client. Strings that do not apply are NULL. */
typedef struct {
	PublisherState state;
	char          *node, *mount;
	char          *refusal; /* Why the client may not publish to the topic. */

	/* True if an external authorization service decides, and its answer is not cached. */
	bool is_unasked;

	char *hold; /* Why the client's node currently acknowledges no messages. */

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

PublisherAsk *publisher_ask(const char *client_id, const char *topic);

/* Returns the result, or NULL until all nodes have answered. */
const Publisher *publisher_get(const PublisherAsk *asking);

void publisher_ask_free(PublisherAsk *asking); /* accepts NULL */

/*
 * Returns why an offline client may not publish to `topic`, or NULL if it may. Any worker thread
 * may call it.
 */
const char *publisher_refuse_absent(const char *client_id, const char *username, const char *topic);

/* If it may: whether the rights service has to agree. */
bool publisher_needs_service(const char *client_id, const char *username, const char *topic);

/*
 * Returns the prefix that the mount point `mount` adds to a client's topics, or NULL if it adds
 * none, as for the broker's own bridges and exports.
 */
const char *publisher_get_prefix(const char *mount);
