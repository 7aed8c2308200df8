/* SPDX-License-Identifier: Apache-2.0 */
/* will.c - the Will Message of a client */
#include "session/will.h"

#include "base/clock.h"
#include "core/common/client.h"
#include "core/common/core.h"
#include "core/publish.h"
#include "session/will_outcome.h"

#include <string.h>

struct Will {
	VmqDraft  draft; /* points into `bytes` */
	VmqClient client;
	uint32_t  delay_s;
	bool      is_denied;
	uint64_t  newest; /* see publish_will() */

	WillOutcome   *outcome; /* NULL: nobody watches it */
	ConnectionName connection;
	char           bytes[];
};

static VmqBytes
copy(char **at, VmqBytes bytes)
{
	VmqBytes copied = {(const uint8_t *) *at, bytes.size};

	if (bytes.size > 0)
		memcpy(*at, bytes.data, bytes.size);
	*at += bytes.size;
	return copied;
}

Will *
will_new(const VmqDraft *draft, uint32_t delay_s)
{
	Will *will = g_malloc(sizeof(Will) + draft->topic.size + draft->properties.size +
	                      draft->payload.size + strlen(draft->client->id) + 1);
	char *at = will->bytes;

	will->draft = *draft;
	will->client = (VmqClient){.address = "-", .protocol = draft->client->protocol};
	will->draft.topic = copy(&at, draft->topic);
	will->draft.properties = copy(&at, draft->properties);
	will->draft.payload = copy(&at, draft->payload);
	will->client.id = memcpy(at, draft->client->id, strlen(draft->client->id) + 1);
	will->draft.client = &will->client;
	will->delay_s = delay_s;
	will->is_denied = false;
	will->newest = 0;
	will->outcome = NULL;
	will->connection = (ConnectionName){0};
	return will;
}

void
will_set_client(Will *will, const VmqClient *client)
{
	will->client.listener = client->listener;
	will->client.mount = client->mount;
	will->client.has_lost_data = client_has_own_grants(client);
	if (will->draft.retain && will->draft.stamp == 0)
		will->draft.stamp = clock_stamp_new();
}

void
will_set_connection(Will *will, ConnectionName name)
{
	will->connection = name;
}

VmqBytes
will_connection(const Will *will)
{
	if (will->connection.stamp == 0)
		return (VmqBytes){0};
	return (VmqBytes){(const uint8_t *) &will->connection, sizeof(will->connection)};
}

void
will_set_newest(Will *will, uint64_t newest)
{
	will->newest = newest;
	presence_end(&will->connection);
}

void
will_set_denied(Will *will, bool is_denied)
{
	will->is_denied = is_denied;
}

bool
will_is_denied(const Will *will)
{
	return will->is_denied;
}

WillOutcome *
will_watch(Will *will)
{
	if (will == NULL)
		return NULL;
	if (will->outcome == NULL) {
		will->outcome = g_atomic_rc_box_new(WillOutcome);
		*will->outcome = OUTCOME_DELAYED;
	}
	return g_atomic_rc_box_acquire(will->outcome);
}

void
will_settle(const Will *will, WillOutcome outcome)
{
	if (will != NULL && will->outcome != NULL && *will->outcome == OUTCOME_DELAYED)
		*will->outcome = outcome;
}

void
will_free(Will *will)
{
	will_settle(will, OUTCOME_DISCARDED);
	if (will != NULL && will->outcome != NULL)
		g_atomic_rc_box_release(will->outcome);
	g_free(will);
}

uint32_t
will_delay_s(const Will *will)
{
	return will->delay_s;
}

const VmqDraft *
will_draft(const Will *will)
{
	return &will->draft;
}

size_t
will_bytes(const Will *will)
{
	if (will == NULL)
		return 0;
	return sizeof(Will) + will->draft.topic.size + will->draft.properties.size +
	       will->draft.payload.size;
}

bool
will_publish(const Will *will, const char *username, VmqAddr publisher, bool is_kept)
{
	VmqDraft  draft = will->draft;
	VmqClient client = will->client;

	client.username = username;
	draft.client = &client;
	draft.publisher = publisher;
	draft.is_will = true;
	/* Without the client's data, the plugins would give it the benefit of the doubt. */
	if ((will->is_denied && client.has_lost_data) || !publish_is_allowed(&draft, &client)) {
		vmq_counter_add(core.counters.publishes_refused, 1);
		will_settle(will, OUTCOME_DENIED);
		return false;
	}
	if (presence_forbids_publishing(will->connection))
		return true;
	vmq_presence_set_connection(will_connection(will));
	publish_will(&draft, will->newest, is_kept);
	vmq_presence_set_connection((VmqBytes){0});
	vmq_counter_add(core.counters.wills, 1);
	will_settle(will, OUTCOME_PUBLISHED);
	return true;
}
