/* SPDX-License-Identifier: Apache-2.0 */
/*
 * subscribe.h - check subscriptions in the hook on_subscribe (hooks.h), and act for a hook's client
 *
 * Threads: the worker that called the hook, until the hook returns.
 * Memory:  the functions copy their arguments.
 */
#pragma once

#include <vibemq/hooks.h>

G_BEGIN_DECLS

/* The broker allocates this struct, so later versions can add members at its end. */
struct VmqSubscribe {
	const VmqClient *client;
	const char      *filter; /* with the client's mount point, without "$share/group/" */
	const char      *group;  /* the name of the shared subscription's group; NULL: none */

	/*
	 * The only member that on_subscribe may change. A higher value is ignored and logged.
	 * In on_unsubscribe, this member and the following ones are 0.
	 */
	uint8_t qos;

	bool is_new; /* the session has no subscription with this filter and group yet */

	/* The client may read only some of its topics, or none: see VmqAccess.is_tolerated. */
	bool is_restricted;
};

/*
 * Returns VMQ_DENY, for on_subscribe to return. An existing subscription stays as it was. `reason` must
 * be a failure that SUBACK can have, such as VMQ_REASON_NOT_AUTHORIZED, _TOPIC_FILTER_INVALID or
 * _QUOTA_EXCEEDED; any other becomes _IMPLEMENTATION_SPECIFIC. `why` is as in vmq_publish_refuse().
 */
VMQ_EXPORT VmqVerdict vmq_subscribe_refuse(VmqSubscribe *subscribe, VmqReason reason,
                                           const char *why);

/*
 * The following functions work only in on_client_online, on_subscribe, on_unsubscribe and on_publish,
 * for the client that the hook was given, and not for a will, an operator, a bridge or an export.
 * Topics and filters must begin with vmq_client_get_mount().
 *
 * They return VMQ_REASON_SUCCESS, or log and return a failure. That is _IMPLEMENTATION_SPECIFIC for
 * a wrong hook, thread or client, _TOPIC_NAME_INVALID, _TOPIC_FILTER_INVALID, _NOT_AUTHORIZED,
 * _QUOTA_EXCEEDED for a limit or a full disk, or _PROTOCOL_ERROR for an invalid QoS or property.
 *
 * If a later plugin or a limit refuses the filter of on_subscribe, the calls in that hook are undone:
 * their messages are dropped, and the subscriptions are as before. The calls of the refusing plugin stay.
 */

/*
 * Queues a message for this client alone. Only the topic, payload, properties, QoS and expiry of the
 * draft count. A full queue drops it like any other, although the call succeeds. A message from
 * on_subscribe comes before the filter's retained messages, unless the client is far behind or the
 * disk is full.
 *
 * The client needs no subscription. It needs the right to read the topic only if that matches the filter
 * of an on_subscribe with `is_restricted`, or if the message is read back from the disk or moves to
 * another node. In these last cases, a rights service must have granted a subscription that matches it.
 */
VMQ_EXPORT VmqReason vmq_client_send(const VmqClient *client, const VmqDraft *draft);

/*
 * Adds a subscription to the session, and sends its retained messages. An existing one stays unchanged.
 * "$share/group/" may come before the mount point. The client needs the right to subscribe; if a
 * rights service has to be asked, the call succeeds, and messages wait for the answer. After a no, the
 * subscription delivers nothing until the service grants it. Messages that other nodes get in the
 * first milliseconds can be missed. on_subscribe is not called.
 */
VMQ_EXPORT VmqReason vmq_client_subscribe(const VmqClient *client, const char *filter, uint8_t qos);

/* May also return VMQ_REASON_NO_SUBSCRIPTION_EXISTED. on_unsubscribe is not called. */
VMQ_EXPORT VmqReason vmq_client_unsubscribe(const VmqClient *client, const char *filter);

G_END_DECLS
