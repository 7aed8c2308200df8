/* SPDX-License-Identifier: Apache-2.0 */
/*
 * presence.h - for a plugin that joins nodes: keeps late wills from subscribers
 *
 * In a cluster each connection of a client has a name of VMQ_CONNECTION_BYTES. A node delivers no will
 * once it knows that a later connection of the same client has published. So the plugin must send each
 * will with its connection, and tell other nodes which connections have published before it sends them
 * anything else.
 *
 * Threads: any worker.         Fails: never; malformed names are ignored.
 */
#pragma once

#include <vibemq/message.h>

#include <string.h>

G_BEGIN_DECLS

#define VMQ_CONNECTION_BYTES 16

/* The connection that has left this will. Empty: it is not known, or the message is no will. */
VMQ_EXPORT VmqBytes vmq_msg_get_connection(const VmqMsg *msg);

/*
 * As vmq_msg_new(), for a copy of `original`: that of a will is a will of the same connection. A copy
 * for a shared group keeps its place in the order of that group.
 */
VMQ_EXPORT VmqMsg *vmq_msg_new_copy(const VmqDraft *draft, const VmqMsg *original);

/* Drafts with `is_will` on this worker are of this connection, until a call with an empty one. */
VMQ_EXPORT void vmq_presence_set_connection(VmqBytes connection);

/*
 * The connections of this node that have begun to publish since the last call with this `position`,
 * which is 0 at first: the newest ones that fit into `max_bytes`. NULL: none. The caller frees them.
 */
VMQ_EXPORT GByteArray *vmq_presence_read(uint64_t *position, size_t max_bytes);

/* Takes what another node has read. `origin` is its name as in VmqDraft. */
VMQ_EXPORT void vmq_presence_add(const char *origin, VmqBytes connections);

#define VMQ_CLIENT_EVENTS "$SYS/brokers/"

/* The events `connected` and `disconnected` are the only topics below $SYS that other nodes get. */
static inline bool
vmq_topic_is_client_event(VmqBytes topic)
{
	size_t head = strlen(VMQ_CLIENT_EVENTS), tail = strlen("connected");

	return topic.size > head + tail && memcmp(topic.data, VMQ_CLIENT_EVENTS, head) == 0 &&
	       memcmp(topic.data + topic.size - tail, "connected", tail) == 0;
}

G_END_DECLS
