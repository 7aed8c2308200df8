/* SPDX-License-Identifier: Apache-2.0 */
/* sink.c - sinks of plugins: functions of <vibemq/sink.h>, and some of <vibemq/group.h> */
#include "core/sink.h"

#include "core/bulk.h"
#include "core/common/core.h"
#include "core/common/hooks.h"
#include "core/deliver.h"
#include "core/storage/durable.h"
#include "route/router.h"
#include "run/worker.h"

#include <stdatomic.h>

#include <vibemq/hash.h>
#include <vibemq/log.h>
#include <vibemq/presence.h>
#include <vibemq/sink.h>

/* A call of deliver() with a message that the journal already has for the sink. */
typedef struct {
	const VmqMsg   *msg;
	const VmqGrant *grant;
	bool            is_accepted; /* the sink keeps that record */
} Offer;

static _Thread_local Offer offer; /* the innermost one */

typedef struct {
	const VmqSinkOps *ops;
	void             *sink;
	VmqAddr           addr;
	GHashTable       *filters; /* a set of those that it is subscribed to */
	Bulk             *bulk;    /* NULL: it never had such filters */
	GStrv             outline; /* what the journal has in place of those; never NULL */
	char             *name;    /* in the journal; NULL: that does not keep the sink */
	GBytes           *note;    /* NULL: none */
	uint64_t latest[WORKER_MAX]; /* the latest accepted name, by the worker of the publisher */
	void (*write_queue)(void *sink); /* see sink_keep_queue(); NULL: it is no queue */
} PluginSink;

bool
sink_is_written(const VmqMsg *msg, const VmqGrant *grant)
{
	return grant != NULL && grant->flags & MATCH_DURABLE && MIN(msg->qos, grant->qos) > 0 &&
	       msg->name != 0;
}

static void
on_deliver(void *data, VmqMsg *msg, const VmqGrant *grant)
{
	PluginSink *self = data;
	VmqAddr     addr = self->addr;

	if (!journal_is_open() || !sink_is_written(msg, grant)) {
		self->ops->deliver(self->sink, msg, grant);
		return;
	}

	Offer outer = offer;

	offer = (Offer){msg, grant, false};
	self->ops->deliver(self->sink, msg, grant);

	const Slot *slot = slots_find(worker_slots(worker_here()), addr);

	if (slot != NULL && !offer.is_accepted)
		durable_drop(addr, msg, grant->group);
	offer = outer;
}

static const VmqSinkOps plugin_sink_ops = {.deliver = on_deliver};

static PluginSink *
find(VmqAddr addr)
{
	const Slot *slot = slots_find(worker_slots(worker_here()), addr);

	g_assert(addr.worker == vmq_worker_here());
	return slot != NULL && slot->kind == &plugin_sink_ops ? slot->owner : NULL;
}

VmqAddr
vmq_sink_open(const VmqSinkOps *ops, void *sink)
{
	PluginSink *self = g_new0(PluginSink, 1);

	self->ops = ops;
	self->sink = sink;
	self->filters = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL);
	self->outline = g_new0(char *, 1);
	self->addr = slots_add(worker_slots(worker_here()), self, &plugin_sink_ops);
	return self->addr;
}

/* ---- the journal ---- */

static void
put(const PluginSink *self, Record record)
{
	record.session = record_addr(self->addr);
	if (self->name != NULL && journal_is_open())
		journal_write(&record);
}

static void
write_filter(const PluginSink *self, const char *filter)
{
	put(self, (Record){.type = RECORD_SUBSCRIBE, .filter = vmq_bytes(filter), .qos = 2});
}

/* The journal has one subscription for a filter that is in both `filters` and `outline`. */
static void
write_filter_end(const PluginSink *self, const char *filter)
{
	if (!g_hash_table_contains(self->filters, filter) &&
	    !g_strv_contains((const char *const *) self->outline, filter))
		put(self, (Record){.type = RECORD_UNSUBSCRIBE, .filter = vmq_bytes(filter)});
}

static void
write_note(const PluginSink *self)
{
	if (self->note != NULL)
		put(self, (Record){.type = RECORD_NOTE,
		                   .payload = {g_bytes_get_data(self->note, NULL),
		                               g_bytes_get_size(self->note)}});
}

static void
tell_plugins(const char *filter, bool has_changed)
{
	if (has_changed)
		hooks_filter_changed(filter);
	if (g_str_has_prefix(filter, "$share/"))
		hooks_group_changed(filter);
}

static void
withdraw(VmqAddr sink, const char *filter)
{
	tell_plugins(filter, router_remove(core.router, filter, sink));
}

void
vmq_sink_close(VmqAddr addr)
{
	PluginSink    *self = find(addr);
	GHashTableIter iter;
	gpointer       filter;

	if (self == NULL)
		return;
	g_hash_table_iter_init(&iter, self->filters);
	while (g_hash_table_iter_next(&iter, &filter, NULL))
		withdraw(addr, filter);
	bulk_free(self->bulk);
	vmq_sink_want_retained(addr, false);
	vmq_sink_want_all(addr, false);
	put(self, (Record){.type = RECORD_SESSION_END});
	slots_remove(worker_slots(worker_here()), addr);
	g_hash_table_unref(self->filters);
	g_clear_pointer(&self->note, g_bytes_unref);
	g_strfreev(self->outline);
	g_free(self->name);
	g_free(self);
}

static void
send_with(VmqAddr addr, VmqMsg *msg, uint8_t flags)
{
	Match   match = {.addr = addr, .qos = msg->qos, .flags = flags};
	Matches matches = {.items = &match, .n = 1};
	const HookCall *call = g_steal_pointer(&hooks_call);

	msg->marks |= MSG_DIRECT;
	deliver_send(msg, &matches);
	hooks_call = call;
}

void
sink_refuse_message(G_GNUC_UNUSED void *owner, VmqMsg *msg, G_GNUC_UNUSED const VmqGrant *grant)
{
	vmq_counter_add(core.counters.publishes_refused, 1);
	vmq_error_limited(10000, "plugin",
	                  "vmq_sink_send() has dropped a message, because the address in a ticket "
	                  "is no sink; use vmq_client_send(): topic=%.*s",
	                  (int) msg->topic_size, (const char *) msg_topic(msg).data);
}

void
vmq_sink_send(VmqAddr addr, VmqMsg *msg)
{
	send_with(addr, msg, 0);
}

void
vmq_sink_send_kept(VmqAddr addr, VmqMsg *msg)
{
	send_with(addr, msg, MATCH_DURABLE);
}

void
vmq_subscribe(VmqAddr addr, const char *filter, const VmqGrant *grant)
{
	PluginSink *self = find(addr);
	VmqGrant    granted = *grant;

	if (self == NULL) {
		vmq_error_limited(10000, "plugin",
		                  "vmq_subscribe() is ignored, because its address is not an open "
		                  "sink of a plugin on this worker: filter=%s",
		                  filter);
		return;
	}
	if (self->name != NULL)
		granted.flags |= MATCH_DURABLE;
	if (g_hash_table_add(self->filters, g_strdup(filter)))
		write_filter(self, filter);
	tell_plugins(filter, router_add(core.router, filter, addr, &granted));
}

void
vmq_unsubscribe(VmqAddr addr, const char *filter)
{
	PluginSink *self = find(addr);

	if (self == NULL || !g_hash_table_remove(self->filters, filter))
		return;
	write_filter_end(self, filter);
	withdraw(addr, filter);
}

void
vmq_group_set_members(VmqAddr addr, const char *group, VmqMembers members)
{
	vmq_group_set_node(addr, group, members, NULL);
}

void
vmq_group_set_room(VmqAddr addr, const char *group, VmqGroupRoom room)
{
	dispatch_offer_node(core.router, router_find_group(core.router, group), addr, room);
}

void
vmq_group_set_node(VmqAddr addr, const char *group, VmqMembers members, const char *node)
{
	PluginSink *self = find(addr);

	if (self == NULL)
		return;
	router_set_node(core.router, group, addr, members, self->name != NULL, node);
	if (members.n_connected + members.n_away == 0) {
		if (g_hash_table_remove(self->filters, group))
			put(self, (Record){.type = RECORD_UNSUBSCRIBE, .filter = vmq_bytes(group)});
	} else if (g_hash_table_add(self->filters, g_strdup(group))) {
		write_filter(self, group);
	}
}

void
vmq_sink_want_retained(VmqAddr addr, bool wanted)
{
	const PluginSink *self = find(addr);

	if (self != NULL)
		router_want_retained(core.router, addr, self->name != NULL, wanted);
}

void
vmq_sink_want_all(VmqAddr addr, bool wanted)
{
	const PluginSink *self = find(addr);

	if (self != NULL && router_want_all(core.router, addr, self->name != NULL, wanted))
		vmq_counter_add(core.counters.catch_all_sinks, wanted ? 1 : -1);
}

/* ---- very many filters ---- */

static void
on_outline(void *data, const Outline *outline)
{
	PluginSink   *self = data;
	g_auto(GStrv) old = self->outline;

	self->outline = g_new0(char *, outline->n + 1);
	for (unsigned i = 0; i < outline->n; i++) {
		self->outline[i] = g_strdup(outline->filters[i]);
		if (!g_strv_contains((const char *const *) old, outline->filters[i]))
			write_filter(self, outline->filters[i]);
	}
	for (unsigned i = 0; old[i] != NULL; i++)
		write_filter_end(self, old[i]);
}

/* NULL: the sink is closed, or never had such filters. */
static Bulk *
find_bulk(VmqAddr addr)
{
	const PluginSink *self = find(addr);

	return self != NULL ? self->bulk : NULL;
}

bool
vmq_bulk_subscribe(VmqAddr addr, const char *filter)
{
	PluginSink *self = find(addr);
	uint8_t     flags = VMQ_GRANT_RELAY | VMQ_GRANT_RETAIN_AS_PUBLISHED;

	if (self == NULL || g_str_has_prefix(filter, "$share/"))
		return false;
	if (self->bulk == NULL)
		self->bulk = bulk_new(addr, self->name != NULL ? flags | MATCH_DURABLE : flags,
		                      on_outline, self);
	return bulk_add(self->bulk, filter);
}

void
vmq_bulk_unsubscribe(VmqAddr addr, const char *filter)
{
	if (find_bulk(addr) != NULL)
		bulk_remove(find_bulk(addr), filter);
}

void
vmq_bulk_begin_list(VmqAddr addr)
{
	if (find_bulk(addr) != NULL)
		bulk_begin_list(find_bulk(addr));
}

void
vmq_bulk_end_list(VmqAddr addr)
{
	if (find_bulk(addr) != NULL)
		bulk_end_list(find_bulk(addr));
}

size_t
vmq_bulk_count(VmqAddr addr)
{
	return find_bulk(addr) != NULL ? bulk_count(find_bulk(addr)) : 0;
}

/* ---- sinks that the journal keeps ---- */

/*
 * On a full disk there is a round before on_started. Until then, such a sink has what the journal had
 * for one that its plugin has not kept again yet. It gets no messages.
 */
typedef struct {
	VmqAddr    addr;
	GPtrArray *messages;
	GArray    *numbers;
} Placeholder;

static GHashTable *placeholders; /* by name; NULL: there are none */

static VmqMsg *
get_placeholder_message(void *data, unsigned i, uint64_t *number)
{
	const Placeholder *placeholder = data;

	if (i >= placeholder->messages->len)
		return NULL;
	*number = g_array_index(placeholder->numbers, uint64_t, i);
	return placeholder->messages->pdata[i];
}

static const VmqSinkOps placeholder_ops = {.get_message = get_placeholder_message};

/* The journal is not told: the sink may go on under another address. */
static void
placeholder_free(void *data)
{
	Placeholder *placeholder = data;
	PluginSink  *self = find(placeholder->addr);

	g_clear_pointer(&self->name, g_free);
	g_hash_table_remove_all(self->filters);
	vmq_sink_close(placeholder->addr);
	g_ptr_array_unref(placeholder->messages);
	g_array_unref(placeholder->numbers);
	g_free(placeholder);
}

static void
add_placeholder(const VmqKeptSink *kept, GPtrArray *messages, GArray *numbers)
{
	Placeholder *placeholder = g_new(Placeholder, 1);

	*placeholder = (Placeholder){vmq_sink_open(&placeholder_ops, placeholder),
	                             g_ptr_array_ref(messages), g_array_ref(numbers)};

	PluginSink *self = find(placeholder->addr);

	self->name = g_strdup(kept->name);
	if (kept->note.size > 0)
		self->note = g_bytes_new(kept->note.data, kept->note.size);
	for (const char *const *filter = kept->filters; *filter != NULL; filter++)
		g_hash_table_add(self->filters, g_strdup(*filter));
	if (placeholders == NULL)
		placeholders =
			g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, placeholder_free);
	g_hash_table_replace(placeholders, g_strdup(kept->name), placeholder);
}

static void
write_state(const PluginSink *self, RecordFlags flags)
{
	if (self->write_queue != NULL)
		flags |= RECORD_QUEUE;
	put(self, (Record){.type = RECORD_SESSION,
	                   .flags = RECORD_SINK | flags,
	                   .client_id = record_string(self->name)});
}

/* Runs in a later turn, because `cluster` may start after the plugin that keeps the sink. */
static void
warn_if_in_cluster(void *data)
{
	g_autofree char *name = data;

	if (core.node_id != NULL)
		vmq_warn("plugin",
		         "the kept sink %s loses its messages when this node of a cluster stops or "
		         "fails: its plugin should use retained messages or the registry",
		         name);
}

void
vmq_sink_keep(VmqAddr addr, const char *name)
{
	PluginSink *self = find(addr);

	g_assert(addr.worker == 0);
	if (self == NULL || self->name != NULL)
		return;
	if (placeholders != NULL)
		g_hash_table_remove(placeholders, name);
	if (!g_str_has_prefix(name, "cluster/"))
		vmq_invoke(0, warn_if_in_cluster, g_strdup(name), g_free);
	self->name = g_strdup(name);
	write_state(self, 0);
	if (core.node_id != NULL && journal_is_open()) /* such sinks relay to other nodes */
		router_keep_members(core.router);
}

void
sink_keep_queue(VmqAddr addr, const char *name, void (*write)(void *sink))
{
	find(addr)->write_queue = write;
	vmq_sink_keep(addr, name);
}

bool
sink_is_queue(const ImageSession *stored)
{
	return stored->is_sink && image_read(stored->settings).flags & RECORD_QUEUE;
}

void *
sink_get_data(VmqAddr addr, const VmqSinkOps *ops)
{
	const PluginSink *self = find(addr);

	return self != NULL && self->ops == ops ? self->sink : NULL;
}

/* The messages that a sink keeps can be for one member of a shared group, see VmqDraft.group. */
static void
put_for(const PluginSink *self, RecordType type, VmqMsg *msg, uint64_t number)
{
	const char *group = msg_group(msg);
	bool        is_shared = group != NULL && *group != '\0';

	if (self->name != NULL && journal_is_open())
		journal_write_step(
			&(StepRecord){.type = type,
		                      .session = record_addr(self->addr),
		                      .message = msg->name,
		                      .packet_id = number,
		                      .qos = msg->qos,
		                      .flags = (is_shared ? RECORD_SHARED : 0) |
		                               (msg->retain ? RECORD_RETAIN : 0),
		                      .filter = record_string(is_shared ? group : NULL)});
}

static void
write_accepted(const PluginSink *self, VmqMsg *msg)
{
	journal_set_haste(durable_get_delivery_haste(msg));
	durable_write(msg);
	put_for(self, RECORD_RECEIVER, msg, 0);
	journal_set_haste(HASTE_NORMAL);
}

/* NULL: the journal does not keep the message. */
static PluginSink *
find_keeper(VmqAddr addr, const VmqMsg *msg)
{
	PluginSink *self = find(addr);

	return self != NULL && self->name != NULL && journal_is_open() && msg->qos > 0 ? self
	                                                                               : NULL;
}

/*
 * The sink keeps a job as a copy that names its group. That copy needs no records of its own, unless:
 * - a round would write another content under the same name, as it lacks the origin, and the stamp and
 *   publisher of a retained message;
 * - a restart, which sorts by name, would put it before an earlier message of its publisher.
 */
static void
inherit_name(VmqMsg *copy, const VmqMsg *job, uint64_t latest)
{
	if (job->retain || msg_origin(job) != NULL || job->name < latest)
		return;
	atomic_store_explicit(&copy->name, job->name, memory_order_relaxed);
	copy->expires_ms = job->expires_ms;
}

void
vmq_sink_accept(VmqAddr addr, VmqMsg *msg, const VmqGrant *grant)
{
	PluginSink *self = find_keeper(addr, msg);

	if (self == NULL)
		return;

	uint64_t *latest = &self->latest[msg->publisher.worker % WORKER_MAX];

	if (grant != NULL && grant == offer.grant && msg->has_group && msg->name == 0)
		inherit_name(msg, offer.msg, *latest);
	if (!sink_is_written(msg, grant))
		write_accepted(self, msg);
	else if (offer.msg != NULL && msg->name == offer.msg->name)
		offer.is_accepted = true;
	*latest = MAX(*latest, msg->name);
}

void
vmq_sink_number(VmqAddr addr, VmqMsg *msg, uint64_t number)
{
	const PluginSink *self = find_keeper(addr, msg);

	if (self != NULL)
		put_for(self, RECORD_SENT, msg, number);
}

void
vmq_sink_done(VmqAddr addr, VmqMsg *msg, uint64_t number)
{
	const PluginSink *self = find_keeper(addr, msg);

	if (self == NULL)
		return;
	journal_set_haste(durable_get_delivery_haste(msg));
	put_for(self, number != 0 ? RECORD_DONE : RECORD_DROPPED, msg, number);
	journal_set_haste(HASTE_NORMAL);
}

void
vmq_sink_note(VmqAddr addr, VmqBytes note, bool is_optional)
{
	PluginSink *self = find(addr);

	if (self == NULL || self->name == NULL)
		return;
	g_clear_pointer(&self->note, g_bytes_unref);
	self->note = g_bytes_new(note.data, note.size);
	if (!is_optional || journal_is_writing())
		write_note(self);
}

/* ---- rounds ---- */

bool
sink_is_kept(const Slot *slot)
{
	return slot->kind == &plugin_sink_ops && ((const PluginSink *) slot->owner)->name != NULL;
}

static VmqMsg *
get_message(const PluginSink *self, unsigned i, uint64_t *number)
{
	return self->ops->get_message != NULL ? self->ops->get_message(self->sink, i, number)
	                                      : NULL;
}

VmqMsg *
sink_message(const Slot *slot, unsigned i)
{
	uint64_t number;

	return get_message(slot->owner, i, &number);
}

void
sink_write_copy(const Slot *slot)
{
	const PluginSink *self = slot->owner;
	GHashTableIter    iter;
	gpointer          filter;
	uint64_t          number = 0;
	VmqMsg           *msg;

	write_state(self, RECORD_COPY);
	write_note(self);
	if (self->write_queue != NULL) {
		self->write_queue(self->sink);
		return;
	}
	g_hash_table_iter_init(&iter, self->filters);
	while (g_hash_table_iter_next(&iter, &filter, NULL))
		write_filter(self, filter);
	for (unsigned i = 0; self->outline[i] != NULL; i++)
		write_filter(self, self->outline[i]);
	for (unsigned i = 0; (msg = get_message(self, i, &number)) != NULL; i++) {
		if (msg->qos == 0)
			continue;
		durable_copy(msg);
		write_accepted(self, msg);
		if (number != 0)
			put_for(self, RECORD_SENT, msg, number);
	}
}

/* ---- restoring ---- */

VmqMsg *
sink_copy_for_group(const VmqMsg *msg, const char *group)
{
	VmqDraft         draft = {.topic = msg_topic(msg),
	                          .payload = msg_payload(msg),
	                          .properties = msg_properties(msg),
	                          .expiry_s = VMQ_NO_EXPIRY,
	                          .qos = msg->qos,
	                          .retain = msg->retain,
	                          .group = group,
	                          .publisher = msg->publisher};
	VmqMsg          *copy = vmq_msg_new_copy(&draft, msg);

	copy->name = msg->name;
	copy->expires_ms = msg->expires_ms;
	return copy;
}

static void
add_messages(const GQueue *deliveries, GPtrArray *messages, GArray *numbers)
{
	for (const GList *link = deliveries->head; link != NULL; link = link->next) {
		const ImageDelivery *delivery = link->data;
		uint64_t             number = delivery->is_sent ? delivery->key : 0;

		if (delivery->message == NULL)
			continue;

		VmqMsg *msg = delivery->message->object;
		Record  receiver = image_read(delivery->record);
		g_autofree char *group =
			receiver.flags & RECORD_SHARED ? record_dup(receiver.filter) : NULL;

		g_ptr_array_add(messages,
		                group != NULL ? sink_copy_for_group(msg, group) : vmq_msg_ref(msg));
		g_array_append_val(numbers, number);
	}
}

static void
restore_sink(const ImageSession *stored)
{
	g_autoptr(GPtrArray) filters = g_ptr_array_new();
	g_autoptr(GPtrArray) messages =
		g_ptr_array_new_with_free_func((GDestroyNotify) vmq_msg_unref);
	g_autoptr(GArray) numbers = g_array_new(FALSE, FALSE, sizeof(uint64_t));
	VmqKeptSink    kept = {.name = stored->client_id};
	GHashTableIter iter;
	gpointer       filter;

	if (stored->filters != NULL) {
		g_hash_table_iter_init(&iter, stored->filters);
		while (g_hash_table_iter_next(&iter, &filter, NULL))
			g_ptr_array_add(filters, filter);
	}
	g_ptr_array_add(filters, NULL);
	add_messages(&stored->in_flight, messages, numbers);
	add_messages(&stored->waiting, messages, numbers);
	if (stored->note != NULL)
		kept.note = image_read(stored->note).payload;
	kept.filters = (const char *const *) filters->pdata;
	kept.messages = (VmqMsg *const *) messages->pdata;
	kept.numbers = (const uint64_t *) numbers->data;
	kept.n_messages = messages->len;
	add_placeholder(&kept, messages, numbers);
	hooks_restore(&kept);
}

/* A session that was moving. */
static void
restore_move(const ImageSession *stored)
{
	VmqKeptSink kept = {
		.name = stored->move, .client_id = stored->client_id, .mount = stored->mount};

	if (stored->note != NULL)
		kept.note = image_read(stored->note).payload;
	hooks_restore(&kept);
}

void
sinks_restore(const Image *image)
{
	GHashTableIter iter;
	gpointer       session;

	g_hash_table_iter_init(&iter, image->sessions);
	while (g_hash_table_iter_next(&iter, &session, NULL)) {
		const ImageSession *stored = session;

		if (sink_is_queue(stored))
			continue;
		if (stored->is_sink)
			restore_sink(stored);
		else if (stored->move != NULL || stored->note != NULL)
			restore_move(stored);
	}
}

GList *
sinks_list_unclaimed(const char *prefix)
{
	g_autoptr(GList) all = placeholders != NULL ? g_hash_table_get_keys(placeholders) : NULL;
	GList *names = NULL;

	for (const GList *name = all; name != NULL; name = name->next)
		if (g_str_has_prefix(name->data, prefix))
			names = g_list_prepend(names, name->data);
	return names;
}

void
sinks_end_restore(void)
{
	g_clear_pointer(&placeholders, g_hash_table_unref);
}
