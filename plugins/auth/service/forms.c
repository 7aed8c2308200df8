/* SPDX-License-Identifier: Apache-2.0 */
#include "service/forms.h"

#include "common/file.h"
#include "common/wipe.h"

#include <internal/text.h>
#include <vibemq/log.h>

#define MAX_SECRET_FILE 16384u

#define COMMON_NAME "cert_common_name"

/* The members of each AskKind, as "name=fact" with a fact of list_facts(). "name" is "name=name". */
typedef const char *const Members[N_ASK_KINDS];

#define OWN_TOPIC "client_id username address topic action qos retain"
#define EMQX      "clientid=client_id username=user_text "
#define EMQX_TOPIC \
	EMQX "peerhost=address topic action qos=qos_text retain=retain_text mountpoint=any_mount"
#define EMQX4_TOPIC     EMQX "ipaddr=address topic access mountpoint=mount"
#define VERNEMQ         "mountpoint=tenant client_id username "
#define VERNEMQ_LOGIN   VERNEMQ "password peer_addr=address peer_port=port "
#define VERNEMQ_PUBLISH VERNEMQ "qos topic payload=empty retain" /* it holds for any payload */

static Members own = {"client_id username password address", NULL, OWN_TOPIC, OWN_TOPIC};
static Members emqx = {EMQX "password=password_text peerhost=address", NULL, EMQX_TOPIC,
                       EMQX_TOPIC};
static Members emqx4 = {EMQX "password=password_text", "clientid=client_id username", EMQX4_TOPIC,
                        EMQX4_TOPIC};
static Members go_auth = {EMQX "password", "username", EMQX "topic acc", EMQX "topic acc",
                          EMQX "topic acc"};
static Members vernemq = {VERNEMQ_LOGIN "clean_session=clean_start", NULL, VERNEMQ_PUBLISH,
                          VERNEMQ "topics"};
static Members vernemq_m5 = {VERNEMQ_LOGIN "clean_start properties", NULL,
                             VERNEMQ_PUBLISH " properties", VERNEMQ "topics properties"};

static const char *const vernemq_hooks[N_ASK_KINDS] = {"register", NULL, "publish", "subscribe"};

static const FormTraits of_own = {0};
static const FormTraits of_emqx = {
	.hides_mount = true, .asks_all_logins = true, .drops_will = true, .timeout_ms = 5000};
static const FormTraits of_go_auth = {
	.sends_group = true, .drops_will = true, .asks_deliveries = true, .timeout_ms = 5000};
static const FormTraits of_vernemq = {
	.hides_mount = true, .sends_group = true, .asks_all_logins = true, .timeout_ms = 5000};

typedef enum { ENCODING_JSON, ENCODING_FORM, ENCODING_QUERY } Encoding;

typedef struct {
	const char *const *members;
	const FormTraits  *traits;
	VerdictStyle       style;
	Encoding           encoding;
	const char        *hook_suffix;           /* NULL: there is no header vernemq-hook */
	bool               allows_204;            /* whatever the body is */
	bool               reads_2xx, denies_4xx; /* like 200, and like 403 */
} Dialect;

const char *const form_encodings[] = {"json", "form", "query", NULL};
const char *const form_names[] = {"vibemq",         "emqx",         "emqx4",
                                  "go-auth-status", "go-auth-text", "go-auth-json",
                                  "vernemq",        "vernemq-m5",   NULL};

/* In the order of form_names. */
static const Dialect dialects[G_N_ELEMENTS(form_names) - 1] = {
	{own, &of_own, .style = VERDICT_BY_ANY_FORM},
	{emqx, &of_emqx, .style = VERDICT_BY_RESULT_ALLOW, .allows_204 = true},
	{emqx4, &of_emqx, .style = VERDICT_BY_STATUS, .encoding = ENCODING_FORM,
         .denies_4xx = true},
	{go_auth, &of_go_auth, .style = VERDICT_BY_STATUS, .reads_2xx = true, .denies_4xx = true},
	{go_auth, &of_go_auth, .style = VERDICT_BY_TEXT_OK, .reads_2xx = true, .denies_4xx = true},
	{go_auth, &of_go_auth, .style = VERDICT_BY_MEMBER_OK, .reads_2xx = true,
         .denies_4xx = true},
	{vernemq, &of_vernemq, .style = VERDICT_BY_RESULT_OK, .hook_suffix = ""},
	{vernemq_m5, &of_vernemq, .style = VERDICT_BY_RESULT_OK, .hook_suffix = "_m5"},
};

struct Form {
	Dialect     dialect; /* with the operator's encoding and allow_204 */
	VerdictRule rule;
	bool        ignores_body;
	bool        bare_4xx_abstains;    /* check_certified is not written */
	JsonObject *members[N_ASK_KINDS]; /* each name to its fact, or to "=" and a constant */
	GPtrArray  *headers[N_ASK_KINDS]; /* of lines, which NULL ends */
};

bool
form_has(const Form *form, AskKind kind)
{
	return form->dialect.members[kind] != NULL;
}

bool
form_gives_mounts(const Form *form)
{
	return form->rule.mount_attribute != NULL;
}

/* ---- questions and answers ---- */

char *
form_strip_address(const char *address)
{
	if (*address != '[')
		return g_strndup(address, strcspn(address, ":"));
	address++;
	if (g_str_has_prefix(address, "::ffff:") && strchr(address, '.') != NULL)
		address += strlen("::ffff:"); /* IPv4 at a socket of IPv6 */
	return g_strndup(address, strcspn(address, "%]"));
}

static JsonObject *
read_attributes(const Question *question)
{
	JsonObject *object = question->attributes != NULL
	                             ? json_read_object(vmq_bytes(question->attributes))
	                             : NULL;

	return object != NULL ? object : json_object_new();
}

static JsonObject *
list_facts(const Question *question, bool has_port)
{
	static const int acc[N_ASK_KINDS] = {
		[ASK_READ] = 1, [ASK_PUBLISH] = 2, [ASK_SUBSCRIBE] = 4};
	const VerdictTopic *about = &question->about;
	const char         *port = has_port ? strrchr(question->address, ':') : NULL;
	g_autofree char    *address = form_strip_address(question->address);
	const char         *mount = question->mount != NULL ? question->mount : "";
	g_autofree char    *tenant = g_strndup(mount, strlen(mount) - g_str_has_suffix(mount, "/"));
	bool                is_publish = question->kind == ASK_PUBLISH;
	const char          qos[] = {(char) ('0' + about->qos), '\0'};
	const char *user = question->name_token != NULL ? question->name_token : question->username;
	const char *const texts[][2] = {
		{"client_id", question->client_id},
		{"username", user},
		{"user_text", user != NULL ? user : ""},
		{"password", question->password},
		{"password_text", question->password != NULL ? question->password : ""},
		{"address", address},
		{"topic", about->topic},
		{"action", is_publish ? "publish" : "subscribe"},
		{"access", is_publish ? "2" : "1"},
		{"qos_text", qos},
		{"retain_text", about->retain ? "true" : "false"},
		{"mount", mount},
		{"any_mount", mount}, /* left out if it is empty */
		{"tenant", tenant},
		{"cert_subject", question->subject},
		{COMMON_NAME, question->common_name},
		{"listener", question->listener},
		{"empty", ""}};
	JsonObject *facts = json_object_new(), *filter = json_object_new();
	JsonArray  *topics = json_array_new();

	for (unsigned i = 0; i < G_N_ELEMENTS(texts); i++)
		json_object_set_string_member(facts, texts[i][0], texts[i][1]); /* NULL is null */
	json_object_set_int_member(facts, "port",
	                           port != NULL ? g_ascii_strtoll(port + 1, NULL, 10) : 0);
	json_object_set_int_member(facts, "acc", acc[question->kind]);
	json_object_set_int_member(facts, "qos", about->qos);
	json_object_set_boolean_member(facts, "retain", about->retain);
	json_object_set_boolean_member(facts, "clean_start", question->is_clean_start);
	json_object_set_object_member(facts, "properties", json_object_new());
	json_object_set_string_member(filter, "topic", about->topic);
	json_object_set_int_member(filter, "qos", about->qos);
	json_array_add_object_element(topics, filter);
	json_object_set_array_member(facts, "topics", topics);
	json_object_set_object_member(facts, "client_attrs", read_attributes(question));
	return facts;
}

/* `text` stands in if there is no `fact`. */
static void
append_value(GString *out, JsonNode *fact, const char *text, Encoding encoding)
{
	g_autoptr(JsonNode) value =
		fact != NULL ? json_node_ref(fact) : json_node_init_string(json_node_alloc(), text);
	char *spelled =
		encoding == ENCODING_JSON ? json_to_string(value, FALSE) : json_spell(value);

	if (encoding == ENCODING_JSON)
		g_string_append(out, spelled);
	else if (!JSON_NODE_HOLDS_NULL(value))
		g_string_append_uri_escaped(out, spelled, NULL, FALSE);
	wipe_free(spelled);
}

RequestContent
form_write(const Form *form, const Question *question, bool has_port)
{
	g_autoptr(JsonObject) facts = list_facts(question, has_port);
	Encoding       encoding = form->dialect.encoding;
	bool           is_json = encoding == ENCODING_JSON;
	GString       *out = g_string_new(is_json ? "{" : "");
	JsonObjectIter iter;
	const char    *name;
	JsonNode      *value;

	json_object_iter_init_ordered(&iter, form->members[question->kind]);
	for (unsigned n = 0; json_object_iter_next_ordered(&iter, &name, &value);) {
		const char *fact = json_node_get_string(value);

		if (strcmp(fact, "any_mount") == 0 && *json_get_string(facts, fact) == '\0')
			continue;
		g_string_append(out, n++ == 0 ? "" : is_json ? "," : "&");
		append_value(out, NULL, name, encoding);
		g_string_append_c(out, is_json ? ':' : '=');
		append_value(out, json_object_get_member(facts, fact), fact + 1, encoding);
	}
	g_string_append(out, is_json ? "}" : "");
	g_string_replace(out, "\x1f", "\\u001f", 0); /* json-glib escapes the other controls */
	return (RequestContent){.members = g_string_free(out, FALSE),
	                        .is_query = encoding == ENCODING_QUERY,
	                        .headers = (char **) form->headers[question->kind]->pdata};
}

/* Services refuse with these, but so does a proxy whose service is away. Only the body can tell. */
static Verdict
read_400_or_404(const Form *form, const Question *question, unsigned status, VmqBytes body)
{
	static const VerdictRule any_form = {.style = VERDICT_BY_ANY_FORM};
	Verdict                  said =
		verdict_read(body, form->rule.member != NULL ? &form->rule : &any_form, NULL, 0);

	login_rights_free(said.rights);
	if (said.kind == VERDICT_NO)
		return (Verdict){.kind = VERDICT_NO, .abstains = said.abstains};
	if (question->about.topic == NULL ||
	    (form->dialect.denies_4xx && !(status == 404 && question->was_granted)))
		return (Verdict){.kind = VERDICT_NO, .abstains = form->bare_4xx_abstains};
	return (Verdict){.kind = VERDICT_UNCLEAR, .is_bare_404 = form->dialect.denies_4xx};
}

Verdict
form_read(const Form *form, const Question *question, unsigned status, VmqBytes body)
{
	const Dialect *dialect = &form->dialect;
	bool           is_busy = status == 408 || status == 429;
	bool           is_empty_yes = status == 204 && dialect->allows_204;
	VerdictRule    rule = form->rule;

	if ((status == 400 || status == 404) && dialect->members != own)
		return read_400_or_404(form, question, status, body);
	if (status == 401 || status == 403 ||
	    (dialect->denies_4xx && status / 100 == 4 && !is_busy))
		return (Verdict){.kind = VERDICT_NO};
	if (status != 200 && !is_empty_yes && !(dialect->reads_2xx && status / 100 == 2))
		return (Verdict){.kind = VERDICT_UNCLEAR};
	if (is_empty_yes && question->kind == ASK_LOGIN && form_gives_mounts(form))
		return (Verdict){.kind = VERDICT_UNCLEAR, .doubt = VERDICT_NO_MOUNT};
	if (is_empty_yes || form->ignores_body)
		return (Verdict){.kind = VERDICT_YES};
	rule.ignores_attributes |= question->kind != ASK_LOGIN;
	rule.keeps_attributes &= question->kind == ASK_LOGIN;
	return verdict_read(body, &rule, question->about.topic != NULL ? &question->about : NULL,
	                    g_get_real_time() / G_USEC_PER_SEC);
}

/* ---- options ---- */

const VmqOption form_member_options[] = {
	{.key = "rename", .type = VMQ_OPTION_STRING, .help = "its new name; empty: it is not sent"},
	{.key = "name", .type = VMQ_OPTION_STRING, .required = true, .help = "its name"},
	{.key = "value", .type = VMQ_OPTION_STRING, .fallback = "", .help = "its text"},
	{.key = "value_file",
         .type = VMQ_OPTION_STRING,
         .secret_file = true,
         .help = "a secret that follows the text"},
	VMQ_OPTIONS_END,
};

static unsigned
find_choice(const char *const *choices, const char *word)
{
	unsigned i = 0;

	while (choices[i + 1] != NULL && strcmp(choices[i], word) != 0)
		i++;
	return i;
}

static bool
fail(const VmqConf *conf, GError **error, const char *key, const char *why)
{
	vmq_conf_set_error(conf, error, key, "%s", why);
	return false;
}

/* `prefix` and the value of a member or header. Errors quote nothing of it: it may be a secret. */
static char *
read_value(const VmqConf *item, const char *prefix, GError **error)
{
	const char *value = vmq_conf_get_string(item, "value");
	const char *path = vmq_conf_get_string(item, "value_file");
	g_autoptr(VmqText) text = NULL;

	if (path != NULL &&
	    (!file_check(item, "value_file", "write the secret into it", error) ||
	     (text = vmq_text_load(path, VMQ_TEXT_PLAIN, MAX_SECRET_FILE, error)) == NULL))
		return NULL;

	g_autofree char *secret =
		g_strdup(text != NULL ? (const char *) vmq_text_get(text).data : "");
	char       *whole = g_strconcat(prefix, value, g_strstrip(secret), NULL);
	const char *wrapping = vmq_text_find_wrapping(secret);

	if (wrapping != NULL)
		vmq_warn("auth", "%s:1: " VMQ_TEXT_WRAPPING, path, wrapping);
	if (g_utf8_validate(whole, -1, NULL) && strpbrk(whole, "\r\n") == NULL &&
	    (path == NULL || *secret != '\0'))
		return whole;
	wipe_free(whole);
	fail(item, error, NULL, "the value must be one line of text");
	return NULL;
}

/* Renames the member in each question that has it, or gives it a constant value in all. */
static bool
change_member(Form *form, const VmqConf *item, GError **error)
{
	const char *name = vmq_conf_get_string(item, "name");
	const char *rename = vmq_conf_get_string(item, "rename");
	bool        is_known = rename == NULL;

	if ((rename != NULL) == (vmq_conf_has(item, "value") || vmq_conf_has(item, "value_file")))
		return fail(item, error, NULL, "a member needs either rename or a value");

	g_autofree char *constant = read_value(item, "=", error);

	for (unsigned kind = 0; constant != NULL && kind < N_ASK_KINDS; kind++) {
		JsonObject      *members = form->members[kind];
		g_autofree char *fact = g_strdup(json_get_string(members, name));

		if (rename == NULL)
			json_object_set_string_member(members, name, constant);
		if (rename == NULL || fact == NULL)
			continue;
		is_known = true;
		json_object_remove_member(members, name);
		if (json_object_has_member(members, rename))
			return fail(item, error, "rename",
			            "another member has this name: choose another, or omit that "
			            "member with rename: \"\" in an earlier item");
		if (*rename != '\0')
			json_object_set_string_member(members, rename, fact);
	}
	return constant != NULL &&
	       (is_known ||
	        fail(item, error, "name", "the form has no such member; see vibemq-auth-http(7)"));
}

static bool
add_header(Form *form, const VmqConf *item, GError **error)
{
	static const char *const ours[] = {"content-type", "content-length", "transfer-encoding",
	                                   "vernemq-hook", NULL};
	g_autofree char         *name = g_ascii_strdown(vmq_conf_get_string(item, "name"), -1);
	g_autofree char *prefix = g_strconcat(vmq_conf_get_string(item, "name"), ": ", NULL);

	if (*name == '\0' || name[strspn(name, G_CSET_a_2_z G_CSET_DIGITS "-_.")] != '\0')
		return fail(item, error, "name", "it may have letters, digits and - _ . only");
	if (g_strv_contains(ours, name))
		return fail(item, error, "name", "the options form and encoding set this header");

	if (*vmq_conf_get_string(item, "value") == '\0' && !vmq_conf_has(item, "value_file"))
		return fail(item, error, NULL, "a header needs a value");

	char *line = read_value(item, prefix, error);

	if (line == NULL)
		return false;
	for (unsigned kind = 0; kind < N_ASK_KINDS; kind++)
		g_ptr_array_add(form->headers[kind], g_strdup(line));
	wipe_free(line);
	return true;
}

static void
begin_question(Form *form, const VmqConf *conf, AskKind kind)
{
	static const char *const types[] = {"Content-Type: application/json",
	                                    "Content-Type: application/x-www-form-urlencoded"};
	const Dialect           *dialect = &form->dialect;
	g_auto(GStrv) words =
		g_strsplit(form_has(form, kind) ? dialect->members[kind] : "", " ", -1);

	form->members[kind] = json_object_new();
	for (char **word = words; *word != NULL; word++) {
		g_auto(GStrv) pair = g_strsplit(*word, "=", 2);

		json_object_set_string_member(form->members[kind], pair[0], pair[pair[1] != NULL]);
	}
	if (vmq_conf_get_bool(conf, "send_certificate")) {
		json_object_set_string_member(form->members[kind], "cert_subject", "cert_subject");
		json_object_set_string_member(form->members[kind], "listener", "listener");
		json_object_set_string_member(form->members[kind], COMMON_NAME, COMMON_NAME);
	}
	if (form->rule.keeps_attributes && kind >= ASK_PUBLISH)
		json_object_set_string_member(form->members[kind], "client_attrs", "client_attrs");
	form->headers[kind] = g_ptr_array_new_with_free_func(wipe_free);
	if (dialect->encoding != ENCODING_QUERY)
		g_ptr_array_add(form->headers[kind], g_strdup(types[dialect->encoding]));
	if (dialect->hook_suffix != NULL)
		g_ptr_array_add(form->headers[kind],
		                g_strconcat("vernemq-hook: auth_on_", vernemq_hooks[kind],
		                            dialect->hook_suffix, NULL));
}

static bool
read_options(Form *form, const VmqConf *conf, GError **error)
{
	const VmqConf *members = vmq_conf_get(conf, "members"),
		      *headers = vmq_conf_get(conf, "headers");

	if (form->rule.value == NULL && form->rule.member != NULL)
		return fail(conf, error, "verdict_member",
		            "add verdict_value, the value that lets a client in");
	if (form->rule.value != NULL && form->ignores_body)
		return fail(conf, error, "ignore_body",
		            "verdict_value would not be looked at: remove one of the two");
	if (g_strcmp0(form->rule.mount_attribute, "") == 0)
		return fail(conf, error, "mount_point_attribute",
		            "write the name of a member of client_attrs, or none");
	if (form_gives_mounts(form) && form->ignores_body)
		return fail(conf, error, "ignore_body",
		            "mount_point_attribute needs the body: remove one of the two");
	if (form->rule.keeps_attributes &&
	    (form->ignores_body || !vmq_conf_has(conf, "rights_url")))
		return fail(conf, error, "send_attributes",
		            "it has no effect with ignore_body, or without rights_url");
	for (unsigned i = 0; members != NULL && i < vmq_conf_length(members); i++)
		if (!change_member(form, vmq_conf_at(members, i), error))
			return false;
	for (unsigned i = 0; headers != NULL && i < vmq_conf_length(headers); i++)
		if (!add_header(form, vmq_conf_at(headers, i), error))
			return false;
	return true;
}

const FormTraits *
form_get_traits(const VmqConf *conf)
{
	return dialects[find_choice(form_names, vmq_conf_get_string(conf, "form"))].traits;
}

Form *
form_new(const VmqConf *conf, GError **error)
{
	g_autoptr(Form) form = g_new0(Form, 1);
	const char *attribute = vmq_conf_get_string(conf, "mount_point_attribute");
	bool        is_none = g_strcmp0(attribute, "none") == 0;

	form->dialect = dialects[find_choice(form_names, vmq_conf_get_string(conf, "form"))];
	if (vmq_conf_has(conf, "encoding"))
		form->dialect.encoding =
			find_choice(form_encodings, vmq_conf_get_string(conf, "encoding"));
	if (vmq_conf_has(conf, "allow_204"))
		form->dialect.allows_204 = vmq_conf_get_bool(conf, "allow_204");
	form->ignores_body = vmq_conf_get_bool(conf, "ignore_body");
	form->bare_4xx_abstains = !vmq_conf_has(conf, "check_certified");
	form->rule = (VerdictRule){g_strdup(vmq_conf_get_string(conf, "verdict_member")),
	                           g_strdup(vmq_conf_get_string(conf, "verdict_value")),
	                           is_none ? NULL : g_strdup(attribute),
	                           form->dialect.style,
	                           is_none,
	                           vmq_conf_get_bool(conf, "send_attributes")};
	for (AskKind kind = 0; kind < N_ASK_KINDS; kind++)
		begin_question(form, conf, kind);
	if (!read_options(form, conf, error))
		return NULL;
	for (AskKind kind = 0; kind < N_ASK_KINDS; kind++)
		g_ptr_array_add(form->headers[kind], NULL);
	return g_steal_pointer(&form);
}

void
form_free(Form *form)
{
	if (form == NULL)
		return;
	for (unsigned kind = 0; kind < N_ASK_KINDS; kind++) {
		json_object_unref(form->members[kind]);
		g_ptr_array_unref(form->headers[kind]);
	}
	g_free(form->rule.member);
	g_free(form->rule.value);
	g_free(form->rule.mount_attribute);
	g_free(form);
}
