/* SPDX-License-Identifier: Apache-2.0 */
/*
 * renamed.c - a plugin that uses only the interface of 9fd5fe8, and all of it that has changed since
 *
 * It is compiled with the headers of that release and with today's. `file` is its own option: the
 * payload of the messages that it rewrites.
 */
#include <vibemq/plugin.h>

#include <string.h>

typedef struct {
	VmqHost   *host;
	char      *file;
	VmqAddr    sink;
	VmqHeld   *held;
	VmqLogGate gate;
} Renamed;

static VmqBytes
bytes_of(const char *text)
{
	return (VmqBytes){(const uint8_t *) text, strlen(text)};
}

static bool
is(VmqBytes bytes, const char *text)
{
	return bytes.size == strlen(text) && memcmp(bytes.data, text, bytes.size) == 0;
}

static void
answer(const Renamed *self, VmqBytes payload)
{
	VmqDraft draft = VMQ_DRAFT_INIT;

	draft.topic = bytes_of("answer");
	draft.payload = payload;
	vmq_publish(self->host, &draft);
}

static void
on_retained(VmqMsg *msg, void *self)
{
	answer(self, vmq_msg_get_topic(msg));
}

static void
on_counter(const char *name, const char *help, int64_t value, void *self)
{
	g_autofree char *text = g_strdup_printf("%s %" G_GINT64_FORMAT, name, value);

	(void) help;
	if (g_str_has_prefix(name, "vibemq_held_"))
		answer(self, bytes_of(text));
}

/* Clients ask for something by publishing its name to "do". */
static void
on_deliver(void *state, VmqMsg *msg, const VmqGrant *grant)
{
	Renamed *self = state;
	VmqBytes what = vmq_msg_get_payload(msg);
	unsigned held = 0;

	(void) grant;
	if (is(what, "hold") && vmq_held_add(self->held, vmq_msg_get_publisher(msg)) &&
	    vmq_held_has(self->held, vmq_msg_get_publisher(msg)))
		answer(self, bytes_of("held"));
	if (is(what, "let go") && !vmq_held_is_empty(self->held)) {
		answer(self, bytes_of("let go"));
		vmq_held_let_go(self->held);
	}
	if (is(what, "retained"))
		vmq_retained_foreach(self->host, "kept/#", on_retained, self);
	if (is(what, "gate"))
		answer(self, bytes_of(vmq_log_gate(&self->gate, 3600000, &held) ? "open" : "shut"));
	if (is(what, "count")) {
		vmq_counter_add(vmq_counter_register("vibemq_publishers_throttled_total", ""), 2);
		vmq_counter_add(vmq_counter_register("vibemq_held_back_total", ""), 3);
		vmq_counter_add(vmq_counter_register("vibemq_clients_not_reading_total", ""), 7);
		vmq_counter_foreach(on_counter, self);
	}
}

static void
forget(void *kept)
{
	vmq_info("renamed", "forgot %s", (const char *) kept);
	g_free(kept);
}

static VmqVerdict
on_connect(void *state, VmqConnect *connect, VmqTicket ticket)
{
	(void) state;
	(void) ticket;
	if (connect->auth_method == NULL)
		return VMQ_NEXT;
	connect->kept = g_strdup(connect->auth_method);
	connect->forget = forget;
	return VMQ_CONTINUE;
}

static VmqVerdict
on_auth(void *state, VmqConnect *connect, VmqTicket ticket)
{
	(void) state;
	(void) ticket;
	return g_strcmp0(connect->kept, "twice") == 0 ? VMQ_ALLOW : VMQ_DENY;
}

static VmqVerdict
on_authorize(void *state, VmqAccess *access)
{
	(void) state;
	if (!g_str_equal(access->topic, "secret"))
		return VMQ_NEXT;
	access->why = "it is a secret";
	return VMQ_DENY;
}

static void
on_rewrite(void *state, VmqDraft *draft)
{
	const Renamed *self = state;

	if (!is(draft->topic, "rewrite") || draft->origin != NULL || draft->client == NULL)
		return;
	draft->topic = bytes_of(vmq_client_get_id(draft->client));
	draft->payload = bytes_of(self->file);
}

static void *
renamed_init(VmqHost *host, const VmqConf *conf, GError **error)
{
	static const VmqSinkOps ops = {.deliver = on_deliver};
	const VmqGrant          grant = {.qos = 0};
	Renamed                *self = g_new0(Renamed, 1);

	(void) error;
	self->host = host;
	self->file = g_strdup(vmq_conf_get_string(conf, "file"));
	self->held = vmq_held_new();
	self->sink = vmq_sink_open(&ops, self);
	vmq_subscribe(self->sink, "do", &grant);
	return self;
}

static void
renamed_exit(void *state)
{
	Renamed *self = state;

	vmq_sink_close(self->sink);
	vmq_held_free(self->held);
	g_free(self->file);
	g_free(self);
}

static const VmqOption renamed_options[] = {
	{.key = "file", .type = VMQ_OPTION_STRING, .required = true, .help = "a payload"},
	VMQ_OPTIONS_END,
};

/* clang-format off */
static const VmqHooks renamed_hooks = {
	VMQ_HOOKS_INIT,
	.on_connect = on_connect,
	.on_auth = on_auth,
	.on_authorize = on_authorize,
	.on_rewrite = on_rewrite,
};
/* clang-format on */

VMQ_PLUGIN_DEFINE(renamed, "Uses earlier names", renamed_options, &renamed_hooks, renamed_init,
                  renamed_exit);
