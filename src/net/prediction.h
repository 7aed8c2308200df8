/* SPDX-License-Identifier: Apache-2.0 */
/*
 * prediction.h - what the broker would answer to a client's PUBLISH or SUBSCRIBE
 *
 * A prediction applies the limits and rights that the packet would meet. It asks no service, runs neither
 * on_publish nor on_subscribe, and counts and logs nothing. It names whatever it cannot check that way.
 * The message in question is small and not retained.
 *
 * A client that is not connected has to log in first. It is checked at the listener of its session, or
 * else at each listener that would admit it. If those disagree, the prediction is not certain.
 *
 * Threads: the worker of the session; without one, any worker.
 */
#pragma once

#include "session/inspect.h"

#include <vibemq/hooks.h>

/* The texts are static or interned, and NULL if they do not apply. */
typedef struct {
	const char *refusal;       /* why the packet is refused, whatever its QoS */
	const char *restriction;   /* why it is refused with `refused_qos`, or else with RETAIN */
	const char *login_refusal; /* why the client cannot connect; the rest is as if it could */
	const char *unchecked;     /* what may make the other members wrong */

	/* Lists of QoS levels in rising order, such as "1,2". */
	const char *refused_qos;
	const char *unasked_qos; /* no answer of the rights service is known for these */

	bool needs_service;  /* the rights service decides, and none of its answers is known */
	bool may_be_mounted; /* there is no session, and a listener would add a mount point */
	bool may_be_banned;  /* some addresses are banned, and the client's is not known */
} Prediction;

/*
 * `topic` is a valid topic name or filter, as the client writes it. For a session without a
 * connection it may be NULL, and then only the login is predicted.
 */
Prediction prediction_for_session(const Session *session, VmqAccessKind kind, const char *topic);

/* The same for a client without a session; `user` may be NULL. No mount point is added to `topic`. */
Prediction prediction_for_names(const char *client_id, const char *user, VmqAccessKind kind,
                                const char *topic);

/* Which plugins may refuse or change any client's packet, or NULL. */
const char *prediction_name_hooks(VmqAccessKind kind);

/* What the node lacks now, so that it may refuse any client's message; or NULL. */
const char *prediction_name_shortage(void);

/* Whether the Maximum Packet Size of a connected client has room for a message with this topic. */
bool prediction_fits(const VmqClient *client, const char *topic);
