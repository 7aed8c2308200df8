/* SPDX-License-Identifier: Apache-2.0 */
/* admission.c - limits on connections, checked before a client has sent anything */
#include "net/listener/admission.h"

#include "core/common/client.h"
#include "core/common/core.h"
#include "core/common/hooks.h"
#include "core/memory/memory.h"
#include "net/listener/recent.h"
#include "net/transport/address.h"
#include "run/tally.h"
#include "run/worker.h"

#include <stdatomic.h>

#include <vibemq/log.h>

static atomic_uint n_connections;
static Tally      *addresses; /* counts the connections of each IP address */

void
admission_start(void)
{
	addresses = tally_new();
}

void
admission_stop(void)
{
	g_clear_pointer(&addresses, tally_free);
	recent_stop();
}

static void
uncount(Listener *listener)
{
	listener_count(listener, -1);
	atomic_fetch_sub_explicit(&n_connections, 1, memory_order_relaxed);
}

static bool
refuse(const char *address, const char *limit, VmqCounter counter)
{
	char why[80];

	g_snprintf(why, sizeof(why), "%s is reached", limit);
	recent_note_host(address, why);
	vmq_counter_add(counter, 1);
	vmq_warn_limited(10000, "conn", "connection from %s refused: %s", address, why);
	return false;
}

static bool
enter_address(const char *address, TallyBounds bounds)
{
	TallyKey key = address_key(address);

	switch (tally_enter(addresses, &key, bounds, vmq_now_ms())) {
	case TALLY_ENTERED:
		return true;
	case TALLY_FULL:
		return refuse(address, "limits.max_connections_per_address",
		              core.counters.refused_per_address);
	case TALLY_TOO_FAST:
		return refuse(address, "limits.max_connect_rate_per_address",
		              core.counters.refused_rate);
	}
	g_assert_not_reached();
}

/* Processes of this machine have no IP address, and many clients may come from one proxy. */
static TallyBounds
address_bounds(const Listener *listener, const char *address)
{
	const Limits *limits = core_limits();

	if (address_unix_name(address) != NULL || listener_trusts_forwarder(listener, address))
		return (TallyBounds){0};
	return (TallyBounds){limits->max_connections_per_address,
	                     limits->max_connect_rate_per_address};
}

bool
admission_acquire(Listener *listener, const char *address)
{
	uint32_t max = core_limits()->max_connections;
	uint32_t max_of_listener = listener_options(listener)->max_connections;
	unsigned n = atomic_fetch_add_explicit(&n_connections, 1, memory_order_relaxed) + 1;
	unsigned n_of_listener = listener_count(listener, 1);
	bool     is_admitted;

	vmq_counter_add(core.counters.connections, 1);
	if (g_strcmp0(listener_address(listener), CLIENT_INSIDE) == 0) /* it drains a queue */
		is_admitted = enter_address(address, (TallyBounds){0});
	else if (memory_is_short() && !memory_admit())
		is_admitted = refuse(address, "limits.memory_limit", core.counters.refused_memory);
	else if (max != 0 && n > max)
		is_admitted = refuse(address, "limits.max_connections", core.counters.refused_full);
	else if (max_of_listener != 0 && n_of_listener > max_of_listener)
		is_admitted = refuse(address, "max_connections of its listener",
		                     core.counters.refused_full);
	else /* many clients may come from one proxy */
		is_admitted = enter_address(address, listener_has_proxy(listener)
		                                             ? (TallyBounds){0}
		                                             : address_bounds(listener, address));
	if (!is_admitted)
		uncount(listener);
	return is_admitted;
}

bool
admission_change_address(const Listener *listener, const char *old, const char *address)
{
	TallyKey key = address_key(old);

	if (!enter_address(address, address_bounds(listener, address)))
		return false;
	tally_leave(addresses, &key, vmq_now_ms());
	return true;
}

void
admission_release(Listener *listener, const char *address)
{
	TallyKey key = address_key(address);

	tally_leave(addresses, &key, vmq_now_ms());
	uncount(listener);
}

unsigned
admission_count(void)
{
	return atomic_load_explicit(&n_connections, memory_order_relaxed);
}
