/* SPDX-License-Identifier: Apache-2.0 */
/*
 * outcome.h - what has become of a message (on_outcome), and sessions that end or are loaded (on_session_end,
 * on_session_load)
 *
 * These hooks run on the session's worker, after the change and before the journal gets it. So what they publish is
 * stored in one unit with that change: after a crash, the journal has both or neither.
 *
 * The broker allocates the structs, so later versions can add members, and values of the enums.
 */
#pragma once

#include <vibemq/broker.h>

G_BEGIN_DECLS

/* The journal has these numbers. */
typedef enum {
	VMQ_OUTCOME_DROPPED, /* for a limit, a missing right or its size, or as a dead letter */
	VMQ_OUTCOME_ACKNOWLEDGED, /* by PUBACK or PUBREC */
	VMQ_OUTCOME_REFUSED,      /* by one of these with a failure code */
	VMQ_OUTCOME_SENT,         /* with QoS 0 */
	VMQ_OUTCOME_EXPIRED,
	VMQ_OUTCOME_WITHDRAWN, /* by an operator */
	VMQ_OUTCOME_SESSION_ENDED,
	VMQ_OUTCOME_NO_SUBSCRIBERS, /* as far as the publisher's node knows */
} VmqOutcomeKind;

typedef struct {
	VmqOutcomeKind kind;
	VmqMsg     *msg; /* NULL: `n_unread` messages on disk, with any topics, could not be read */
	uint64_t    n_unread;
	const char *client_id, *username, *mount; /* of the receiver; each may be NULL */
	const char *group;                        /* "$share/NAME/FILTER", or NULL */
	const char *why;                          /* for people; may be NULL */
	VmqReason   reason;                       /* in the client's PUBACK or PUBREC */
	bool        was_sent; /* it was not acknowledged, but the client may have it */
} VmqOutcome;

/*
 * Adds the topics that match `filter` to those for on_outcome. That hook also gets the topics of other plugins, so it
 * has to check them. What a plugin publishes in on_outcome has no outcome as long as it stays in this node's memory.
 *
 * Threads: control, in init() or on_reload.
 */
VMQ_EXPORT void vmq_outcomes_watch(VmqHost *host, const char *filter);

typedef enum {
	/* Why a session has ended: */
	VMQ_SESSION_DISCONNECTED, /* its Session Expiry Interval was 0 */
	VMQ_SESSION_EXPIRED,
	VMQ_SESSION_CLEAN_START,
	VMQ_SESSION_OTHER_USER, /* its client identifier belongs to another user name now */
	VMQ_SESSION_OPERATOR,
	VMQ_SESSION_MEMORY,  /* never occurs: no session ends for lack of memory */
	VMQ_SESSION_STOPPED, /* the broker stops, and no journal keeps the session */

	/* In both hooks: it goes to another node, or comes from one. That includes a failover. */
	VMQ_SESSION_MOVED,

	/* Where else a loaded session comes from: */
	VMQ_SESSION_RESTART,
	VMQ_SESSION_BACKUP,
} VmqSessionCause;

typedef struct {
	const char        *client_id;
	const char        *username, *mount; /* each may be NULL */
	VmqSessionCause    cause;
	const char        *why;       /* the cause, for people */
	bool               has_moved; /* the cause is VMQ_SESSION_MOVED */
	const char *const *filters;   /* all that it has, with the mount point; NULL ends them */
} VmqSessionEnd, VmqSessionLoad;

G_END_DECLS
