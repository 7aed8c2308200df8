/* SPDX-License-Identifier: Apache-2.0 */
/*
 * prediction.h - what the broker would answer to a client's PUBLISH or SUBSCRIBE
 *
 * A prediction applies the limits and rights that the packet would meet. It asks no service, runs neither
 * on_publish nor on_subscribe, and counts and logs nothing. It names whatever it cannot check that way.
 * The message in question is small and not retained.
 *
 * A client that is not connected has to log in first. It is checked at the listener of its session, or
 * else at each listener that would admit it.
 *
 * Threads: the worker of the session; without one, any worker.
 */
#pragma once

#include "session/inspect.h"

#include <vibemq/hooks.h>

/* In a set of QoS levels, QoS n is the bit 1 << n. */
#define QOS_SET_ALL 7u

/* The texts are static or interned, and NULL if they do not apply. */
typedef struct {
	const char *refusal;       /* why the packet is refused, whatever its QoS */
	const char *restriction;   /* why it is refused with some QoS, or with RETAIN */
	const char *login_refusal; /* why the client cannot connect; the rest is as if it could */
	const char *unchecked;     /* what may make the other members wrong */
	bool needs_service; /* the rights service decides, and none of its answers is known */

	/* Sets of QoS levels. If the listeners differ, a level may be both possible and refused. */
	unsigned possible_qos, refused_qos;
	unsigned unasked_qos; /* no answer of the rights service is known for these */

	/* For a client without a session: the mount point of one of its listeners, or NULL. */
	char *mount;
	bool  mount_varies;
} Prediction;

void prediction_clear(Prediction *prediction);

G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(Prediction, prediction_clear)

/* `topic` is a valid topic name or filter, as the client writes it. */
Prediction prediction_for_session(const Session *session, VmqAccessKind kind, const char *topic);

/*
 * The same without a session; `user` may be NULL. Whether there is a `refusal` does not depend on
 * mount points, as the operator may have written one into `topic`. If they matter, `unchecked` says so.
 */
Prediction prediction_for_names(const char *client_id, const char *user, VmqAccessKind kind,
                                const char *topic);

/* Sets only `login_refusal` and `unchecked`, for a session without a connection. */
Prediction prediction_for_login(const Session *session);

/* Which plugins may refuse or change any client's packet, or NULL. */
const char *prediction_name_hooks(VmqAccessKind kind);

/* Why the limits let no client publish to a topic, which has no mount point; or NULL. */
const char *prediction_check_topic(const char *topic);

/* Whether the Maximum Packet Size of a connected client has room for a message with this topic. */
bool prediction_fits(const VmqClient *client, const char *topic);

/* Returns both texts as one interned text. Either may be NULL. */
const char *prediction_join(const char *texts, const char *more);
