/* SPDX-License-Identifier: Apache-2.0 */
/* tap.c - copies of messages, for the queue of an export */
#include "core/plugins/tap.h"

#include "base/clock.h"
#include "base/real_time.h"
#include "core/common/core.h"
#include "core/watch/trace.h"
#include "journal/steady.h"
#include "mqtt/property.h"
#include "route/router.h"
#include "run/worker.h"

#include <internal/tap.h>
#include <time.h>
#include <vibemq/broker.h>
#include <vibemq/log.h>
#include <vibemq/presence.h>

GPtrArray *_Atomic taps_in_use;

static atomic_bool is_holding;
static VmqCounter  n_unqueued;

/* ---- the setting of the clock: see <internal/tap.h> ---- */

#define OFFSET_BITS  40
#define OFFSET_MASK  ((UINT64_C(1) << OFFSET_BITS) - 1)
#define LEAST_STEP_S 5 /* a smaller step is not worth a repetition with another time */

static uint64_t boot; /* the bits above the offset; it is set before the first tap */

static uint64_t
identify_boot(void)
{
	g_autofree char *id = NULL;
	uint64_t         hash = g_random_int();

	if (g_file_get_contents("/proc/sys/kernel/random/boot_id", &id, NULL, NULL))
		hash = g_str_hash(id) + g_str_hash(core.node_id != NULL ? core.node_id : "");
	return (hash | 1) << OFFSET_BITS;
}

/* Unlike the monotonic clock, this one goes on while the machine is suspended. */
static int64_t
read_uptime_us(void)
{
	struct timespec now;

	clock_gettime(CLOCK_BOOTTIME, &now);
	return (int64_t) now.tv_sec * G_USEC_PER_SEC + now.tv_nsec / 1000;
}

uint64_t
vmq_tap_read_clock(void)
{
	int64_t before_us, wall_us;

	for (unsigned i = 0; i < 5; i++) { /* the thread may stand still between two readings */
		before_us = read_uptime_us();
		wall_us = g_get_real_time();
		if (read_uptime_us() - before_us < 50)
			break;
	}
	return boot | ((uint64_t) ((wall_us - before_us) / G_USEC_PER_SEC) & OFFSET_MASK);
}

static bool
is_of_this_boot(uint64_t clock)
{
	return (clock & ~OFFSET_MASK) == boot;
}

static int64_t
get_step_s(uint64_t then, uint64_t now)
{
	int64_t step_s = (int64_t) ((now - then) << (64 - OFFSET_BITS)) >> (64 - OFFSET_BITS);

	return is_of_this_boot(then) && ABS(step_s) >= LEAST_STEP_S ? step_s : 0;
}

uint64_t
vmq_tap_correct_ns(uint64_t time_ns, uint64_t then, uint64_t now)
{
	uint64_t corrected_ns = time_ns + (uint64_t) get_step_s(then, now) * 1000000000;

	return time_is_real((int64_t) corrected_ns / 1000000) ? corrected_ns : time_ns;
}

int64_t
vmq_tap_get_age_ms(uint64_t time_ns, uint64_t then)
{
	int64_t time_ms = (int64_t) (time_ns / 1000000);

	if (!is_of_this_boot(then))
		return steady_get_age_ms(clock_stamp_at(time_ms));
	return clock_wall_ms() - time_ms - get_step_s(then, vmq_tap_read_clock()) * 1000;
}

/* ---- taps ---- */

static void
tap_free(void *data)
{
	Tap *tap = data;

	g_free(tap->topic);
	g_strfreev(tap->filters);
	g_strfreev(tap->excluded);
	g_free(tap);
}

static void
set_taps(const VmqTap *taps, char **const *excluded, const bool *has_query, unsigned n,
         bool may_share)
{
	GPtrArray *list = g_ptr_array_new_with_free_func(tap_free);

	if (!taps_exist()) {
		boot = identify_boot();
		n_unqueued =
			vmq_counter_register("vibemq_export_unqueued_total",
		                             "Messages that could not be queued for an export");
	}
	for (unsigned i = 0; i < n; i++) {
		Tap tap = {g_strconcat(VMQ_TAP_PREFIX, taps[i].name, NULL),
		           g_strdupv(taps[i].filters),
		           excluded != NULL ? g_strdupv(excluded[i]) : NULL,
		           has_query != NULL && has_query[i], may_share};

		g_ptr_array_add(list, g_memdup2(&tap, sizeof(tap)));
	}
	list = atomic_exchange(&taps_in_use, list);
	if (list != NULL)
		vmq_retire(list, (GDestroyNotify) g_ptr_array_unref);
}

void
vmq_taps_set(const VmqTap *taps, unsigned n)
{
	set_taps(taps, NULL, NULL, n, false);
}

void
vmq_taps_set_excluding(const VmqTap *taps, char **const *excluded, const bool *has_query,
                       unsigned n)
{
	set_taps(taps, excluded, has_query, n, true);
}

void
taps_reset(void)
{
	if (taps_exist())
		g_ptr_array_unref(atomic_exchange(&taps_in_use, NULL));
}

void
vmq_taps_hold_clients(bool holds)
{
	is_holding = holds;
}

bool
taps_hold_clients(void)
{
	return is_holding;
}

bool
tap_owns_filter(const char *filter)
{
	size_t unused;

	return tap_owns(vmq_bytes(vmq_filter_strip_share(filter, &unused)));
}

static bool
matches_any(char **filters, const VmqMsg *msg)
{
	for (; filters != NULL && *filters != NULL; filters++)
		if (vmq_filter_matches(*filters, msg_topic(msg)))
			return true;
	return false;
}

/* A message for a group is one that another node has returned. */
static bool
wants(const Tap *tap, const VmqMsg *msg)
{
	if (msg_origin(msg) != NULL || msg->has_group || msg->repeat != VMQ_REPEAT_NO)
		return false;
	return matches_any(tap->filters, msg) && !matches_any(tap->excluded, msg);
}

bool
taps_want(const VmqMsg *msg)
{
	const GPtrArray *list = taps_in_use;

	for (guint i = 0; i < list->len; i++)
		if (wants(list->pdata[i], msg))
			return true;
	return false;
}

static void
put_hex(uint8_t *to, uint64_t number)
{
	for (unsigned i = 16; i-- > 0; number >>= 4)
		to[i] = (uint8_t) "0123456789abcdef"[number & 15];
}

/*
 * Points with one time replace each other, so each worker has its own part of a microsecond. After the
 * clock was set back, times come again, but with another random part.
 */
static void
put_id(uint8_t *to)
{
	static _Thread_local uint64_t last_clock_ns, last_ns, chance;
	uint64_t                      clock_ns =
		(uint64_t) g_get_real_time() * 1000 + vmq_worker_here() * 1000 / WORKER_MAX;

	if (chance == 0 || clock_ns < last_clock_ns) {
		chance = (uint64_t) g_random_int() << 32 | g_random_int();
		last_ns = 0;
	}
	last_clock_ns = clock_ns;
	last_ns = MAX(clock_ns, last_ns + 1);
	put_hex(to, last_ns);
	put_hex(to + 16, chance);
}

/* A name from a certificate or a plugin has not passed the decoder. */
static VmqBytes
as_string(const char *text)
{
	bool is_valid =
		text != NULL && strlen(text) <= UINT16_MAX && g_utf8_validate(text, -1, NULL);

	return vmq_bytes(is_valid ? text : "");
}

static Buf
make_properties(const VmqMsg *msg, const VmqClient *client)
{
	Buf     out = worker_take_buf(worker_here());
	uint8_t label[VMQ_TAP_EXPIRY_AT + 16];
	size_t  size = VMQ_TAP_EXPIRY_AT;

	if (msg->expires_ms != 0) {
		put_hex(label + size, (uint64_t) msg_interval_s(msg, worker_now_ms(worker_here()))
		                              << 32);
		size += VMQ_TAP_EXPIRY_SIZE;
	}
	put_id(label);
	put_hex(label + VMQ_TAP_LABEL_SIZE, vmq_tap_read_clock());
	label[VMQ_TAP_ID_SIZE] = (uint8_t) ('0' + msg->qos);
	label[VMQ_TAP_ID_SIZE + 1] = msg->retain ? '1' : '0';
	mqtt_property_append_user(&out, (VmqBytes){label, size}, msg_topic(msg));
	mqtt_property_append_user(&out, as_string(client->id), as_string(client->username));
	mqtt_property_append_user(&out, as_string(client->address), as_string(core.node_id));
	buf_append_bytes(&out, msg_properties(msg));
	return out;
}

bool
vmq_tap_is_of_qos0(VmqBytes topic, VmqBytes properties)
{
	MqttProperty first;

	return tap_owns(topic) && mqtt_property_next(&properties, &first) &&
	       first.id == MQTT_PROP_USER && first.name.size >= VMQ_TAP_LABEL_SIZE &&
	       first.name.data[VMQ_TAP_ID_SIZE] == '0';
}

static void
note_loss(const Tap *tap, const VmqMsg *msg, VmqReason reason)
{
	const char *why = reason == VMQ_REASON_NO_MATCHING_SUBSCRIBERS
	                          ? "no node has its queue yet; give all nodes the same exports"
	                          : "the disk of the journal is full";

	vmq_counter_add(n_unqueued, 1);
	vmq_warn_limited(10000, "export", "%s: a message is not exported, because %s",
	                 tap->topic + strlen(VMQ_TAP_PREFIX), why);
	if (trace_is_on())
		trace_decision(tap->topic, "dropped", msg, msg->qos, why);
}

/* Returns a new array of the taps that want the message, or NULL if none does. */
static GPtrArray *
find_taps(const VmqMsg *msg)
{
	const GPtrArray *list = taps_in_use;
	GPtrArray       *found = NULL;

	for (guint i = 0; i < list->len; i++) {
		if (!wants(list->pdata[i], msg))
			continue;
		if (found == NULL)
			found = g_ptr_array_sized_new(list->len - i);
		g_ptr_array_add(found, list->pdata[i]);
	}
	return found;
}

/*
 * Sets `receivers` to those of a tap. Returns whether they can take a copy that has the topic of
 * another tap, which is so if the export's own session is the only one. In a cluster no copy is
 * shared, because nodes route by the topic, and a session can move at any time.
 */
static bool
match_tap(const Tap *tap, Matches *receivers)
{
	router_match(core.router, vmq_bytes(tap->topic), 0, receivers);
	return tap->may_share && core.node_id == NULL && receivers->n == 1 &&
	       receivers->n_groups == 0 && receivers->n_ids == 0;
}

/*
 * Sets `receivers` to those of the tap `first`, and of the following taps that share its copy.
 * Returns the index of the next tap that needs a copy.
 */
static guint
find_receivers(const GPtrArray *taps, guint first, Matches *receivers)
{
	Matches next = {0};
	guint   end = first + 1;

	if (!match_tap(taps->pdata[first], receivers))
		return end;
	for (; end < taps->len && match_tap(taps->pdata[end], &next); end++)
		*matches_extend(receivers, 1) = next.items[0];
	matches_merge(receivers);
	matches_free(&next);
	return end;
}

bool
taps_copy(const VmqMsg *msg, const VmqClient *client, TapRoute route)
{
	static const VmqClient nobody;
	g_autoptr(GPtrArray) taps = find_taps(msg);

	if (taps == NULL)
		return false;

	Buf     properties = make_properties(msg, client != NULL ? client : &nobody);
	Matches receivers = {0};
	bool    is_taken = false;

	for (guint first = 0, end; first < taps->len; first = end) {
		const Tap *tap = taps->pdata[first];
		VmqDraft   draft = {.topic = vmq_bytes(tap->topic),
		                    .payload = msg_payload(msg),
		                    .properties = buf_bytes(&properties),
		                    .expiry_s = VMQ_NO_EXPIRY,
		                    .qos = MAX(msg->qos, 1),
		                    .publisher = msg->publisher};
		g_autoptr(VmqMsg) copy = vmq_msg_new_copy(&draft, msg);

		end = find_receivers(taps, first, &receivers);

		VmqReason reason = route(copy, &receivers);

		is_taken |= reason == VMQ_REASON_SUCCESS;
		for (guint i = first; i < end && reason != VMQ_REASON_SUCCESS; i++)
			note_loss(taps->pdata[i], msg, reason);
	}
	matches_free(&receivers);
	worker_give_buf(worker_here(), &properties);
	return is_taken;
}
