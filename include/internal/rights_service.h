/* SPDX-License-Identifier: Apache-2.0 */
/*
 * rights_service.h - a service outside the broker that has to agree to what clients do
 *
 * It only narrows what on_authorize allows, and its answers take time. The broker asks it about a
 * subscription, a will or a PUBLISH of a connected client, but never about a delivery. Nobody asks it if
 * a plugin before its own has answered VMQ_ALLOW. Unlike on_authorize, it gets filters with "$share/GROUP/".
 *
 * Threads: the functions of the table run on the client's worker.
 */
#pragma once

#include <vibemq/hooks.h>

#include <string.h>

typedef enum {
	VMQ_RULING_ALLOW,
	VMQ_RULING_DENY,
	VMQ_RULING_FAILED,    /* there was no useful answer, which is no denial */
	VMQ_RULING_UNKNOWN,   /* it has not answered yet */
	VMQ_RULING_BAD_TOPIC, /* the service works, but keeps failing for this packet's topic */

	/*
	 * A *bare 404* for a subscription or will that the session has. Some services refuse so, but so does
	 * a proxy whose service is away. With the first ruling, another question got a yes right afterwards.
	 */
	VMQ_RULING_NOT_FOUND,
	VMQ_RULING_MAYBE_AWAY,
} VmqRuling;

/* One no may be a bad moment of the service. Another one after this time confirms it. */
#define RULING_CONFIRM_MS 4000

static inline bool
ruling_is_failure(VmqRuling ruling)
{
	return ruling == VMQ_RULING_FAILED || ruling == VMQ_RULING_BAD_TOPIC;
}

/*
 * The Reason Strings of these two failures. Bridges keep a message that was refused with the first,
 * so that text must never change.
 */
#define RULING_FAILED_TEXT    "the HTTP service has not said whether this is allowed: try again"
#define RULING_BAD_TOPIC_TEXT "the HTTP service works, but fails for this topic"

static inline const char *
ruling_explain_failure(VmqRuling ruling)
{
	return ruling == VMQ_RULING_BAD_TOPIC ? RULING_BAD_TOPIC_TEXT : RULING_FAILED_TEXT;
}

/*
 * `why` is NULL with VMQ_RULING_ALLOW, and else a static string that names the service.
 * VMQ_RULING_UNKNOWN: a question for a packet has failed, and it is time to ask it again.
 */
typedef void (*VmqRulingFunc)(void *data, VmqRuling ruling, const char *why);

/* What the plugin keeps for one connection, until that ends or moves to another worker. */
typedef struct VmqAsker VmqAsker;

typedef enum {
	VMQ_ASK_FOR_PACKET,    /* the client is not read meanwhile */
	VMQ_ASK_PATIENTLY,     /* the same, and it is repeated for as long as the service is down */
	VMQ_ASK_FOR_REVIEW,    /* its messages are queued meanwhile */
	VMQ_ASK_STILL_GRANTED, /* a recheck of a subscription, for which nothing waits */
	VMQ_ASK_STILL_REFUSED, /* the same for a withdrawn one */
	VMQ_ASK_AHEAD,         /* about a later packet: a yes proves that the service works */
} VmqAskPurpose;

/* How the broker treats the rulings on one client. */
typedef struct {
	bool     drops_will;       /* a client whose will is denied connects without it */
	bool     rechecks_granted; /* withdrawn subscriptions are always rechecked */
	bool     depends_on_roles; /* so each vmq_review_sessions() causes a revalidation */
	unsigned cache_ms;         /* how long a ruling holds */
	unsigned rate;             /* questions a second; 0: no limit */
} VmqRightsTerms;

typedef struct {
	void *state; /* that of the plugin's hooks */

	/*
	 * What is known without a question. Sets access->why with a denial. `asker` may be NULL.
	 * Only an operator's question may have is_absent.
	 */
	VmqRuling (*look_up)(void *state, VmqAsker *asker, VmqAccess *access);

	/*
	 * Makes *asker if that is NULL, and calls done() in a later turn. An asker has one question at a
	 * time. done() may ask the next one, or free the asker.
	 */
	void (*ask)(void *state, VmqAsker **asker, const VmqAccess *access, VmqAskPurpose purpose,
	            VmqRulingFunc done, void *data);

	void (*free)(VmqAsker *asker); /* and cancels its question */

	/* After a reload: cancels the asker's question, and ends all of its answers. */
	void (*reset)(VmqAsker *asker);

	VmqRightsTerms (*get_terms)(void *state, const VmqClient *client);

	void (*note_denial)(const VmqAccess *access); /* logs and counts it */
} VmqRightsService;

/* Returns the size of "$share/GROUP/" at the start of a subscription's filter, or 0. */
static inline size_t
rights_measure_group(VmqAccessKind kind, const char *topic)
{
	if (kind != VMQ_ACCESS_SUBSCRIBE || !g_str_has_prefix(topic, "$share/"))
		return 0;

	const char *end = strchr(topic + strlen("$share/"), '/');

	return end != NULL ? (size_t) (end + 1 - topic) : 0;
}

static inline VmqAccess
rights_strip_group(VmqAccess access)
{
	access.topic += rights_measure_group(access.kind, access.topic);
	return access;
}

/* In init() or on_reload. The table must stay valid until exit(). NULL: there is no service. */
VMQ_EXPORT void vmq_rights_service_set(const VmqRightsService *service);

/* In on_connect, with VMQ_ALLOW: the client_data only take rights away, so they do not cause has_lost_data. */
VMQ_EXPORT void vmq_client_set_narrowed(VmqConnect *connect);

/* Likewise: sets `username`, which then also replaces a user name from CONNECT. */
VMQ_EXPORT void vmq_client_set_verified_name(VmqConnect *connect, const char *name);
