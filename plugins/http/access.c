/* SPDX-License-Identifier: Apache-2.0 */
/* access.c - who may ask */
#include "access.h"

#include <errno.h>
#include <gio/gio.h>
#include <openssl/crypto.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <internal/control.h>
#include <vibemq/broker.h>
#include <vibemq/log.h>
#include <vibemq/text.h>

#define ADVICE "\"openssl rand -base64 32\" prints a good one"

/* The console leaves Authorization to the browser, which may need it for a proxy. */
#define CONSOLE_FIELD "Vibemq-Authorization"

#define MAX_FILE_BYTES (4u << 20)

#define NAME_CHARACTERS G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS "._-@"

const VmqOption access_options[] = {
	{.key = "name",
         .type = VMQ_OPTION_STRING,
         .max = 64,
         .required = true,
         .help = "who has these tokens, for the log",
         .reload = true},
	{.key = "file",
         .type = VMQ_OPTION_STRING,
         .secret_file = true,
         .required = true,
         .help = "a file with a token in each line",
         .reload = true},
	{.key = "rights",
         .type = VMQ_OPTION_LIST,
         .help = "read, change, payloads, publish; with publish, read must be written",
         .reload = true},
	{.key = "topics",
         .type = VMQ_OPTION_LIST,
         .help = "with the right publish: filters for the topics that it may publish to",
         .reload = true},
	VMQ_OPTIONS_END,
};

void
access_clear_holder(void *data)
{
	Holder *holder = data;

	g_free(holder->name);
	g_free(holder->token);
	g_free(holder->user);
	g_strfreev(holder->topics);
}

/* The log could not tell who has used a token that two have. */
static bool
check_token(const GArray *holders, const char *name, const VmqText *text, const VmqTextLine *line,
            GError **error)
{
	const char *invisible = vmq_text_find_invisible(line->whole);

	if (invisible != NULL)
		return vmq_text_fail(text, line->number, error, "this token has %s: remove it",
		                     invisible);
	if (g_regex_match_simple("^(//|;|--+|==+)\\s|^[-=*_~/+. ]+$", line->text, G_REGEX_RAW, 0))
		return vmq_text_fail(text, line->number, error,
		                     "this would be a token: begin a comment with #");
	if (line->size < ACCESS_TOKEN_MIN)
		return vmq_text_fail(text, line->number, error,
		                     "this token has less than %d characters; " ADVICE,
		                     ACCESS_TOKEN_MIN);
	for (unsigned i = 0; name != NULL && i < holders->len; i++) {
		const Holder *other = &g_array_index(holders, Holder, i);

		if (g_str_equal(other->token, line->text))
			return vmq_text_fail(text, line->number, error,
			                     "%s has this token already; " ADVICE, other->name);
	}
	return true;
}

#define UNNAMED "token_file:"

/* Each holder is a copy of `like`. If that has no name, each token is named after its line. */
static bool
read_file(GArray *holders, const char *path, const Holder *like, GError **error)
{
	const char *name = like->name;
	g_autoptr(VmqText) text = vmq_text_load(path, VMQ_TEXT_COMMENTS, MAX_FILE_BYTES, error);

	if (text == NULL)
		return false;
	for (VmqTextLine line; vmq_text_next(text, &line);) {
		if (g_regex_match_simple("^[\\w.@-]+:\\S+$", line.text, G_REGEX_RAW, 0))
			vmq_warn("http",
			         "%s:%u: this looks like EMQX's format KEY:SECRET, but the whole "
			         "line is the token: keep only the secret, and make the key the "
			         "name of an item of tokens; see vibemq-emqx-api(7)",
			         path, line.number);
		if (!check_token(holders, name, text, &line, error))
			return false;
		if (g_regex_match_simple("\\s(#|//)|^([\"']).*\\2$|^\\w+\\s*(=[^=]|:\\s)",
		                         line.text, G_REGEX_RAW, 0))
			vmq_warn("http",
			         "%s:%u: the whole line is the token: remove a name, quotes or a "
			         "comment",
			         path, line.number);

		Holder holder = {name != NULL ? g_strdup(name)
		                              : g_strdup_printf(UNNAMED "%u", line.number),
		                 like->rights, g_strdup(line.text), g_strdupv(like->topics), NULL};

		g_array_append_val(holders, holder);
	}
	return true;
}

typedef struct {
	Access       *access;
	const Access *old;
} Reader;

static bool
read_option(const Reader *reader, const VmqConf *conf, const char *key, const Holder *like,
            GError **error)
{
	const char *path = vmq_conf_get_string(conf, key);
	GArray     *holders = reader->access->holders;
	unsigned    n_before = holders->len;
	bool is_in_use = reader->old != NULL && g_hash_table_contains(reader->old->files, path);
	g_autoptr(GError) cause = NULL;

	if ((!is_in_use || access(path, F_OK) == 0 || errno == EACCES) &&
	    !read_file(holders, path, like, &cause)) {
		vmq_conf_set_error(conf, error, key, "%s", cause->message);
		return false;
	}
	if (holders->len == n_before && !is_in_use) {
		vmq_conf_set_error(conf, error, key, "%s:1: there is no token; " ADVICE, path);
		return false;
	}
	g_hash_table_insert(reader->access->files, g_strdup(path),
	                    GUINT_TO_POINTER(holders->len - n_before));
	return true;
}

static unsigned
count_items(const VmqConf *list)
{
	return list != NULL ? vmq_conf_length(list) : 0;
}

/* A mistake here must not leave a token with more rights than were meant. */
static bool
read_topics(const VmqConf *item, unsigned rights, GStrv *topics, GError **error)
{
	const VmqConf *list = vmq_conf_get(item, "topics");

	if (!(rights & ACCESS_PUBLISH) && list == NULL)
		return true;
	if (!(rights & ACCESS_PUBLISH) || rights & ACCESS_CHANGE || count_items(list) == 0) {
		vmq_conf_set_error(item, error, list != NULL ? "topics" : "rights",
		                   "to limit a token, give it the right publish without change, and "
		                   "topics such as [\"sensors/#\"]");
		return false;
	}
	*topics = g_new0(char *, count_items(list) + 1);
	for (unsigned i = 0; i < count_items(list); i++) {
		const char *filter = vmq_conf_scalar(vmq_conf_at(list, i));

		if (!vmq_filter_is_valid(filter) || g_str_has_prefix(filter, "$share/")) {
			vmq_conf_set_error(item, error, "topics", "\"%s\" is not a topic filter",
			                   filter);
			return false;
		}
		(*topics)[i] = g_strdup(filter);
	}
	return true;
}

static bool
read_item(const Reader *reader, const VmqConf *item, GError **error)
{
	const char    *name = vmq_conf_get_string(item, "name");
	const VmqConf *list = vmq_conf_get(item, "rights");
	unsigned       rights = 0;
	g_auto(GStrv) topics = NULL;

	if (*name == '\0' || name[strspn(name, NAME_CHARACTERS)] != '\0') {
		vmq_conf_set_error(item, error, "name",
		                   "write it with letters, digits and . _ - @");
		return false;
	}
	for (unsigned i = 0; i < count_items(list); i++) {
		const char *right = vmq_conf_scalar(vmq_conf_at(list, i));

		if (g_str_equal(right, "change")) {
			rights |= ACCESS_CHANGE;
		} else if (g_str_equal(right, "payloads")) {
			rights |= ACCESS_PAYLOADS;
		} else if (g_str_equal(right, "publish")) {
			rights |= ACCESS_PUBLISH;
		} else if (g_str_equal(right, "read")) {
			rights |= ACCESS_READ;
		} else {
			vmq_conf_set_error(item, error, "rights",
			                   "\"%s\" is none of read, change, payloads and publish",
			                   right);
			return false;
		}
	}
	if (!(rights & ACCESS_PUBLISH))
		rights |= ACCESS_READ;
	return read_topics(item, rights, &topics, error) &&
	       read_option(reader, item, "file",
	                   &(Holder){(char *) name, rights, NULL, topics, NULL}, error);
}

Access *
access_read(const VmqConf *conf, const Access *old, GError **error)
{
	g_autoptr(Access) access = g_new0(Access, 1);
	const VmqConf *items = vmq_conf_get(conf, "tokens");
	const Reader   reader = {access, old};

	access->holders = g_array_new(FALSE, FALSE, sizeof(Holder));
	g_array_set_clear_func(access->holders, access_clear_holder);
	access->files = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
	if (vmq_conf_get_string(conf, "token_file") != NULL &&
	    !read_option(&reader, conf, "token_file",
	                 &(Holder){.rights = ACCESS_READ | ACCESS_CHANGE}, error))
		return NULL;
	for (unsigned i = 0; i < count_items(items); i++)
		if (!read_item(&reader, vmq_conf_at(items, i), error))
			return NULL;
	access->requires_login = vmq_conf_has(conf, "require_login")
	                                 ? vmq_conf_get_bool(conf, "require_login")
	                                 : access->holders->len == 0 &&
	                                           !access_is_loopback(vmq_bytes(
							   vmq_conf_get_string(conf, "address")));
	access->needs_token = access->requires_login || access->holders->len > 0 ||
	                      (old != NULL && old->needs_token);
	return g_steal_pointer(&access);
}

void
access_free(Access *access)
{
	if (access == NULL)
		return;
	g_array_unref(access->holders);
	g_hash_table_unref(access->files);
	g_free(access);
}

static void
warn_about_file(gpointer key, gpointer n_tokens, G_GNUC_UNUSED gpointer unused)
{
	const char *path = key;
	struct stat status;

	if (GPOINTER_TO_UINT(n_tokens) == 0)
		vmq_warn("http",
		         "%s has no token any more: add one, or take the file out of the "
		         "configuration, or the next start will fail",
		         path);
	else if (stat(path, &status) == 0 && (status.st_mode & S_IROTH) != 0)
		vmq_warn("http",
		         "all users of this machine can read %s: chmod o-r it, and chgrp it to the "
		         "broker's group",
		         path);
}

void
access_warn(const Access *access)
{
	g_hash_table_foreach(access->files, warn_about_file, NULL);
	if (access->needs_token && !access->requires_login && access->holders->len == 0)
		vmq_warn("http", "no token is left, so metrics and commands are refused: add one "
		                 "and reload; only a restart lets this machine read without one");
}

static VmqBytes
get_bearer(const VmqHttpRequest *request, const char *field)
{
	static const char scheme[] = "Bearer ";

	VmqBytes value = {0};

	if (!vmq_http_next_field(request, field, &value) || value.size < strlen(scheme) ||
	    !vmq_http_equals_fold((VmqBytes){value.data, strlen(scheme)}, scheme))
		return vmq_bytes("");
	value.data += strlen(scheme);
	value.size -= strlen(scheme);
	for (; value.size > 0 && value.data[0] == ' '; value.size--)
		value.data++;
	return value;
}

VmqBytes
access_get_token(const VmqHttpRequest *request)
{
	VmqBytes token = get_bearer(request, CONSOLE_FIELD);

	return token.size > 0 ? token : get_bearer(request, "Authorization");
}

/* After a 401, a browser forgets the password that it has for a proxy, and asks for it again. */
const char *
access_get_refusal(const VmqHttpRequest *request)
{
	return vmq_http_next_field(request, CONSOLE_FIELD, &(VmqBytes){0}) ? "403 Forbidden"
	                                                                   : "401 Unauthorized";
}

/* The time that it takes must not tell how much of a token is right. */
const Holder *
access_find(const Access *access, VmqBytes value)
{
	const Holder *found = NULL;

	for (unsigned i = 0; i < access->holders->len; i++) {
		const Holder *holder = &g_array_index(access->holders, Holder, i);

		if (value.size == strlen(holder->token) &&
		    CRYPTO_memcmp(value.data, holder->token, value.size) == 0)
			found = holder;
	}
	return found;
}

bool
access_may_publish(const Holder *holder, const char *topic)
{
	for (char **filter = holder->topics; filter != NULL && *filter != NULL; filter++)
		if (vmq_topic_is_valid(vmq_bytes(topic)) &&
		    vmq_filter_matches(*filter, vmq_bytes(topic)))
			return true;
	return holder->rights & ACCESS_CHANGE;
}

unsigned
access_get_ask_flags(const Holder *holder)
{
	return (holder->rights & ACCESS_PAYLOADS ? VMQ_ASK_PAYLOADS : 0) |
	       (holder->rights & ACCESS_CHANGE ? VMQ_ASK_PRIVILEGED : 0);
}

const char *
access_explain(const Holder *holder)
{
	if (holder->token == NULL)
		return "without the option token_file or a login, nothing can be changed, and no "
		       "options are shown";
	if (holder->user != NULL)
		return "this user does not have the right \"change\"";
	if ((holder->rights & (ACCESS_PUBLISH | ACCESS_READ)) == ACCESS_PUBLISH)
		return "this token may only publish to its topics, with POST /api/v1/publish";
	return "this token does not have the right \"change\"";
}

bool
access_is_loopback(VmqBytes address)
{
	g_autofree char *text = g_strndup((const char *) address.data, address.size);
	char            *host = *text == '[' ? text + 1 : text;
	g_autoptr(GInetAddress) ip = NULL;

	host[strcspn(host, *text == '[' ? "]" : ":")] = '\0';
	ip = g_inet_address_new_from_string(host);
	return g_ascii_strcasecmp(host, "localhost") == 0 ||
	       (ip != NULL && g_inet_address_get_is_loopback(ip));
}

static void
clear_token(void *data)
{
	VmqToken *token = data;

	g_free(token->name);
	g_free(token->key);
	g_strfreev(token->topics);
}

/* A token with a name may get a new secret. One of token_file may move to another line. */
static char *
make_key(const Holder *holder)
{
	if (!g_str_has_prefix(holder->name, UNNAMED))
		return g_strdup(holder->name);

	g_autofree char *sum = g_compute_checksum_for_string(G_CHECKSUM_SHA256, holder->token, -1);

	return g_strdup_printf(UNNAMED "%.8s", sum);
}

void
access_announce(const Access *access)
{
	GArray *tokens = g_array_new(FALSE, FALSE, sizeof(VmqToken));

	g_array_set_clear_func(tokens, clear_token);
	for (guint i = 0; i < access->holders->len; i++) {
		const Holder *holder = &g_array_index(access->holders, Holder, i);

		if (holder->rights & (ACCESS_CHANGE | ACCESS_PUBLISH))
			g_array_append_vals(tokens,
			                    &(VmqToken){g_strdup(holder->name), make_key(holder),
			                                g_strdupv(holder->topics)},
			                    1);
	}
	vmq_tokens_set(tokens);
}
