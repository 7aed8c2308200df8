/* SPDX-License-Identifier: Apache-2.0 */
#include "common/denials.h"

#include <vibemq/plugin.h>

#include <stdatomic.h>
#include <string.h>

/*
 * Denials of one client are logged once per SAME_CLIENT_MS. A small table, indexed by the hash of the
 * client id, remembers the clients. An entry passes to another client after OTHER_CLIENT_MS at the
 * earliest, so that a client which invents new ids cannot fill the log.
 */
#define N_DENIALS       64u
#define SAME_CLIENT_MS  5000u
#define OTHER_CLIENT_MS 1000u

typedef struct {
	atomic_uint client; /* hash of the client id that was logged last */
	VmqLogLimit same, other;
} Denials;

static Denials table[N_DENIALS];

static struct {
	VmqCounter connects, publishes, subscribes, deliveries;
} counters;

void
denials_start(void)
{
	memset(table, 0, sizeof(table));
	counters.connects = vmq_counter_register("vibemq_auth_connects_denied_total",
	                                         "Connections refused by the auth plugin");
	counters.publishes =
		vmq_counter_register("vibemq_auth_publishes_denied_total",
	                             "Publishes that the acl denied, or did not grant");
	counters.subscribes =
		vmq_counter_register("vibemq_auth_subscribes_denied_total",
	                             "Subscriptions that the acl denied, or did not grant");
	counters.deliveries =
		vmq_counter_register("vibemq_auth_deliveries_denied_total",
	                             "Messages withheld from a subscriber that may not read them");
}

void
denials_count_delivery(void)
{
	vmq_counter_add(counters.deliveries, 1);
}

/*
 * Whether a denial of this client may be logged now. If so, *n_suppressed is the number of denials
 * that were not logged since the last one.
 */
static bool
may_log(const char *client_id, unsigned *n_suppressed)
{
	unsigned hash = g_str_hash(client_id);
	unsigned n_before = 0;
	Denials *denials = &table[hash % N_DENIALS];

	if (atomic_load(&denials->client) != hash) {
		if (!vmq_log_limit_allows(&denials->other, OTHER_CLIENT_MS, &n_before))
			return false;
		atomic_store(&denials->client, hash);
		__atomic_store_n(&denials->same.next_us, 0, __ATOMIC_RELAXED);
	}
	if (!vmq_log_limit_allows(&denials->same, SAME_CLIENT_MS, n_suppressed))
		return false;
	*n_suppressed += n_before;
	return true;
}

static const char *
name_or_dash(const char *name)
{
	return name != NULL ? name : "-";
}

void
denials_log_connection(const char *client_id, const char *username, const char *address,
                       const char *why)
{
	unsigned n_suppressed = 0;

	vmq_counter_add(counters.connects, 1);
	if (may_log(client_id, &n_suppressed))
		vmq_warn("auth",
		         "connection refused: %s: client=%s user=%s address=%s suppressed=%u", why,
		         client_id, name_or_dash(username), address, n_suppressed);
	else
		vmq_debug("auth", "connection refused: %s: client=%s user=%s address=%s", why,
		          client_id, name_or_dash(username), address);
}

void
denials_log_access(const VmqAccess *access)
{
	bool        is_publish = access->kind == VMQ_ACCESS_PUBLISH;
	const char *verb = is_publish             ? "publish denied"
	                   : access->is_tolerated ? "subscribed, but gets only what it may read"
	                                          : "subscribe denied";
	const char *client_id = vmq_client_get_id(access->client);
	const char *username = name_or_dash(vmq_client_get_username(access->client));
	const char *address = vmq_client_get_address(access->client);
	unsigned    n_suppressed = 0;

	if (is_publish || !access->is_tolerated)
		vmq_counter_add(is_publish ? counters.publishes : counters.subscribes, 1);
	if (may_log(client_id, &n_suppressed))
		vmq_info("auth", "%s: %s: client=%s user=%s address=%s topic=%s suppressed=%u",
		         verb, access->why, client_id, username, address, access->topic,
		         n_suppressed);
	else
		vmq_debug("auth", "%s: %s: client=%s user=%s address=%s topic=%s", verb,
		          access->why, client_id, username, address, access->topic);
}
