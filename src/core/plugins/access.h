/* SPDX-License-Identifier: Apache-2.0 */
/*
 * access.h - asks the plugins what a client may read by the present rules, also if it is away
 *
 * Threads: any worker, unless a function says otherwise.
 */
#pragma once

#include "core/common/client.h"
#include "route/membership.h"

#include <stdatomic.h>
#include <vibemq/hooks.h>

/* A question costs about as much as visiting so many objects. */
#define ACCESS_STEPS 4

/* ---- the present rules ---- */

extern _Atomic uint16_t access_epoch; /* see session/rights/rights.h; 0: no plugin reviews */

static inline uint16_t
access_get_epoch(void)
{
	return atomic_load_explicit(&access_epoch, memory_order_acquire);
}

bool access_begin_epoch(bool is_reload); /* false: there is nothing to review yet. Control */

/* Whether a later epoch than this one began with a reload, and not just with a change of a user or role. */
bool access_has_reloaded_since(uint16_t epoch);

/* What a listener says about the names and topics of its clients. */
typedef struct {
	const char *address;    /* as configured, interned */
	bool        identifies; /* TLS can give the user name, which no plugin has to know */
	bool        allows_anonymous;
	bool        uses_name_as_id;
	bool        mounts_user; /* `mount` has a placeholder for the user name */
	const char *mount;       /* interned; NULL: none */
	uint8_t     max_qos;
} RightsListener;

GArray *access_swap_listeners(GArray *all); /* returns the former ones, or NULL. Control */

typedef struct {
	unsigned              n, n_identifying, n_anonymous;
	const RightsListener *own; /* NULL: it was removed, or is at another node */
} ListenerCounts;

ListenerCounts access_count_listeners(const char *own);

const RightsListener *access_get_listener(unsigned i); /* NULL: there are no more */

/* ---- questions ---- */

/* What is known of a client while it is away. It borrows the names. */
VmqClient access_describe_absent(const char *client_id, const char *username, const char *listener);

bool access_is_user_gone(const VmqClient *client, bool is_absent);
bool access_ask(const VmqClient *client, bool is_absent, VmqAccess *access);

/* Whether subscriptions that were granted in that epoch need a revalidation. `client` may be NULL. */
bool access_are_rulings_void(const VmqClient *client, uint16_t epoch);

/* `is_delivery`: a refusal is counted. */
bool access_may_read(const VmqClient *client, bool is_absent, VmqBytes topic, bool is_delivery);

/* About a member of a shared group. The result is REACH_ALL, REACH_PART or REACH_NONE. */
Reach access_find_reach(const MembershipEntry *member, const char *filter);
bool  access_member_may_read(const MembershipEntry *member, VmqBytes topic, bool is_delivery);
