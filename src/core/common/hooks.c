/* SPDX-License-Identifier: Apache-2.0 */
/* hooks.c - calls the hooks of the plugins */
#include "core/common/hooks.h"

#include "core/common/client.h"
#include "core/common/core.h"
#include "core/common/registry.h"
#include "run/worker.h"

#include <stdatomic.h>

#include <internal/service_name.h>
#include <vibemq/broker.h>
#include <vibemq/log.h>
#include <vibemq/publish.h>
#include <vibemq/subscribe.h>

typedef struct {
	const char *plugin;
	VmqHooks    hooks; /* a plugin that was built with fewer hooks has NULL in the others */
	void       *state;
} Entry;

typedef enum { HOOKS_FILLING, HOOKS_OPEN, HOOKS_CLOSED } Stage;

static _Atomic Stage stage;
static Entry         entries[HOOKS_MAX_PLUGINS]; /* all workers read them after hooks_open() */
static unsigned      n_entries;

/* Whether any plugin has each of these hooks. If none has, the hook costs a PUBLISH nothing. */
static struct {
	atomic_bool authorize, rewrite, filter_changed, group_changed, retained_changed, auth,
		claim, review, subscribe, outcome, session;
} any;

atomic_bool hooks_any_publish;

_Thread_local const HookCall *hooks_call;

static const Entry *claimers[HOOKS_MAX_PLUGINS]; /* those with on_claim, in the order of asking */
static atomic_uint  n_claimers, n_subscribed;

/* The plugin that connects the nodes: the one whose init() has named this node. */
static const Entry *connector;

/* The connector stays last: it ends the client's other connections, which a refusal cannot undo. */
static void
add_claimer(const Entry *entry)
{
	unsigned at = n_claimers++;

	if (at > 0 && claimers[at - 1] == connector)
		claimers[at--] = connector;
	claimers[at] = entry;
}

static unsigned
n_open(void)
{
	return stage == HOOKS_OPEN ? n_entries : 0;
}

void
hooks_add(const char *plugin, const VmqHooks *hooks, void *state)
{
	g_assert(n_entries < HOOKS_MAX_PLUGINS && stage == HOOKS_FILLING);
	Entry *entry = &entries[n_entries++];

	*entry = (Entry){.plugin = plugin, .state = state};
	if (hooks != NULL)
		memcpy(&entry->hooks, hooks, MIN(hooks->size, sizeof(VmqHooks)));
	any.authorize |= entry->hooks.on_authorize != NULL;
	any.rewrite |= entry->hooks.on_rewrite != NULL;
	any.filter_changed |= entry->hooks.on_filter_changed != NULL;
	any.group_changed |= entry->hooks.on_group_changed != NULL;
	any.retained_changed |= entry->hooks.on_retained_changed != NULL;
	any.auth |= entry->hooks.on_auth != NULL;
	any.claim |= entry->hooks.on_claim != NULL;
	any.review |= entry->hooks.on_review != NULL;
	any.subscribe |= entry->hooks.on_subscribe != NULL || entry->hooks.on_unsubscribe != NULL;
	any.outcome |= entry->hooks.on_outcome != NULL;
	any.session |= entry->hooks.on_session_end != NULL || entry->hooks.on_session_load != NULL;
	hooks_any_publish |= entry->hooks.on_publish != NULL;
	n_subscribed += entry->hooks.on_subscribed != NULL;
	if (connector == NULL && core.node_id != NULL)
		connector = entry;
	if (entry->hooks.on_claim != NULL)
		add_claimer(entry);
}

void
hooks_open(void)
{
	stage = HOOKS_OPEN;
}

bool
hooks_are_open(void)
{
	return stage == HOOKS_OPEN;
}

void
hooks_close(void)
{
	stage = HOOKS_CLOSED;
}

/* ---- decisions ---- */

/* Clears whatever a plugin that returned VMQ_NEXT has written. */
static void
clear_answer(VmqConnect *connect)
{
	if (connect->plugin_data != NULL && connect->free_plugin_data != NULL)
		connect->free_plugin_data(connect->plugin_data);
	g_clear_pointer(&connect->reply, g_bytes_unref);
	connect->plugin_data = NULL;
	connect->free_plugin_data = NULL;
	connect->username = NULL;
	connect->checked_by = 0;
	hooks_free_client_data(connect);
}

void
hooks_free_client_data(VmqConnect *connect)
{
	if (connect->client_data != NULL && connect->free_client_data != NULL)
		connect->free_client_data(connect->client_data);
	connect->client_data = NULL;
	connect->valid_ms = 0;
}

/* The client belongs to the caller. Only plugins must not change it. */
static void
note_decider(const VmqConnect *connect, int plugin)
{
	VmqClient *client = (VmqClient *) connect->client;

	if (client == NULL)
		return;
	client->admitted_by = (uint16_t) (plugin + 1);
	client->checked_by = connect->checked_by;
}

VmqVerdict
hooks_connect_after(VmqConnect *connect, VmqTicket ticket, int *asked)
{
	if (stage == HOOKS_CLOSED) {
		connect->reason = VMQ_REASON_SERVER_SHUTTING_DOWN;
		connect->why = "the broker is stopping";
		return VMQ_DENY;
	}
	for (int i = *asked + 1; i < (int) n_open(); i++) {
		if (entries[i].hooks.on_connect == NULL)
			continue;
		*asked = i;

		VmqVerdict verdict = entries[i].hooks.on_connect(entries[i].state, connect, ticket);

		if (verdict != VMQ_NEXT) {
			note_decider(connect, i);
			return verdict;
		}
		clear_answer(connect);
	}
	note_decider(connect, -1);
	*asked = (int) n_open();
	return VMQ_NEXT;
}

VmqVerdict
hooks_connect(VmqConnect *connect, VmqTicket ticket, int *asked)
{
	*asked = -1;
	return hooks_connect_after(connect, ticket, asked);
}

VmqVerdict
hooks_auth(VmqConnect *connect, VmqTicket ticket, int asked)
{
	if (asked < 0 || asked >= (int) n_open() || entries[asked].hooks.on_auth == NULL)
		return VMQ_DENY;
	return entries[asked].hooks.on_auth(entries[asked].state, connect, ticket);
}

const char *
hooks_plugin(int asked)
{
	return asked >= 0 && asked < (int) n_open() ? entries[asked].plugin : "-";
}

const char *
hooks_find_foreign(size_t hook)
{
	static const char *const own[] = {"auth", "cluster", "receipts", "sparkplug", NULL};

	for (unsigned i = 0; i < n_open(); i++) {
		void (*function)(void);

		memcpy(&function, (const char *) &entries[i].hooks + hook, sizeof(function));
		if (function != NULL && !g_strv_contains(own, entries[i].plugin))
			return entries[i].plugin;
	}
	return NULL;
}

bool
hooks_has_auth(void)
{
	return any.auth;
}

bool
hooks_has_claim(void)
{
	return any.claim;
}

unsigned
hooks_count_claim(void)
{
	return n_claimers;
}

bool
hooks_has_cluster_claim(void)
{
	return connector != NULL && connector->hooks.on_claim != NULL;
}

bool
hooks_claim(VmqClaim *claim, VmqTicket ticket)
{
	const Entry *entry = claimers[ticket.serial];

	return stage == HOOKS_OPEN &&
	       entry->hooks.on_claim(entry->state, claim, ticket) == VMQ_PENDING;
}

unsigned
hooks_count_subscribed(void)
{
	return n_subscribed;
}

unsigned
hooks_subscribed(const char *const *filters, VmqTicket ticket)
{
	unsigned n_pending = 0;

	for (unsigned i = 0; i < n_open(); i++)
		if (entries[i].hooks.on_subscribed != NULL &&
		    entries[i].hooks.on_subscribed(entries[i].state, filters, ticket) == VMQ_PENDING)
			n_pending++;
	return n_pending;
}

bool
hooks_has_authorize(void)
{
	return any.authorize;
}

/* This hook has to decide at once, so VMQ_PENDING and VMQ_CONTINUE count as VMQ_DENY. */
static VmqVerdict
check_verdict(const Entry *entry, VmqVerdict verdict)
{
	if (verdict == VMQ_ALLOW || verdict == VMQ_DENY)
		return verdict;
	vmq_error_limited(
		10000, "plugin",
		"%s: on_authorize returned %d instead of a decision, so access was denied",
		entry->plugin, (int) verdict);
	return VMQ_DENY;
}

VmqVerdict
hooks_authorize(VmqAccess *access)
{
	const VmqClient *client = access->client;

	if (!any.authorize || client_is_inside(client))
		return VMQ_ALLOW;
	access->has_lost_data = client->has_lost_data;
	for (unsigned i = 0; i < n_open(); i++) {
		if (entries[i].hooks.on_authorize == NULL)
			continue;
		access->client_data = (int) i == client->data_plugin ? client->data : NULL;

		VmqVerdict verdict = entries[i].hooks.on_authorize(entries[i].state, access);
		bool       reviews = entries[i].hooks.on_review != NULL;

		if (verdict != VMQ_DENY || !reviews)
			access->is_tolerated = access->is_partial = false;
		/* Another plugin may need the connection to recognize the client. */
		if (verdict == VMQ_DENY && access->is_absent && !reviews)
			continue;
		if (verdict != VMQ_NEXT)
			return check_verdict(&entries[i], verdict);
	}
	return stage == HOOKS_CLOSED && !access->is_absent ? VMQ_DENY : VMQ_ALLOW;
}

_Atomic(const VmqRightsService *) hooks_service;

void
vmq_rights_service_set(const VmqRightsService *service)
{
	atomic_store(&hooks_service, service);
}

static _Atomic(const char *) service_name = SERVICE_NAME_HTTP;

void
vmq_rights_service_set_name(const char *name)
{
	service_name = name;
}

const char *
vmq_rights_service_get_name(void)
{
	return service_name;
}

VmqRightsTerms
hooks_get_terms(const VmqClient *client)
{
	const VmqRightsService *service = hooks_get_service();

	return service != NULL ? service->get_terms(service->state, client) : (VmqRightsTerms){0};
}

/* VMQ_ALLOW means that no later plugin is asked, so neither is the service of one. */
static bool
is_allowed_before(const void *state, VmqAccess access)
{
	access.is_question = true;
	for (unsigned i = 0; i < n_open() && entries[i].state != state; i++) {
		if (entries[i].hooks.on_authorize == NULL)
			continue;
		access.client_data =
			(int) i == access.client->data_plugin ? access.client->data : NULL;

		VmqVerdict verdict = entries[i].hooks.on_authorize(entries[i].state, &access);

		if (verdict != VMQ_NEXT)
			return verdict == VMQ_ALLOW;
	}
	return false;
}

VmqRuling
hooks_look_up(VmqAsker *asker, VmqAccess *access)
{
	const VmqRightsService *service = hooks_get_service();
	const VmqClient        *client = access->client;

	if (service == NULL)
		return VMQ_RULING_ALLOW;
	access->client_data =
		client->data != NULL && entries[client->data_plugin].state == service->state
			? client->data
			: NULL;

	VmqRuling ruling = service->look_up(service->state, asker, access);

	return ruling == VMQ_RULING_ALLOW || client_is_inside(client) ||
	                       is_allowed_before(service->state, rights_strip_group(*access))
	               ? VMQ_RULING_ALLOW
	               : ruling;
}

bool
hooks_has_review(void)
{
	return any.review;
}

static VmqVerdict
ask_for_review(const VmqClient *client, bool is_absent, bool is_contested)
{
	VmqReview review = {client, is_absent, is_absent ? 0 : client->checked_by, is_contested};

	if (stage != HOOKS_OPEN)
		return VMQ_ALLOW;
	for (unsigned i = 0; i < n_entries; i++) {
		const VmqHooks *hooks = &entries[i].hooks;

		if (!is_absent && client->admitted_by != 0 && client->admitted_by != i + 1)
			continue;

		VmqVerdict verdict = hooks->on_review != NULL
		                             ? hooks->on_review(entries[i].state, &review)
		                     : hooks->on_connect != NULL ? VMQ_ALLOW
		                                                 : VMQ_NEXT;

		if (verdict != VMQ_NEXT)
			return verdict == VMQ_ALLOW ? VMQ_ALLOW : VMQ_DENY;
	}
	return VMQ_NEXT;
}

VmqVerdict
hooks_review(const VmqClient *client, bool is_absent)
{
	return ask_for_review(client, is_absent, false);
}

VmqVerdict
hooks_review_contested(const VmqClient *absent)
{
	return ask_for_review(absent, true, true);
}

VmqVerdict
vmq_choose_node(const char *task)
{
	VmqVerdict verdict = VMQ_NEXT;

	for (unsigned i = 0; verdict == VMQ_NEXT && i < n_open(); i++)
		if (entries[i].hooks.on_choose_node != NULL)
			verdict = entries[i].hooks.on_choose_node(entries[i].state, task);
	return verdict;
}

/* ---- changes to a message ---- */

bool
hooks_next_publish(int *plugin)
{
	while (++*plugin < (int) n_open())
		if (entries[*plugin].hooks.on_publish != NULL)
			return true;
	return false;
}

VmqVerdict
hooks_publish(int plugin, VmqPublish *publish)
{
	HookCall call = {publish->client, entries[plugin].plugin, false, NULL};

	hooks_call =
		publish->kind == VMQ_PUBLISHER_CLIENT && !publish->draft->is_will ? &call : NULL;

	VmqVerdict verdict = entries[plugin].hooks.on_publish(entries[plugin].state, publish);

	hooks_call = NULL;
	return verdict;
}

bool
hooks_rewrite(VmqDraft *draft)
{
	if (!any.rewrite)
		return false;
	for (unsigned i = 0; i < n_open(); i++)
		if (entries[i].hooks.on_rewrite != NULL)
			entries[i].hooks.on_rewrite(entries[i].state, draft);
	return true;
}

/* ---- subscriptions ---- */

bool
hooks_has_subscribe(void)
{
	return any.subscribe;
}

bool
hooks_next_subscribe(int *plugin)
{
	while (++*plugin < (int) n_open())
		if (entries[*plugin].hooks.on_subscribe != NULL)
			return true;
	return false;
}

VmqVerdict
hooks_subscribe(int plugin, VmqSubscribe *subscribe)
{
	hooks_call = &(HookCall){subscribe->client, entries[plugin].plugin, true,
	                         subscribe->is_restricted ? subscribe->filter : NULL};

	VmqVerdict verdict = entries[plugin].hooks.on_subscribe(entries[plugin].state, subscribe);

	hooks_call = NULL;
	return verdict;
}

void
hooks_unsubscribe(const VmqSubscribe *subscribe)
{
	for (unsigned i = 0; i < n_open(); i++) {
		if (entries[i].hooks.on_unsubscribe == NULL)
			continue;
		hooks_call = &(HookCall){subscribe->client, entries[i].plugin, false, NULL};
		entries[i].hooks.on_unsubscribe(entries[i].state, subscribe);
		hooks_call = NULL;
	}
}

/* ---- notifications ---- */

#define NOTIFY_ALL(hook_, ...)                      \
	for (unsigned i = 0; i < n_open(); i++)     \
		if (entries[i].hooks.hook_ != NULL) \
	entries[i].hooks.hook_(entries[i].state __VA_OPT__(, ) __VA_ARGS__)

void
hooks_restore(const VmqKeptSink *kept)
{
	NOTIFY_ALL(on_restore, kept);
}

void
hooks_started(void)
{
	registry_open(); /* from now on, plugins may change it */
	NOTIFY_ALL(on_started);
}

static atomic_bool were_ready;

bool
hooks_were_ready(void)
{
	return were_ready;
}

void
hooks_ready(void)
{
	were_ready = true;
	NOTIFY_ALL(on_ready);
}

void
hooks_clients_closed(void)
{
	NOTIFY_ALL(on_clients_closed);
}

void
hooks_stopping(void)
{
	NOTIFY_ALL(on_stopping);
}

void
hooks_reload(unsigned plugin, const VmqConf *conf)
{
	if (plugin < n_open() && entries[plugin].hooks.on_reload != NULL)
		entries[plugin].hooks.on_reload(entries[plugin].state, conf);
}

void
hooks_tell_of_sessions(void)
{
	if (any.session)
		worker_settle(worker_here());
}

void
hooks_client_online(const VmqClient *client)
{
	hooks_tell_of_sessions();
	for (unsigned i = 0; i < n_open(); i++) {
		if (entries[i].hooks.on_client_online == NULL)
			continue;
		hooks_call = &(HookCall){client, entries[i].plugin, false, NULL};
		entries[i].hooks.on_client_online(entries[i].state, client);
		hooks_call = NULL;
	}
}

void
hooks_client_offline(const VmqClient *client, VmqReason reason)
{
	NOTIFY_ALL(on_client_offline, client, reason);
}

bool
hooks_has_outcome(void)
{
	return any.outcome;
}

bool
hooks_has_session(void)
{
	return any.session;
}

void
hooks_outcome(const VmqOutcome *outcome)
{
	NOTIFY_ALL(on_outcome, outcome);
}

void
hooks_session_end(const VmqSessionEnd *end)
{
	NOTIFY_ALL(on_session_end, end);
}

void
hooks_session_load(const VmqSessionLoad *load)
{
	NOTIFY_ALL(on_session_load, load);
}

void
hooks_retained_changed(VmqMsg *msg)
{
	if (any.retained_changed)
		NOTIFY_ALL(on_retained_changed, msg);
}

static void
notify_filter_changed(void *data)
{
	g_autofree char *filter = data;

	NOTIFY_ALL(on_filter_changed, filter);
}

void
hooks_filter_changed(const char *filter)
{
	size_t group_size;

	/* During the start a plugin with this hook may still be added. */
	if (any.filter_changed || stage == HOOKS_FILLING)
		vmq_invoke(0, notify_filter_changed,
		           g_strdup(vmq_filter_strip_share(filter, &group_size)), g_free);
}

static void
notify_group_changed(void *data)
{
	g_autofree char *group = data;

	NOTIFY_ALL(on_group_changed, group);
}

void
hooks_group_changed(const char *group)
{
	if (any.group_changed || stage == HOOKS_FILLING)
		vmq_invoke(0, notify_group_changed, g_strdup(group), g_free);
}
