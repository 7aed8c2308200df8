/* SPDX-License-Identifier: Apache-2.0 */
#include "forms.h"

#include "file.h"
#include "wipe.h"

#include <vibemq/text.h>

#define MAX_SECRET_FILE 16384u

/* ---- the forms of the brokers ---- */

/* Sets of AskKind. */
enum {
	LOGIN = 1 << ASK_LOGIN,
	SUPERUSER = 1 << ASK_SUPERUSER,
	PUBLISH = 1 << ASK_PUBLISH,
	SUBSCRIBE = 1 << ASK_SUBSCRIBE,
	READ = 1 << ASK_READ,
	TOPICS = PUBLISH | SUBSCRIBE,
};

typedef enum {
	VALUE_CONSTANT,
	VALUE_CLIENT_ID,
	VALUE_USERNAME,
	VALUE_PASSWORD,
	VALUE_HOST,
	VALUE_PORT,
	VALUE_CLEAN_START,
	VALUE_TOPIC,
	VALUE_QOS,
	VALUE_RETAIN,
	VALUE_TOPIC_LIST, /* one object with topic and qos, which `constant` continues */
} Value;

typedef struct {
	const char *name;
	unsigned    kinds; /* the questions that have it */
	Value       value;
	bool        is_json; /* JSON has it without quotes: a number, a truth value or a list */
	const char *constant;
} Member;

#define TEXT(name, kinds, value)                \
	{                                       \
		name, kinds, value, false, NULL \
	}
#define JSON(name, kinds, value)               \
	{                                      \
		name, kinds, value, true, NULL \
	}
#define FIXED_TEXT(name, kinds, text)                    \
	{                                                \
		name, kinds, VALUE_CONSTANT, false, text \
	}
#define FIXED_JSON(name, kinds, text)                   \
	{                                               \
		name, kinds, VALUE_CONSTANT, true, text \
	}

static const Member vibemq_members[] = {
	TEXT("client_id", LOGIN | TOPICS, VALUE_CLIENT_ID),
	TEXT("username", LOGIN | TOPICS, VALUE_USERNAME),
	TEXT("password", LOGIN, VALUE_PASSWORD),
	TEXT("address", LOGIN | TOPICS, VALUE_HOST),
	TEXT("topic", TOPICS, VALUE_TOPIC),
	FIXED_TEXT("action", PUBLISH, "publish"),
	FIXED_TEXT("action", SUBSCRIBE, "subscribe"),
	JSON("qos", TOPICS, VALUE_QOS),
	JSON("retain", TOPICS, VALUE_RETAIN),
	{0},
};

/* EMQX 5 fills a template, in which each value becomes a string. These are its placeholders. */
static const Member emqx_members[] = {
	TEXT("clientid", LOGIN | TOPICS, VALUE_CLIENT_ID),
	TEXT("username", LOGIN | TOPICS, VALUE_USERNAME),
	TEXT("password", LOGIN, VALUE_PASSWORD),
	TEXT("peerhost", LOGIN | TOPICS, VALUE_HOST),
	TEXT("topic", TOPICS, VALUE_TOPIC),
	FIXED_TEXT("action", PUBLISH, "publish"),
	FIXED_TEXT("action", SUBSCRIBE, "subscribe"),
	TEXT("qos", TOPICS, VALUE_QOS),
	TEXT("retain", TOPICS, VALUE_RETAIN),
	{0},
};

static const Member emqx4_members[] = {
	TEXT("clientid", LOGIN | SUPERUSER | TOPICS, VALUE_CLIENT_ID),
	TEXT("username", LOGIN | SUPERUSER | TOPICS, VALUE_USERNAME),
	TEXT("password", LOGIN, VALUE_PASSWORD),
	TEXT("ipaddr", TOPICS, VALUE_HOST),
	TEXT("topic", TOPICS, VALUE_TOPIC),
	FIXED_TEXT("access", SUBSCRIBE, "1"),
	FIXED_TEXT("access", PUBLISH, "2"),
	FIXED_TEXT("mountpoint", TOPICS, ""),
	{0},
};

static const Member go_auth_members[] = {
	TEXT("clientid", LOGIN | TOPICS | READ, VALUE_CLIENT_ID),
	TEXT("username", LOGIN | SUPERUSER | TOPICS | READ, VALUE_USERNAME),
	TEXT("password", LOGIN, VALUE_PASSWORD),
	TEXT("topic", TOPICS | READ, VALUE_TOPIC),
	FIXED_JSON("acc", READ, "1"),
	FIXED_JSON("acc", PUBLISH, "2"),
	FIXED_JSON("acc", SUBSCRIBE, "4"),
	{0},
};

/* An answer holds for all messages of a topic, so the payload is the base64 of nothing. */
#define VERNEMQ_MEMBERS                                                                   \
	TEXT("peer_addr", LOGIN, VALUE_HOST), JSON("peer_port", LOGIN, VALUE_PORT),       \
		FIXED_TEXT("mountpoint", LOGIN | TOPICS, ""),                             \
		TEXT("client_id", LOGIN | TOPICS, VALUE_CLIENT_ID),                       \
		TEXT("username", LOGIN | TOPICS, VALUE_USERNAME),                         \
		TEXT("password", LOGIN, VALUE_PASSWORD), JSON("qos", PUBLISH, VALUE_QOS), \
		TEXT("topic", PUBLISH, VALUE_TOPIC), FIXED_TEXT("payload", PUBLISH, ""),  \
		JSON("retain", PUBLISH, VALUE_RETAIN)

static const Member vernemq_members[] = {
	VERNEMQ_MEMBERS,
	JSON("clean_session", LOGIN, VALUE_CLEAN_START),
	{"topics", SUBSCRIBE, VALUE_TOPIC_LIST, true, ""},
	{0},
};

static const Member vernemq_m5_members[] = {
	VERNEMQ_MEMBERS,
	JSON("clean_start", LOGIN, VALUE_CLEAN_START),
	{"topics", SUBSCRIBE, VALUE_TOPIC_LIST, true,
         ",\"no_local\":false,\"rap\":false,\"retain_handling\":\"send_retain\""},
	FIXED_JSON("properties", LOGIN | TOPICS, "{}"),
	{0},
};

typedef struct {
	const Member *members;
	VerdictStyle  style;
	const char   *hook_suffix; /* NULL: there is no header vernemq-hook */
	bool          has_null;    /* for a missing user name, which is else empty */
	bool          prefers_form_encoding;
	bool          allows_204; /* whatever the body is */
	bool          reads_2xx;  /* like 200 */
	bool          denies_4xx; /* like 403 */
} Dialect;

const char *const form_names[] = {"vibemq",         "emqx",         "emqx4",
                                  "go-auth-status", "go-auth-text", "go-auth-json",
                                  "vernemq",        "vernemq-m5",   NULL};

/* In the order of form_names. */
static const Dialect dialects[] = {
	{vibemq_members, .style = VERDICT_BY_ANY_FORM, .has_null = true},
	{emqx_members, .style = VERDICT_BY_RESULT_ALLOW, .allows_204 = true},
	{emqx4_members, .style = VERDICT_BY_STATUS, .prefers_form_encoding = true,
         .denies_4xx = true},
	{go_auth_members, .style = VERDICT_BY_STATUS, .reads_2xx = true, .denies_4xx = true},
	{go_auth_members, .style = VERDICT_BY_TEXT_OK, .reads_2xx = true, .denies_4xx = true},
	{go_auth_members, .style = VERDICT_BY_MEMBER_OK, .reads_2xx = true, .denies_4xx = true},
	{vernemq_members, .style = VERDICT_BY_RESULT_OK, .hook_suffix = "", .has_null = true},
	{vernemq_m5_members, .style = VERDICT_BY_RESULT_OK, .hook_suffix = "_m5", .has_null = true},
};

G_STATIC_ASSERT(G_N_ELEMENTS(dialects) + 1 == G_N_ELEMENTS(form_names));

static const char *const vernemq_hooks[N_ASK_KINDS] = {[ASK_LOGIN] = "auth_on_register",
                                                       [ASK_PUBLISH] = "auth_on_publish",
                                                       [ASK_SUBSCRIBE] = "auth_on_subscribe"};

typedef enum { ENCODING_JSON, ENCODING_FORM, ENCODING_QUERY } Encoding;

const char *const form_encodings[] = {"json", "form", "query", NULL};

struct Form {
	const Dialect *dialect;
	Encoding       encoding;
	unsigned       kinds;
	GArray        *members;              /* of Member */
	GPtrArray     *headers[N_ASK_KINDS]; /* of lines, which NULL ends */
	GPtrArray     *strings;              /* owns those of the two */
	VerdictRule    rule;
	bool           ignores_body, allows_204;
};

bool
form_has(const Form *form, AskKind kind)
{
	return (form->kinds & 1u << kind) != 0;
}

/* ---- questions ---- */

static void
append_json_string(GString *out, const char *text)
{
	g_string_append_c(out, '"');
	for (; *text != '\0'; text++) {
		if ((unsigned char) *text < ' ' || *text == '"' || *text == '\\')
			g_string_append_printf(out, *text < ' ' ? "\\u%04x" : "\\%c", *text);
		else
			g_string_append_c(out, *text);
	}
	g_string_append_c(out, '"');
}

/* Without the port, and as inet_pton() reads it. */
static char *
get_host(const char *address)
{
	if (*address != '[')
		return g_strndup(address, strcspn(address, ":"));
	address++;
	if (g_str_has_prefix(address, "::ffff:") && strchr(address, '.') != NULL)
		address += strlen("::ffff:"); /* IPv4 at a socket of IPv6 */
	return g_strndup(address, strcspn(address, "%]"));
}

static unsigned
get_port(const char *address)
{
	const char *colon = strrchr(address, ':');

	return colon != NULL ? (unsigned) g_ascii_strtoull(colon + 1, NULL, 10) : 0;
}

static char *
list_topic(const VerdictTopic *about, const char *more)
{
	GString *list = g_string_new("[{\"topic\":");

	append_json_string(list, about->topic);
	g_string_append_printf(list, ",\"qos\":%u%s}]", about->qos, more);
	return g_string_free(list, FALSE);
}

/* NULL: the client has no user name. */
static char *
get_value(const Member *member, const Question *question, unsigned port)
{
	switch (member->value) {
	case VALUE_CONSTANT:
		return g_strdup(member->constant);
	case VALUE_CLIENT_ID:
		return g_strdup(question->client_id);
	case VALUE_USERNAME:
		return g_strdup(question->username);
	case VALUE_PASSWORD:
		return g_strdup(question->password);
	case VALUE_HOST:
		return get_host(question->address);
	case VALUE_PORT:
		return g_strdup_printf("%u", port);
	case VALUE_CLEAN_START:
		return g_strdup(question->is_clean_start ? "true" : "false");
	case VALUE_TOPIC:
		return g_strdup(question->about.topic);
	case VALUE_QOS:
		return g_strdup_printf("%u", question->about.qos);
	case VALUE_RETAIN:
		return g_strdup(question->about.retain ? "true" : "false");
	case VALUE_TOPIC_LIST:
		return list_topic(&question->about, member->constant);
	}
	g_assert_not_reached();
}

static void
append_member(GString *out, const Form *form, const Member *member, const char *value)
{
	if (form->encoding != ENCODING_JSON) {
		g_string_append_uri_escaped(out, member->name, NULL, FALSE);
		g_string_append_c(out, '=');
		g_string_append_uri_escaped(out, value != NULL ? value : "", NULL, FALSE);
		return;
	}
	append_json_string(out, member->name);
	g_string_append_c(out, ':');
	if (value == NULL)
		g_string_append(out, form->dialect->has_null ? "null" : "\"\"");
	else if (member->is_json)
		g_string_append(out, value);
	else
		append_json_string(out, value);
}

static char *
write_members(const Form *form, const Question *question, unsigned port)
{
	bool     is_json = form->encoding == ENCODING_JSON;
	GString *out = g_string_sized_new(500); /* growing would leave a password in freed memory */
	unsigned n = 0;

	g_assert(form_has(form, question->kind));
	g_string_append(out, is_json ? "{" : "");
	for (unsigned i = 0; i < form->members->len; i++) {
		const Member *member = &g_array_index(form->members, Member, i);

		if ((member->kinds & 1u << question->kind) == 0)
			continue;

		char *value = get_value(member, question, port);

		if (n++ > 0)
			g_string_append_c(out, is_json ? ',' : '&');
		append_member(out, form, member, value);
		wipe_free(value);
	}
	g_string_append(out, is_json ? "}" : "");
	return g_string_free(out, FALSE);
}

RequestContent
form_write(const Form *form, const Question *question)
{
	return (RequestContent){
		.members = write_members(form, question, get_port(question->address)),
		.is_query = form->encoding == ENCODING_QUERY,
		.headers = (const char *const *) form->headers[question->kind]->pdata};
}

char *
form_identify(const Form *form, const Question *question)
{
	return write_members(form, question, 0);
}

/* ---- answers ---- */

Verdict
form_read(const Form *form, const Question *question, unsigned status, VmqBytes body, int64_t now_s)
{
	const Dialect *dialect = form->dialect;
	bool           is_overloaded = status == 408 || status == 429;

	if (status == 204 && form->allows_204)
		return (Verdict){.kind = VERDICT_YES};
	if (status == 401 || status == 403 ||
	    (dialect->denies_4xx && status / 100 == 4 && !is_overloaded))
		return (Verdict){.kind = VERDICT_NO};
	if (status != 200 && !(dialect->reads_2xx && status / 100 == 2))
		return (Verdict){.kind = VERDICT_UNCLEAR};
	if (form->ignores_body)
		return (Verdict){.kind = VERDICT_YES};
	return verdict_read(body, &form->rule,
	                    question->kind >= ASK_PUBLISH ? &question->about : NULL, now_s);
}

/* ---- options ---- */

#define NAMED_VALUE_OPTIONS                                                               \
	{.key = "name", .type = VMQ_OPTION_STRING, .required = true, .help = "its name"}, \
		{.key = "value", .type = VMQ_OPTION_STRING, .help = "its text"},          \
	{                                                                                 \
		.key = "value_file", .type = VMQ_OPTION_STRING,                           \
		.help = "file with a secret, which follows `value`"                       \
	}

const VmqOption form_header_options[] = {NAMED_VALUE_OPTIONS, VMQ_OPTIONS_END};

const VmqOption form_member_options[] = {
	NAMED_VALUE_OPTIONS,
	{.key = "rename", .type = VMQ_OPTION_STRING, .help = "the name that the service expects"},
	{.key = "omit", .type = VMQ_OPTION_BOOL, .fallback = "false", .help = "it is not sent"},
	VMQ_OPTIONS_END,
};

static char *
keep(Form *form, char *string)
{
	g_ptr_array_add(form->strings, string);
	return string;
}

static unsigned
find_choice(const char *const *choices, const char *word)
{
	unsigned i = 0;

	while (strcmp(choices[i], word) != 0)
		i++;
	return i;
}

static bool
is_one_line(const char *text)
{
	for (const char *at = text; *at != '\0'; at++)
		if (g_ascii_iscntrl(*at))
			return false;
	return g_utf8_validate(text, -1, NULL);
}

/* Errors quote nothing of the value: it may be a secret. */
static const char *
read_value(Form *form, const VmqConf *item, GError **error)
{
	const char *value = vmq_conf_get_string(item, "value");
	const char *path = vmq_conf_get_string(item, "value_file");
	g_autoptr(GError) fault = NULL;

	if (value != NULL && (!is_one_line(value) || strstr(value, "${") != NULL)) {
		vmq_conf_set_error(item, error, "value",
		                   "it must be one line, without placeholders such as ${username}");
		return NULL;
	}
	if (path == NULL)
		return keep(form, g_strdup(value != NULL ? value : ""));
	if (!file_check(item, "value_file", "write the secret into it", error))
		return NULL;

	g_autoptr(VmqText) text = vmq_text_load(path, VMQ_TEXT_PLAIN, MAX_SECRET_FILE, &fault);
	VmqTextLine line;

	if (text != NULL && vmq_text_next(text, &line) && is_one_line(line.text)) {
		value = keep(form, g_strconcat(value != NULL ? value : "", line.text, NULL));
		if (!vmq_text_next(text, &line))
			return value;
	}
	vmq_conf_set_error(item, error, "value_file", "%s",
	                   fault != NULL ? fault->message
	                                 : "the file must have one line of text: the secret");
	return NULL;
}

static bool
has_value(const VmqConf *item)
{
	return vmq_conf_has(item, "value") || vmq_conf_has(item, "value_file");
}

/* The names of all items are those of the dialect, so that two members can swap theirs. */
static bool
change_member(Form *form, const VmqConf *item, GError **error)
{
	const char *name = vmq_conf_get_string(item, "name");
	const char *rename = vmq_conf_get_string(item, "rename");
	bool        omits = vmq_conf_get_bool(item, "omit"), is_known = false;
	const char *value = NULL;

	if (has_value(item) + (rename != NULL) + omits != 1) {
		vmq_conf_set_error(item, error, NULL,
		                   "a member needs one of value, rename and omit");
		return false;
	}
	if (has_value(item) && (value = read_value(form, item, error)) == NULL)
		return false;
	for (unsigned i = 0; form->dialect->members[i].name != NULL; i++) {
		Member *member = &g_array_index(form->members, Member, i);

		if (strcmp(form->dialect->members[i].name, name) != 0)
			continue;
		is_known = true;
		if (omits)
			member->kinds = 0;
		else if (rename != NULL)
			member->name = keep(form, g_strdup(rename));
		else
			*member = (Member) FIXED_TEXT(member->name, member->kinds, value);
	}
	if (!is_known && value != NULL)
		g_array_append_vals(
			form->members,
			&(Member) FIXED_TEXT(keep(form, g_strdup(name)), form->kinds, value), 1);
	else if (!is_known)
		vmq_conf_set_error(item, error, "name",
		                   "the form has no such member; vibemq-auth(7) lists them");
	return is_known || value != NULL;
}

static bool
read_members(Form *form, const VmqConf *conf, GError **error)
{
	const VmqConf *list = vmq_conf_get(conf, "members");

	for (const Member *member = form->dialect->members; member->name != NULL; member++) {
		g_array_append_vals(form->members, member, 1);
		form->kinds |= member->kinds;
	}
	for (unsigned i = 0; list != NULL && i < vmq_conf_length(list); i++)
		if (!change_member(form, vmq_conf_at(list, i), error))
			return false;

	const Member *all = &g_array_index(form->members, Member, 0);

	for (unsigned i = 0; i < form->members->len; i++) {
		for (unsigned k = 0; k < i; k++) {
			if ((all[i].kinds & all[k].kinds) == 0 ||
			    strcmp(all[i].name, all[k].name) != 0)
				continue;
			vmq_conf_set_error(conf, error, "members",
			                   "two members would have the name \"%s\"", all[i].name);
			return false;
		}
	}
	return true;
}

static const char *
find_header_fault(const char *name, const char *value)
{
	static const char *const ours[] = {"content-type", "content-length", "transfer-encoding",
	                                   "vernemq-hook", NULL};
	g_autofree char         *lower = g_ascii_strdown(name, -1);

	if (*name == '\0' || lower[strspn(lower, G_CSET_a_2_z G_CSET_DIGITS "-_.")] != '\0')
		return "the name of a header may have letters, digits and - _ . only";
	if (g_strv_contains(ours, lower))
		return "the broker sets this header: choose it with the options form and encoding";
	return value[strspn(value, " ")] == '\0' ? "a header needs a value or a value_file" : NULL;
}

static void
add_header(Form *form, char *line)
{
	keep(form, line);
	for (unsigned kind = 0; kind < N_ASK_KINDS; kind++)
		g_ptr_array_add(form->headers[kind], line);
}

static bool
read_headers(Form *form, const VmqConf *conf, GError **error)
{
	const VmqConf *list = vmq_conf_get(conf, "headers");
	const char    *suffix = form->dialect->hook_suffix;

	for (unsigned i = 0; list != NULL && i < vmq_conf_length(list); i++) {
		const VmqConf *item = vmq_conf_at(list, i);
		const char    *name = vmq_conf_get_string(item, "name");
		const char    *value = read_value(form, item, error);
		const char    *fault = value != NULL ? find_header_fault(name, value) : NULL;

		if (fault != NULL)
			vmq_conf_set_error(item, error, "name", "%s", fault);
		if (value == NULL || fault != NULL)
			return false;
		add_header(form, g_strconcat(name, ": ", value, NULL));
	}
	if (form->encoding != ENCODING_QUERY)
		add_header(form,
		           g_strconcat("Content-Type: application/",
		                       form->encoding == ENCODING_JSON ? "json"
		                                                       : "x-www-form-urlencoded",
		                       NULL));
	for (unsigned kind = 0; kind < N_ASK_KINDS; kind++) {
		if (suffix != NULL && vernemq_hooks[kind] != NULL)
			g_ptr_array_add(form->headers[kind],
			                keep(form, g_strconcat("vernemq-hook: ",
			                                       vernemq_hooks[kind], suffix, NULL)));
		g_ptr_array_add(form->headers[kind], NULL);
	}
	return true;
}

static bool
check_options(const Form *form, const VmqConf *conf, GError **error)
{
	if (form->rule.value == NULL && form->rule.member != NULL)
		vmq_conf_set_error(conf, error, "verdict_member",
		                   "add verdict_value, the value that lets a client in");
	else if (form->rule.value != NULL && form->ignores_body)
		vmq_conf_set_error(conf, error, "ignore_body",
		                   "verdict_value would not be looked at: remove one of the two");
	else if (form->dialect->hook_suffix != NULL && form->encoding != ENCODING_JSON)
		vmq_conf_set_error(conf, error, "encoding", "the forms of VerneMQ need json");
	else
		return true;
	return false;
}

Form *
form_new(const VmqConf *conf, GError **error)
{
	g_autoptr(Form) form = g_atomic_rc_box_new0(Form);

	form->dialect = &dialects[find_choice(form_names, vmq_conf_get_string(conf, "form"))];
	form->encoding = form->dialect->prefers_form_encoding ? ENCODING_FORM : ENCODING_JSON;
	if (vmq_conf_has(conf, "encoding"))
		form->encoding = find_choice(form_encodings, vmq_conf_get_string(conf, "encoding"));
	form->members = g_array_new(FALSE, FALSE, sizeof(Member));
	form->strings = g_ptr_array_new_with_free_func(wipe_free);
	for (unsigned kind = 0; kind < N_ASK_KINDS; kind++)
		form->headers[kind] = g_ptr_array_new();
	form->rule = (VerdictRule){
		.member = keep(form, g_strdup(vmq_conf_get_string(conf, "verdict_member"))),
		.value = keep(form, g_strdup(vmq_conf_get_string(conf, "verdict_value"))),
		.style = form->dialect->style};
	form->ignores_body = vmq_conf_get_bool(conf, "ignore_body");
	form->allows_204 = vmq_conf_has(conf, "allow_204") ? vmq_conf_get_bool(conf, "allow_204")
	                                                   : form->dialect->allows_204;
	if (!check_options(form, conf, error) || !read_members(form, conf, error) ||
	    !read_headers(form, conf, error))
		return NULL;
	return g_steal_pointer(&form);
}

Form *
form_ref(Form *form)
{
	return g_atomic_rc_box_acquire(form);
}

static void
clear(void *data)
{
	Form *form = data;

	for (unsigned kind = 0; kind < N_ASK_KINDS; kind++)
		g_ptr_array_unref(form->headers[kind]);
	g_array_unref(form->members);
	g_ptr_array_unref(form->strings);
}

void
form_unref(Form *form)
{
	if (form != NULL)
		g_atomic_rc_box_release_full(form, clear);
}
