/* SPDX-License-Identifier: Apache-2.0 */
/*
 * publish.h - check, change, refuse or take a message in the hook on_publish (hooks.h)
 *
 * Threads: the worker that called the hook, until the hook returns.
 * Memory:  the functions copy their arguments. All bytes that the draft has pointed to stay valid
 *          until the hook returns, also after a change.
 * Fails:   the broker checks the changes when the hook has returned. If one is invalid, it refuses
 *          the message with Implementation specific error, and logs the name of the plugin.
 */
#pragma once

#include <vibemq/hooks.h>

G_BEGIN_DECLS

typedef enum {
	VMQ_PUBLISHER_CLIENT,   /* an MQTT client */
	VMQ_PUBLISHER_BRIDGE,   /* a bridge, or another user of vmq_stream_connect_inside() */
	VMQ_PUBLISHER_OPERATOR, /* the HTTP API, the console, or "vibemqctl publish" */
} VmqPublisherKind;

/* The broker allocates this struct, so later versions can add members at its end. */
struct VmqPublish {
	/*
	 * The message, with the changes of earlier plugins and of the functions below. Its topic
	 * begins with the client's mount point, and a Topic Alias is resolved. `is_will` is set for
	 * the will of a client that is connecting.
	 */
	const VmqDraft *draft;

	/* Never NULL. An operator has the identifier "$operator", and no user name or listener. */
	const VmqClient *client;
	VmqPublisherKind kind;
};

/*
 * on_publish returns this to take the message. The publisher gets Success, and the broker neither
 * stores nor delivers it. A will cannot be taken: it is kept, and an error is logged.
 */
#define VMQ_TAKE ((VmqVerdict) 5)

/*
 * Returns VMQ_DENY, for on_publish to return. `reason` must be a failure that PUBACK can have:
 * VMQ_REASON_UNSPECIFIED, _IMPLEMENTATION_SPECIFIC, _NOT_AUTHORIZED, _TOPIC_NAME_INVALID,
 * _PACKET_ID_IN_USE, _QUOTA_EXCEEDED or _PAYLOAD_FORMAT_INVALID. The first 200 bytes of `why`, which
 * may be NULL, go into the log and the trace, and except with Not authorized to the client.
 * Control characters and noncharacters become spaces.
 */
VMQ_EXPORT VmqVerdict vmq_publish_refuse(VmqPublish *publish, VmqReason reason, const char *why);

/*
 * The new topic must begin with vmq_client_get_mount(). Neither it nor the part after the mount
 * point may begin with "$". The client needs the right to publish to the old and to the new topic.
 */
VMQ_EXPORT void vmq_publish_set_topic(VmqPublish *publish, VmqBytes topic);

/* The limits for the messages of clients apply, such as limits.max_payload_size. */
VMQ_EXPORT void vmq_publish_set_payload(VmqPublish *publish, VmqBytes payload);

/* The message is authorized again. There is no such function for the QoS, which cannot change. */
VMQ_EXPORT void vmq_publish_set_retain(VmqPublish *publish, bool retain);

/* Sets the Message Expiry Interval in seconds; VMQ_NO_EXPIRY removes it. */
VMQ_EXPORT void vmq_publish_set_expiry(VmqPublish *publish, uint32_t expiry_s);

/* Replaces all properties. They are encoded as VmqDraft.properties says; no bytes remove them. */
VMQ_EXPORT void vmq_publish_set_properties(VmqPublish *publish, VmqBytes properties);

/* Adds it after the others, also if one has this name. Both are UTF-8 of at most 65,535 bytes. */
VMQ_EXPORT void vmq_publish_add_user_property(VmqPublish *publish, VmqBytes name, VmqBytes value);

G_END_DECLS
