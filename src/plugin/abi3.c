/* SPDX-License-Identifier: Apache-2.0 */
/* abi3.c - translates for plugins that were compiled with version 3 of the binary interface */
#include "plugin/abi3.h"

typedef struct {
	VmqBytes         topic, payload, properties;
	uint32_t         expiry_s;
	uint8_t          qos;
	bool             retain;
	const char      *origin;
	VmqStamp         stamp;
	VmqAddr          publisher;
	const VmqClient *client;
} OldDraft;

typedef struct {
	VmqAccessKind    kind;
	const VmqClient *client;
	const char      *topic;
	uint8_t          qos;
	bool             retain;
	const char      *why;
} OldAccess;

/* In either direction. */
#define COPY_DRAFT(to_, from_)                           \
	G_STMT_START                                     \
	{                                                \
		(to_)->topic = (from_)->topic;           \
		(to_)->payload = (from_)->payload;       \
		(to_)->properties = (from_)->properties; \
		(to_)->expiry_s = (from_)->expiry_s;     \
		(to_)->qos = (from_)->qos;               \
		(to_)->retain = (from_)->retain;         \
		(to_)->origin = (from_)->origin;         \
		(to_)->stamp = (from_)->stamp;           \
		(to_)->publisher = (from_)->publisher;   \
		(to_)->client = (from_)->client;         \
	}                                                \
	G_STMT_END

VmqDraft
abi3_read_draft(const void *old_draft)
{
	const OldDraft *old = old_draft;
	VmqDraft        draft = VMQ_DRAFT_INIT;

	COPY_DRAFT(&draft, old);

	/* Version 3 drops a message whose stamp is older than that of the retained one. */
	if (draft.retain && draft.stamp != 0)
		draft.repeat = VMQ_REPEAT_DELIVER;
	return draft;
}

/* ---- hooks whose argument has another layout ---- */

static void
on_rewrite(void *state, VmqDraft *draft)
{
	const Abi3Plugin *plugin = state;
	OldDraft          old;

	COPY_DRAFT(&old, draft);
	plugin->own.on_rewrite(plugin->state, (VmqDraft *) &old);
	COPY_DRAFT(draft, &old);
}

static VmqVerdict
on_authorize(void *state, VmqAccess *access)
{
	const Abi3Plugin *plugin = state;
	OldAccess         old = {access->kind, access->client, access->topic,
	                         access->qos,  access->retain, access->why};
	VmqVerdict        verdict = plugin->own.on_authorize(plugin->state, (VmqAccess *) &old);

	access->why = old.why;
	return verdict;
}

/* ---- hooks that only need the state of the plugin ---- */

static VmqVerdict
on_connect(void *state, VmqConnect *connect, VmqTicket ticket)
{
	const Abi3Plugin *plugin = state;

	return plugin->own.on_connect(plugin->state, connect, ticket);
}

static VmqVerdict
on_auth(void *state, VmqConnect *connect, VmqTicket ticket)
{
	const Abi3Plugin *plugin = state;

	return plugin->own.on_auth(plugin->state, connect, ticket);
}

static void
on_started(void *state)
{
	const Abi3Plugin *plugin = state;

	plugin->own.on_started(plugin->state);
}

static void
on_stopping(void *state)
{
	const Abi3Plugin *plugin = state;

	plugin->own.on_stopping(plugin->state);
}

static void
on_reload(void *state, const VmqConf *conf)
{
	const Abi3Plugin *plugin = state;

	plugin->own.on_reload(plugin->state, conf);
}

static void
on_client_online(void *state, const VmqClient *client)
{
	const Abi3Plugin *plugin = state;

	plugin->own.on_client_online(plugin->state, client);
}

static void
on_client_offline(void *state, const VmqClient *client, VmqReason reason)
{
	const Abi3Plugin *plugin = state;

	plugin->own.on_client_offline(plugin->state, client, reason);
}

static void
on_filter_changed(void *state, const char *filter)
{
	const Abi3Plugin *plugin = state;

	plugin->own.on_filter_changed(plugin->state, filter);
}

static void
on_retained_changed(void *state, VmqMsg *msg)
{
	const Abi3Plugin *plugin = state;

	plugin->own.on_retained_changed(plugin->state, msg);
}

#define ADAPT(hook_) .hook_ = plugin->own.hook_ != NULL ? (hook_) : NULL

const VmqHooks *
abi3_adapt(Abi3Plugin *plugin, const VmqHooks *own, void *state)
{
	*plugin = (Abi3Plugin){.state = state};
	if (own != NULL)
		memcpy(&plugin->own, own, MIN(own->size, sizeof(VmqHooks)));
	plugin->adapted = (VmqHooks){
		VMQ_HOOKS_INIT,           ADAPT(on_connect),        ADAPT(on_auth),
		ADAPT(on_authorize),      ADAPT(on_rewrite),        ADAPT(on_started),
		ADAPT(on_stopping),       ADAPT(on_reload),         ADAPT(on_client_online),
		ADAPT(on_client_offline), ADAPT(on_filter_changed), ADAPT(on_retained_changed),
	};
	return &plugin->adapted;
}
