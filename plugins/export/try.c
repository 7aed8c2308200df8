/* SPDX-License-Identifier: Apache-2.0 */
/* try.c - the command "export-try" */
#include "try.h"

#include "drivers/line.h"
#include "drivers/rows.h"
#include "mqtt/topic.h"
#include "outbox.h"
#include "rules/mistakes.h"
#include "rules/rule.h"
#include "settings.h"
#include "similar.h"

#include <internal/compose.h>
#include <internal/control.h>
#include <internal/threads.h>

/* The command and its job each have a reference. */
typedef struct {
	const VmqRequest *request; /* It is gone if the trial is cancelled. */

	Settings   *settings;
	char       *select; /* NULL: there is no query. */
	Item       *item;
	Item       *input;    /* The same message, which the rule does not change. */
	const char *refusal;  /* Why the broker would not accept it, or NULL. */
	GPtrArray  *hints;    /* Notes that name a similar member for a missing one. */
	char       *mistake;  /* Why the query does not compile. */
	GStrv       warnings; /* What else may be wrong with it. */
	Members     members;  /* Those that the query names. */
	GString    *body;     /* What the target would get. */
	atomic_bool is_cancelled;
	bool        is_done;
} Trial;

static void
trial_clear(void *data)
{
	Trial *trial = data;

	settings_unref(trial->settings);
	item_free(trial->item);
	item_free(trial->input);
	g_ptr_array_unref(trial->hints);
	g_string_free(trial->body, true);
	g_free(trial->select);
	g_free(trial->mistake);
	g_strfreev(trial->warnings);
	g_ptr_array_unref(trial->members.names);
	g_ptr_array_unref(trial->members.values);
}

static void
trial_cancel(void *trial)
{
	((Trial *) trial)->is_cancelled = true;
	g_rc_box_release_full(trial, trial_clear);
}

static void
trial_finish(void *data)
{
	Trial *trial = data;

	trial->is_done = true;
	if (!trial->is_cancelled)
		vmq_request_wake(trial->request);
	g_rc_box_release_full(trial, trial_clear);
}

/* ---- the command's thread ---- */

static void
format_body(Trial *trial)
{
	const Settings *settings = trial->settings;
	bool is_bare = settings->has_format ? settings->sends_bare_payload : trial->select != NULL;
	const char *fault = NULL;

	if (settings->driver == &influx_driver)
		fault = line_append(trial->body, settings, trial->item);
	else if (is_bare || !g_strv_contains(settings->driver->options, "format"))
		text_append(trial->body, trial->item->payload);
	else
		item_append_event(trial->item, &settings->time, trial->body);
	if (fault != NULL)
		item_refuse(trial->item, fault);
}

static void
find_hints(Trial *trial)
{
	for (guint i = 0; i < trial->members.names->len && !trial->is_cancelled; i++) {
		const char      *name = trial->members.names->pdata[i];
		g_autofree char *similar = trial->members.values->pdata[i] == NULL
		                                   ? similar_find_member(trial->input, name)
		                                   : NULL;

		if (similar != NULL)
			g_ptr_array_add(trial->hints,
			                g_strdup_printf("instead of %s, the message has %s", name,
			                                similar));
	}
}

static void
trial_run(void *data)
{
	Trial *trial = data;
	g_autoptr(Rule) rule = rule_new(trial->settings, trial->select, &trial->mistake);

	trial->warnings = mistakes_find(trial->settings, trial->select, rule);
	if (rule != NULL && rule_apply(rule, trial->item, &trial->is_cancelled) &&
	    trial->item->fate == FATE_OPEN)
		format_body(trial);
	if (rule != NULL)
		rule_read_members(rule, trial->input, &trial->members);
	find_hints(trial);
}

/* ---- the request ---- */

static VmqBytes
get_text(const VmqRequest *request, const char *argument)
{
	const char *text = vmq_request_get(request, argument);

	return (VmqBytes){(const uint8_t *) (text != NULL ? text : ""),
	                  text != NULL ? strlen(text) : 0};
}

/* Makes the message as the export would get it from its queue (<vibemq/tap.h>). */
static Item *
make_item(const VmqRequest *request, const Composed *message)
{
	const VmqDraft  *draft = &message->draft;
	g_autofree char *label =
		g_strdup_printf("%016" G_GINT64_MODIFIER "x%016x%u%d", g_get_real_time() * 1000, 0u,
	                        draft->qos, draft->retain);
	const char *node = message->node;
	Buf         properties = {0};

	mqtt_property_append_user(&properties, vmq_bytes(label), draft->topic);
	mqtt_property_append_user(&properties, get_text(request, "client"),
	                          get_text(request, "user"));
	mqtt_property_append_user(&properties, vmq_bytes(""), vmq_bytes(node != NULL ? node : ""));
	buf_append_bytes(&properties, draft->properties);

	Item *item = item_new(&(MqttPublish){.payload = draft->payload,
	                                     .properties.raw = buf_bytes(&properties)});

	buf_free(&properties);
	return item;
}

static Settings *
find_settings(const GPtrArray *all, const char *name)
{
	name += g_str_has_prefix(name, VMQ_TAP_PREFIX) ? strlen(VMQ_TAP_PREFIX) : 0;
	for (guint i = 0; i < all->len; i++)
		if (g_str_equal(((Settings *) all->pdata[i])->name, name))
			return all->pdata[i];
	return NULL;
}

/* Returns NULL after writing an error. */
static Trial *
trial_new(const Trials *trials, const VmqRequest *request, VmqAnswer *answer)
{
	const char *name = vmq_request_get(request, "export");
	Settings   *settings = name != NULL ? find_settings(*trials->settings, name) : NULL;
	const char *select = vmq_request_get(request, "select");

	if (name == NULL && select == NULL) {
		vmq_answer_error(answer, "give the name of an export, or a query with select");
		return NULL;
	}
	if (name != NULL && settings == NULL) {
		vmq_answer_error(answer,
		                 "there is no such export; \"vibemqctl exports\" lists them");
		vmq_answer_text(answer, VMQ_ERROR_CODE, VMQ_ERROR_NOT_FOUND);
		return NULL;
	}
	if (MAX(get_text(request, "client").size, get_text(request, "user").size) > UINT16_MAX) {
		vmq_answer_error(answer, "client, user: MQTT allows at most 65535 bytes");
		return NULL;
	}

	g_autoptr(Composed) message = vmq_compose_sample(request, answer);

	if (message == NULL)
		return NULL;
	if (select == NULL)
		select = settings->select;
	else if (select[strspn(select, " \t\r\n")] == '\0')
		select = NULL;

	Trial *trial = g_rc_box_new0(Trial);

	trial->settings =
		settings != NULL ? g_atomic_rc_box_acquire(settings) : settings_new_draft();
	trial->members = (Members){g_ptr_array_new_with_free_func(g_free),
	                           g_ptr_array_new_with_free_func(g_free)};
	trial->select = g_strdup(select);
	trial->item = make_item(request, message);
	trial->input = make_item(request, message);
	trial->hints = g_ptr_array_new_with_free_func(g_free);
	/* The broker's own messages are exported, too, and no limit applies to them. */
	if (!g_str_has_prefix(message->topic, "$SYS/"))
		trial->refusal = vmq_compose_check(&message->draft);
	trial->body = g_string_new(NULL);
	return trial;
}

/* ---- the answer ---- */

static void
put_binary(VmqAnswer *answer, const char *key, VmqBytes bytes)
{
	if (text_is_valid(bytes)) {
		vmq_answer_bytes(answer, key, bytes);
		return;
	}

	g_autofree char *other = g_strconcat(key, "_base64", NULL);
	g_autofree char *encoded = g_base64_encode(bytes.data, bytes.size);

	vmq_answer_text(answer, other, encoded);
}

static void
put_pair(VmqAnswer *answer, const char *type, VmqBytes name, VmqBytes value)
{
	vmq_answer_line(answer, type);
	vmq_answer_bytes(answer, "name", name);
	if (value.data != NULL)
		vmq_answer_bytes(answer, "value", value);
}

static void
put_remark(VmqAnswer *answer, const char *type, const char *text)
{
	vmq_answer_line(answer, type);
	vmq_answer_text(answer, type, text);
}

static void
describe_columns(const GArray *picks, const Item *item, VmqAnswer *answer)
{
	g_autoptr(GString) untyped = g_string_new(NULL);
	g_autoptr(GPtrArray) warnings = g_ptr_array_new_with_free_func(g_free);

	for (guint i = 0; i < picks->len; i++) {
		const Pick      *pick = &g_array_index(picks, Pick, i);
		g_autofree char *value = NULL;
		CellFit          fit = rows_predict(item, pick, &value);

		put_pair(answer, "column", vmq_bytes(pick->name),
		         value != NULL ? vmq_bytes(value) : (VmqBytes){0});
		if (!pick->has_type)
			g_string_append_printf(untyped, "%s %s", untyped->len > 0 ? "," : "",
			                       pick->name);
		else if (fit != CELL_FITS)
			g_ptr_array_add(
				warnings,
				g_strdup_printf(
					"the column %s gets NULL %s the value does not fit "
					"the type %s; a table that does not keep the payload "
					"then makes a dead letter",
					pick->name,
					fit == CELL_BAD ? "because" : "if PostgreSQL finds that",
					pick->type));
	}
	for (guint i = 0; i < warnings->len; i++)
		put_remark(answer, "warning", warnings->pdata[i]);
	if (untyped->len == 0)
		return;
	g_string_prepend(untyped, "the table decides what fits the columns without a type:");
	put_remark(answer, "note", untyped->str);
}

static void
describe_output(const Trial *trial, VmqAnswer *answer)
{
	const Settings *settings = trial->settings;
	const Item     *item = trial->item;

	vmq_answer_bytes(answer, "topic", item->topic);
	if (g_strv_contains(settings->driver->options, "partition_by"))
		put_binary(answer, "key", item_get_key(item, settings->is_keyed_by_topic));
	if (settings->driver->republishes || settings->is_draft) {
		vmq_answer_number(answer, "qos", item->rewrite->output.has_qos1);
		vmq_answer_switch(answer, "retain", item->rewrite->output.retain);
	}
	put_binary(answer, "payload", text_of(trial->body));
}

static void
describe_headers_and_columns(const Settings *settings, const Item *item, VmqAnswer *answer)
{
	MqttProperty one;

	for (VmqBytes rest = item_get_headers(item); mqtt_property_next(&rest, &one);)
		put_pair(answer, "header", one.name, one.value);
	if (settings->driver == &postgresql_driver)
		describe_columns(settings->picks, item, answer);
}

static bool
matches_any(char **filters, VmqBytes topic)
{
	while (*filters != NULL && !mqtt_filter_matches(vmq_bytes(*filters), topic))
		filters++;
	return *filters != NULL;
}

static bool
is_for_export(const Settings *settings, VmqBytes topic)
{
	return settings->is_draft ||
	       (matches_any(settings->topics, topic) && !matches_any(settings->excluded, topic));
}

/* Returns why the message may not be sent even if the query selects it, or NULL. */
static const char *
find_obstacle(const Trial *trial)
{
	const Settings *settings = trial->settings;

	if (!is_for_export(settings, trial->input->topic))
		return "not for this topic";
	if (trial->refusal != NULL)
		return "refused by the broker";
	if (settings->driver != &postgresql_driver || trial->item->fate != FATE_OPEN)
		return NULL;
	for (guint i = 0; i < settings->picks->len; i++) {
		const Pick      *pick = &g_array_index(settings->picks, Pick, i);
		g_autofree char *value = NULL;

		if (pick->has_type && rows_predict(trial->item, pick, &value) != CELL_FITS)
			return "unknown: the target may refuse it";
	}
	return NULL;
}

static const char *
name_json_type(const char *json)
{
	static const char *const names[256] = {
		['"'] = "text",    ['{'] = "object",  ['['] = "array",
		['t'] = "boolean", ['f'] = "boolean", ['n'] = "null"};

	if (json == NULL)
		return "missing";
	return names[(uint8_t) *json] != NULL ? names[(uint8_t) *json] : "number";
}

static void
describe_skip(const Trial *trial, VmqAnswer *answer)
{
	g_auto(Payload) payload = payload_read(trial->item->payload);

	for (guint i = 0; i < trial->members.names->len; i++) {
		const char *json = trial->members.values->pdata[i];

		vmq_answer_line(answer, "member");
		vmq_answer_text(answer, "member", trial->members.names->pdata[i]);
		vmq_answer_text(answer, "kind", name_json_type(json));
		vmq_answer_text(answer, "value", json);
	}
	if (!trial->item->has_read_data)
		return;
	if (payload.kind >= PAYLOAD_GUESSED && payload.kind != PAYLOAD_JSON)
		put_remark(answer, "note",
		           "the column data has a repaired copy of the payload, which "
		           "is not valid JSON or has a value that SQL cannot hold");
	else if (payload.kind != PAYLOAD_JSON &&
	         g_strcmp0(trial->item->suspicion, QUERY_NO_JSON) != 0)
		put_remark(answer, "note", QUERY_NO_JSON);
}

static void
describe(const Trial *trial, VmqAnswer *answer)
{
	const Settings *settings = trial->settings;
	Item           *item = trial->item;

	if (trial->mistake != NULL) {
		g_autofree char *why = mistakes_append(trial->mistake, trial->warnings);

		vmq_answer_error(answer, "select: %s", why);
		vmq_answer_text(answer, "argument", "select");
		return;
	}
	if (item->fate == FATE_OPEN && settings->driver->republishes)
		outbox_check(item);
	if (item->refusal != NULL) {
		g_autofree char *why = mistakes_append(item->refusal, trial->warnings);

		vmq_answer_error(answer, "the message would become a dead letter: %s", why);
		return;
	}
	vmq_answer_line(answer, "result");
	vmq_answer_text(answer, "export", settings->name);
	vmq_answer_text(answer, "result", item->fate == FATE_SKIPPED ? "skipped" : "sent");
	if (item->fate == FATE_OPEN)
		describe_output(trial, answer);
	vmq_answer_text(answer, "obstacle", find_obstacle(trial));
	if (item->fate == FATE_OPEN)
		describe_headers_and_columns(settings, item, answer);
	for (char **warning = trial->warnings; *warning != NULL; warning++)
		put_remark(answer, "warning", *warning);
	if (!is_for_export(settings, trial->input->topic))
		put_remark(answer, "warning",
		           "the export does not get messages with this topic; see its "
		           "options topics and exclude");
	if (trial->refusal != NULL) {
		g_autofree char *text =
			g_strconcat("the broker would refuse this message: ", trial->refusal, NULL);

		put_remark(answer, "warning", text);
	}
	if (item->fate == FATE_SKIPPED)
		describe_skip(trial, answer);
	if (item->suspicion != NULL)
		put_remark(answer, "note", item->suspicion);
	for (guint i = 0; i < trial->hints->len; i++)
		put_remark(answer, "note", trial->hints->pdata[i]);
}

static VmqAnswerState
run_try(void *state, const VmqRequest *request, VmqAnswer *answer, G_GNUC_UNUSED uint64_t *position)
{
	Trials *trials = state;
	void  **slot = vmq_request_get_slot(request, trial_cancel);
	Trial  *trial = *slot;

	if (trial == NULL) {
		if ((*slot = trial = trial_new(trials, request, answer)) == NULL)
			return VMQ_ANSWER_DONE;
		trial->request = request;
		if (trials->serial == NULL)
			trials->serial = vmq_serial_new_named("export-try");
		vmq_serial_add(trials->serial, trial_run, trial_finish, g_rc_box_acquire(trial));
	}
	if (!trial->is_done)
		return VMQ_ANSWER_LATER;
	describe(trial, answer);
	return VMQ_ANSWER_DONE;
}

static const VmqArgument arguments[] = {
	{"export", "NAME", "the export; without one, select is tried alone", .is_first = true},
	{"topic", "TOPIC", "the topic of the message", .is_required = true},
	{"payload", "PAYLOAD", "its text; default: none"},
	{"payload_base64", "BASE64", "instead, any bytes"},
	{"select", "SQL", "a query in place of the configured one"},
	{"client", "CLIENT", "the publisher's client identifier; default: none"},
	{"user", "USER", "the publisher's user name; default: none"},
	{"qos", "N", "0, 1 or 2; default: 0"},
	{"retain", NULL, "set the retain flag"},
	{"user_properties", "NAME=VALUE,...", "its User Properties"},
	{.name = NULL},
};

static const VmqCommand commands[] = {
	{.name = "export-try",
         .help = "shows what an export would send for a message, and sends nothing",
         .arguments = arguments,
         .flags = VMQ_COMMAND_ONE_NODE | VMQ_COMMAND_RECORD | VMQ_COMMAND_PRIVILEGED |
                  VMQ_COMMAND_SHOWS_PAYLOADS,
         .run = run_try},
	{.name = NULL},
};

void
trials_init(Trials *trials, VmqHost *host, GPtrArray *const *settings)
{
	*trials = (Trials){.settings = settings};
	vmq_commands_add(host, commands, trials);
}

void
trials_clear(Trials *trials)
{
	g_clear_pointer(&trials->serial, vmq_serial_free);
}
