/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hooks.h - calls the hooks of the plugins
 *
 * plugin.c adds the plugins in the order of the configuration. No hook is called before
 * hooks_open() or after hooks_close(). After hooks_close() every client is denied, but sessions keep
 * their rights.
 *
 * Threads: those that <vibemq/hooks.h> names for each hook. hooks_filter_changed() and
 *          hooks_group_changed() may be called on any worker, and call the hook on control.
 */
#pragma once

#include <internal/rights_service.h>
#include <stdatomic.h>
#include <vibemq/hooks.h>

#define HOOKS_MAX_PLUGINS 32

void hooks_add(const char *plugin, const VmqHooks *hooks, void *state); /* NULL hooks: none */
bool hooks_are_open(void);
void hooks_open(void);
void hooks_close(void);

/*
 * Decisions. hooks_connect() and hooks_authorize() ask the plugins one after the other, until one
 * returns anything but VMQ_NEXT. hooks_connect() sets *asked to the number of that plugin, and
 * hooks_auth() asks only this one.
 */
VmqVerdict hooks_connect(VmqConnect *connect, VmqTicket ticket, int *asked);
VmqVerdict hooks_auth(VmqConnect *connect, VmqTicket ticket, int asked);
VmqVerdict hooks_authorize(VmqAccess *access);
bool       hooks_has_authorize(void); /* whether a plugin has this hook */

extern _Atomic(const VmqRightsService *) hooks_service;

static inline const VmqRightsService *
hooks_get_service(void) /* NULL: there is none */
{
	return atomic_load_explicit(&hooks_service, memory_order_acquire);
}

/* VmqRightsService.look_up; VMQ_RULING_ALLOW where no service has a say. */
VmqRuling hooks_look_up(VmqAsker *asker, VmqAccess *access);

VmqRightsTerms hooks_get_terms(const VmqClient *client); /* all 0 without a service */

/* Asks the plugins after number *asked, which has answered its ticket with VMQ_NEXT. */
VmqVerdict hooks_connect_after(VmqConnect *connect, VmqTicket ticket, int *asked);

/* Frees VmqConnect.client_data, which is not needed unless the client is let in. */
void hooks_free_client_data(VmqConnect *connect);

const char *hooks_plugin(int asked); /* the name of the plugin with this number; "-": none */

/*
 * Whether the user could still log in. A plugin that checks users and cannot be asked counts as
 * VMQ_ALLOW, so VMQ_NEXT means that no plugin checks this name.
 */
VmqVerdict hooks_review(const VmqClient *client, bool is_absent);
VmqVerdict hooks_review_contested(const VmqClient *absent); /* VmqReview.is_contested */
bool       hooks_has_review(void);

/*
 * The name of the first plugin that has the hook at this offset of VmqHooks, or NULL. Our own plugins
 * do not count, as predictions know what their hooks do.
 */
const char *hooks_find_foreign(size_t hook);

bool hooks_has_auth(void);  /* whether a plugin has this hook */
bool hooks_has_claim(void); /* the same */

/*
 * Asks one of the plugins that have on_claim: that with the number `ticket.serial`, counted from 0.
 * The plugin that connects the nodes has the last number. Returns whether it will answer the ticket.
 */
bool     hooks_claim(VmqClaim *claim, VmqTicket ticket);
unsigned hooks_count_claim(void);
bool     hooks_has_cluster_claim(void); /* whether the last one does connect nodes */

/* Calls all plugins that have on_subscribed, and returns how many will answer the ticket. Control. */
unsigned hooks_subscribed(const char *const *filters, VmqTicket ticket);
unsigned hooks_count_subscribed(void); /* on any worker */

/* Whether a plugin has on_subscribe or on_unsubscribe. */
bool hooks_has_subscribe(void);

/* Like hooks_next_publish() and hooks_publish(). */
bool       hooks_next_subscribe(int *plugin);
VmqVerdict hooks_subscribe(int plugin, VmqSubscribe *subscribe);
void       hooks_unsubscribe(const VmqSubscribe *subscribe);

/* A running hook that may use vmq_client_send() and the like. */
typedef struct {
	const VmqClient *client;
	const char      *plugin;
	bool             precedes_suback;
	const char      *restricted; /* the filter of on_subscribe, if it has `is_restricted` */
} HookCall;

/* NULL: none. A function for plugins clears it while it may cause other hooks. */
extern _Thread_local const HookCall *hooks_call;

extern atomic_bool hooks_any_publish;

static inline bool
hooks_has_publish(void)
{
	return G_UNLIKELY(atomic_load_explicit(&hooks_any_publish, memory_order_relaxed));
}

/* Advances *plugin, which begins at -1, to the next plugin with on_publish. False: there is none. */
bool       hooks_next_publish(int *plugin);
VmqVerdict hooks_publish(int plugin, VmqPublish *publish);

bool hooks_rewrite(VmqDraft *draft); /* returns whether a plugin has this hook */

void hooks_restore(const VmqKeptSink *kept);
void hooks_started(void);
void hooks_ready(void);
bool hooks_were_ready(void); /* on any worker */
void hooks_clients_closed(void);
void hooks_stopping(void);
void hooks_reload(unsigned plugin, const VmqConf *conf); /* `plugin`: in the order of hooks_add() */
void hooks_client_online(const VmqClient *client);
void hooks_client_offline(const VmqClient *client, VmqReason reason);
void hooks_filter_changed(const char *filter);
void hooks_group_changed(const char *group);
void hooks_retained_changed(VmqMsg *msg);

/* Only core/plugins/outcome.c calls these three. */
void hooks_outcome(const VmqOutcome *outcome);
void hooks_session_end(const VmqSessionEnd *end);
void hooks_session_load(const VmqSessionLoad *load);

bool hooks_has_outcome(void);
bool hooks_has_session(void); /* on_session_end or on_session_load */

/* Runs those hooks now that wait for the end of the turn. It precedes a hook about the client's next session. */
void hooks_tell_of_sessions(void);
