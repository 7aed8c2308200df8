/* SPDX-License-Identifier: Apache-2.0 */
/* deprecated.c - functions and counters of earlier releases, in terms of their successors */
#include "plugin/deprecated.h"

#include "base/hash.h"
#include "base/metrics.h"
#include "core/core.h"
#include "core/throttle.h"

#include <vibemq/plugin.h>

void
deprecated_register_counters(void)
{
	metrics_register_alias("vibemq_held_back_total",
	                       "Deprecated name of vibemq_publishers_throttled_total",
	                       core.counters.publishers_throttled);
	metrics_register_alias("vibemq_held_up_total",
	                       "Deprecated name of vibemq_clients_not_reading_total",
	                       core.counters.clients_not_reading);

	/* All workers may run at the same time, so none has to wait for another one. */
	vmq_counter_add(vmq_counter_register("vibemq_workers_turning",
	                                     "Deprecated: always the number of workers"),
	                vmq_workers());
	vmq_counter_register("vibemq_workers_impatient_total", "Deprecated: always 0");
}

G_STATIC_ASSERT(sizeof(VmqLogGate) == sizeof(VmqLogLimit) &&
                offsetof(VmqLogGate, held) == offsetof(VmqLogLimit, n_suppressed));

bool
vmq_log_gate(VmqLogGate *gate, unsigned interval_ms, unsigned *held)
{
	return vmq_log_limit_allows((VmqLogLimit *) gate, interval_ms, held);
}

static void
collect(VmqMsg *msg, void *found)
{
	g_ptr_array_add(found, vmq_msg_ref(msg));
}

void
vmq_retained_foreach(VmqHost *host, const char *filter, VmqMsgEach each, void *data)
{
	VmqRetainedScan *scan = vmq_retained_scan_new(host, filter);
	GPtrArray       *found = g_ptr_array_new_with_free_func((GDestroyNotify) vmq_msg_unref);

	/* `each` may retain messages, which this call must not find. */
	while (vmq_retained_scan_part(scan, collect, found))
		continue;
	vmq_retained_scan_free(scan);
	for (guint i = 0; i < found->len; i++)
		each(found->pdata[i], data);
	g_ptr_array_unref(found);
}

/* ---- held publishers ---- */

struct VmqHeld {
	GHashTable *publishers; /* a set of VmqAddr */
};

/* For g_int64_equal(). g_int64_hash() may use only half of the bytes. */
G_STATIC_ASSERT(sizeof(VmqAddr) == sizeof(gint64));

static guint
hash_addr(gconstpointer addr)
{
	return (guint) hash_bytes((VmqBytes){addr, sizeof(VmqAddr)});
}

static void
on_hold(void *data)
{
	g_autofree VmqAddr *publisher = data;

	throttle_client(*publisher, true);
}

static void
on_release(void *data)
{
	g_autofree VmqAddr *publisher = data;

	throttle_client(*publisher, false);
}

/* Never at once, as the plugin does not expect that messages are delivered during the call. */
static void
tell(const VmqAddr *publisher, VmqInvokeFunc what)
{
	vmq_invoke(publisher->worker, what, g_memdup2(publisher, sizeof(*publisher)), g_free);
}

VmqHeld *
vmq_held_new(void)
{
	VmqHeld *held = g_new0(VmqHeld, 1);

	held->publishers = g_hash_table_new_full(hash_addr, g_int64_equal, g_free, NULL);
	return held;
}

void
vmq_held_free(VmqHeld *held)
{
	if (held != NULL)
		g_hash_table_unref(held->publishers);
	g_free(held);
}

bool
vmq_held_add(VmqHeld *held, VmqAddr publisher)
{
	if (vmq_addr_is_none(publisher) || vmq_held_has(held, publisher))
		return false;
	g_hash_table_add(held->publishers, g_memdup2(&publisher, sizeof(publisher)));
	tell(&publisher, on_hold);
	return true;
}

bool
vmq_held_has(const VmqHeld *held, VmqAddr publisher)
{
	return g_hash_table_contains(held->publishers, &publisher);
}

bool
vmq_held_is_empty(const VmqHeld *held)
{
	return g_hash_table_size(held->publishers) == 0;
}

void
vmq_held_let_go(VmqHeld *held)
{
	GHashTableIter iter;
	gpointer       publisher;

	g_hash_table_iter_init(&iter, held->publishers);
	while (g_hash_table_iter_next(&iter, &publisher, NULL))
		tell(publisher, on_release);
	g_hash_table_remove_all(held->publishers);
}
