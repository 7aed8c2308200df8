/* SPDX-License-Identifier: Apache-2.0 */
/* login.c - a user exchanges its password for a token that every node accepts */
#include "login.h"

#include "login_pace.h"
#include "login_token.h"
#include "strict.h"

#include <gio/gio.h>
#include <internal/json_line.h>
#include <openssl/crypto.h>
#include <sys/random.h>

#include <internal/json_tree.h>
#include <internal/timeline.h>
#include <vibemq/log.h>

/* ---- keys ---- */

typedef struct {
	char text[sizeof("key=") + 44];
} Key;

static Key
make_key(void)
{
	uint8_t bytes[32];
	Key     key;

	if (getrandom(bytes, sizeof(bytes), 0) != sizeof(bytes))
		g_error("getrandom failed");

	g_autofree char *text = g_base64_encode(bytes, sizeof(bytes));

	g_snprintf(key.text, sizeof(key.text), "key=%s", text);
	return key;
}

/* A node that can store no key uses one of its own: that is when operators need the console most. */
static const char *
get_key(const char *user)
{
	static Key own;

	const VmqEntry *entry = vmq_registry_find(VMQ_LOGIN_KEYS, user);

	if (own.text[0] == '\0')
		own = make_key();
	return entry != NULL && entry->value != NULL ? entry->value : own.text;
}

/* The first key of the user, which a logout keeps in the field "first". */
static char *
get_proof_key(const char *user)
{
	char *first = vmq_registry_get_field(get_key(user), "first");

	return first != NULL ? first : g_strdup(get_key(user));
}

static bool
replace_key(const char *user, GError **error)
{
	g_autofree char *name = g_strconcat(VMQ_LOGIN_KEYS, user, NULL);
	g_autofree char *first =
		vmq_registry_find(VMQ_LOGIN_KEYS, user) != NULL ? get_proof_key(user) : NULL;
	Key              key = make_key();
	g_autofree char *value = g_strjoin("\nfirst=", key.text, first, NULL);

	return vmq_registry_add(name, value, 0, error);
}

/* ---- proofs of an earlier login ---- */

/* What a token signs begins with a digit, so a proof is never the signature of one. */
static char *
make_proof(const char *user)
{
	g_autofree char *key = get_proof_key(user);
	g_autofree char *claim = g_strconcat("proof.", user, NULL);

	return g_compute_hmac_for_string(G_CHECKSUM_SHA256, (const guchar *) key, strlen(key),
	                                 claim, -1);
}

/* The field has the proofs of the browser's users, with a comma between two. */
static bool
has_proof(const VmqHttpRequest *request, const char *user)
{
	g_autofree char *proof = make_proof(user);
	size_t           size = strlen(proof);
	VmqBytes         proofs = {0};

	if (!vmq_http_next_field(request, "Vibemq-Proof", &proofs))
		return false;
	for (size_t at = 0; at + size <= proofs.size; at += size + 1)
		if (CRYPTO_memcmp(proofs.data + at, proof, size) == 0)
			return true;
	return false;
}

/* ---- tokens ---- */

/* No token of a file has a colon in its name, and with the escapes none can imitate more of a line. */
static char *
name_for_log(const char *user)
{
	bool keeps_utf8 = true;

	for (const char *at = user; *at != '\0'; at = g_utf8_next_char(at)) {
		gunichar c = g_utf8_get_char(at);

		keeps_utf8 &= c == ' ' || (g_unichar_isgraph(c) && !g_unichar_isspace(c));
	}

	g_autofree char *name = g_uri_escape_string(user, "@", keeps_utf8);

	return g_strconcat("user:", name, NULL);
}

static bool
verify(const char *token, Holder *holder)
{
	int64_t          until_ms = 0;
	g_autofree char *user = login_token_read(token, &until_ms);

	if (user == NULL || until_ms <= g_get_real_time() / 1000 || vmq_operators_get() == NULL)
		return false;

	VmqOperator      found = vmq_operators_get()->find(user);
	g_autofree char *genuine = login_token_make(get_key(user), user, found.version, until_ms);

	if (strlen(token) != strlen(genuine) || CRYPTO_memcmp(token, genuine, strlen(token)) != 0 ||
	    found.rights == 0)
		return false;
	*holder = (Holder){name_for_log(user), found.rights, g_strdup(token), NULL, g_strdup(user)};
	return true;
}

LoginState
login_find(const VmqHttpRequest *request, Holder *holder)
{
	VmqBytes         bytes = access_get_token(request);
	g_autofree char *token = g_strndup((const char *) bytes.data, bytes.size);

	if (!g_str_has_prefix(token, LOGIN_TOKEN_PREFIX))
		return LOGIN_NONE;
	return verify(token, holder) ? LOGIN_VALID : LOGIN_ENDED;
}

bool
login_is_valid(const char *token, unsigned rights)
{
	g_auto(Holder) holder = {0};

	return verify(token, &holder) && (holder.rights & rights) == rights;
}

/* ---- attempts: a password waits for its turn, and is checked ---- */

typedef struct Attempt Attempt;
struct Attempt {
	LoginTurn   turn; /* the first member, so that a turn can be converted back */
	Exchange   *exchange;
	const char *refusal; /* the status for a wrong password */
	char       *user, *password;
	char       *forwarded; /* see get_forwarded() */
	VmqStamp    version;   /* of the user whose password is checked; it may change meanwhile */
	int64_t     lifetime_ms;
	void       *check; /* NULL: it waits for its turn */
	void (*forget)(void *check);
	void (*on_checked)(Attempt *attempt, bool is_right);

	/* Only for a change of the password. */
	VmqHost *host;
	char    *token, *new_password;
	char    *key; /* that has signed the token, so that a logout also ends the new one */
	VmqAsk  *ask;
};

static void
free_secret(char *secret)
{
	if (secret != NULL)
		OPENSSL_cleanse(secret, strlen(secret));
	g_free(secret);
}

static void
free_attempt(void *data)
{
	Attempt *attempt = data;

	login_pace_leave(&attempt->turn);
	if (attempt->check != NULL)
		attempt->forget(attempt->check);
	g_free(attempt->turn.source[SOURCE_NETWORK]);
	g_free(attempt->turn.source[SOURCE_FORWARDED]);
	vmq_ask_free(attempt->ask);
	free_secret(attempt->password);
	free_secret(attempt->new_password);
	free_secret(attempt->key);
	g_free(attempt->token);
	g_free(attempt->user);
	g_free(attempt->forwarded);
	g_free(attempt);
}

static void
admit(const Attempt *attempt)
{
	const char *user = attempt->user;
	g_autoptr(GError) error = NULL;

	if (vmq_registry_find(VMQ_LOGIN_KEYS, user) == NULL && !replace_key(user, &error))
		vmq_warn_limited(10000, "http",
		                 "the login of user=%s is valid only at this node: %s", user,
		                 error->message);

	int64_t          until_ms = g_get_real_time() / 1000 + attempt->lifetime_ms;
	g_autofree char *name = name_for_log(user);
	g_autofree char *token = login_token_make(get_key(user), user, attempt->version, until_ms);
	g_autofree char *proof = make_proof(user);
	g_autofree char *body = g_strdup_printf("{\"token\":\"%s\",\"until_s\":%" G_GINT64_FORMAT
	                                        ",\"proof\":\"%s\"}\n",
	                                        token, until_ms / 1000, proof);

	vmq_info("audit", "%s at %s: login: done", name, exchange_get_address(attempt->exchange));
	exchange_answer(attempt->exchange, "200 OK", SERVER_JSON, vmq_bytes(body));
}

void
login_refuse(Exchange *exchange, const char *status, const char *why)
{
	if (vmq_operators_are_complete())
		exchange_refuse(exchange, status, "WWW-Authenticate: Bearer\r\n", why);
	else
		exchange_refuse(exchange, "503 Service Unavailable", "Retry-After: 1\r\n",
		                "this node is starting and may lack users; /health/ready says what "
		                "it waits for, and /#token=TOKEN opens the console with a token");
}

/*
 * All of these events have one subject, so the timeline sums them up whatever names are tried. It is stored,
 * so it gets no name that may be a password in the wrong field.
 */
static void
note_failure(const Attempt *attempt, const char *what)
{
	g_autofree char *name = attempt->version != 0 ? name_for_log(attempt->user) : NULL;

	vmq_timeline_add(VMQ_EVENT_LOGIN, VMQ_LOG_WARN, "console", 1,
	                 "%s at the console from %s%s%s has failed: %s", what,
	                 exchange_get_address(attempt->exchange),
	                 attempt->forwarded != NULL ? ", forwarded for " : "",
	                 attempt->forwarded != NULL ? attempt->forwarded : "",
	                 name != NULL ? name : "no user of the console has that name");
}

static void
on_login_checked(Attempt *attempt, bool is_right)
{
	if (is_right) {
		admit(attempt);
		return;
	}
	note_failure(attempt, "a login");
	login_refuse(attempt->exchange, attempt->refusal,
	             "the name or the password is wrong, or this user may not use the console");
}

static void
on_verdict(void *data, VmqReason reason)
{
	Attempt *attempt = data;

	if (reason == VMQ_REASON_SUCCESS || reason == VMQ_REASON_SERVER_BUSY)
		login_pace_refund(&attempt->turn);
	else
		login_pace_reject(&attempt->turn);
	if (reason == VMQ_REASON_SERVER_BUSY)
		exchange_refuse(attempt->exchange, "503 Service Unavailable", "Retry-After: 1\r\n",
		                "too many passwords wait for their check: try again");
	else
		attempt->on_checked(attempt, reason == VMQ_REASON_SUCCESS);
}

static void
on_turn(LoginTurn *turn)
{
	const VmqOperators *operators = vmq_operators_get();
	Attempt            *attempt = (Attempt *) turn;

	if (operators == NULL) /* the broker stops, and is about to close the connection */
		return;
	attempt->version = operators->find(attempt->user).version;
	attempt->forget = operators->forget;
	attempt->check = operators->check(
		&(VmqLoginAttempt){attempt->user, attempt->password,
	                           exchange_get_address(attempt->exchange), on_verdict, attempt});
}

static void
on_crowded_out(LoginTurn *turn)
{
	exchange_refuse(
		((Attempt *) turn)->exchange, "429 Too Many Requests", "Retry-After: 5\r\n",
		"too many logins wait after wrong passwords (failed_login_delay), so this "
		"one was not checked: try again, or use a browser that has logged in before");
}

/*
 * The last address of X-Forwarded-For, which the nearest proxy has written, or else the client. It has no
 * port, and IPv6 is in brackets. NULL: there is none.
 */
static char *
get_forwarded(const VmqHttpRequest *request)
{
	VmqBytes last = vmq_bytes("");

	for (VmqBytes field = {0}; vmq_http_next_field(request, "X-Forwarded-For", &field);)
		last = field;

	g_autofree char *list = g_strndup((const char *) last.data, last.size);
	char            *comma = strrchr(list, ',');
	char            *host = g_strstrip(comma != NULL ? comma + 1 : list);

	if (*host == '[')
		host = strsep(&(char *){host + 1}, "]");
	else if (strchr(host, ':') == strrchr(host, ':'))
		host[strcspn(host, ":")] = '\0';

	g_autoptr(GInetAddress) address = g_inet_address_new_from_string(host);
	g_autofree char *text = address != NULL ? g_inet_address_to_string(address) : NULL;

	return text != NULL && strchr(text, ':') != NULL ? g_strdup_printf("[%s]", text)
	                                                 : g_steal_pointer(&text);
}

/* Whoever forges a banned address only locks itself out. */
static bool
is_banned(const Exchange *exchange, const char *forwarded)
{
	g_autofree char *address = forwarded != NULL ? g_strconcat(forwarded, ":0", NULL) : NULL;

	return vmq_address_is_banned(exchange_get_address(exchange)) ||
	       (address != NULL && vmq_address_is_banned(address));
}

/* `is_known`: the attempt waits only with the known browsers of its user. */
static void
queue_attempt(Attempt values, const VmqHttpRequest *request, bool is_known)
{
	const VmqOperators *operators = vmq_operators_get();
	Attempt            *attempt = g_memdup2(&values, sizeof(values));

	attempt->refusal = access_get_refusal(request);
	attempt->turn = (LoginTurn){
		.source = {operators->get_network(exchange_get_address(values.exchange)),
	                   operators->get_network(values.forwarded != NULL ? values.forwarded : ""),
	                   attempt->user},
		.on_turn = on_turn,
		.on_crowded_out = on_crowded_out};
	exchange_set_work(attempt->exchange, attempt, NULL, free_attempt);
	login_pace_enter(&attempt->turn, is_known && operators->find(attempt->user).rights != 0
	                                         ? attempt->user
	                                         : NULL);
}

/* NULL unless `body` is an object of two members, and this one is a string. */
static const char *
get_text(JsonNode *body, const char *name)
{
	if (body == NULL || !JSON_NODE_HOLDS_OBJECT(body) ||
	    json_object_get_size(json_node_get_object(body)) != 2)
		return NULL;

	JsonNode *node = json_object_get_member(json_node_get_object(body), name);

	return node != NULL && json_node_get_value_type(node) == G_TYPE_STRING
	               ? json_node_get_string(node)
	               : NULL;
}

/* False: the request was refused. `mistake` is what is wrong with its body, or NULL. */
static bool
check_request(Exchange *exchange, const VmqHttpRequest *request, const char *mistake)
{
	g_autofree char *forwarded = get_forwarded(request);

	/* A page of another site cannot send this type without a permission, which it never gets. */
	if (!server_has_type(request, "application/json"))
		exchange_refuse(
			exchange, "415 Unsupported Media Type", "",
			"send JSON with \"Content-Type: application/json\", as curl --json does");
	else if (exchange_get_exceeded_limit(exchange) != 0)
		exchange_refuse(exchange, "413 Content Too Large", "",
		                "the body may have at most 4 KiB");
	else if (mistake != NULL)
		exchange_refuse(exchange, "400 Bad Request", "", mistake);
	else if (vmq_operators_get() == NULL)
		exchange_refuse(
			exchange, "404 Not Found", "",
			"this broker has no users, as it lacks the plugin auth: use a token");
	else if (is_banned(exchange, forwarded))
		exchange_refuse(exchange, "403 Forbidden", "", "this address is banned");
	else
		return !exchange_refuse_if_busy(exchange);
	return false;
}

/* ---- logging in and out ---- */

/* Whoever may change users can vouch for one, and so get the proof for its first login. */
void
login_begin(Exchange *exchange, const VmqHttpRequest *request, const Holder *holder,
            int64_t lifetime_ms)
{
	g_autofree char *why = NULL;
	g_autoptr(JsonNode) body = strict_parse(exchange_get_form(exchange), &why);
	const char *user = get_text(body, "user"), *password = get_text(body, "password");

	if (why == NULL && (user == NULL || password == NULL))
		why = g_strdup("send an object with only the strings user and password");
	if (check_request(exchange, request, why))
		queue_attempt((Attempt){.exchange = exchange,
		                        .user = g_strdup(user),
		                        .password = g_strdup(password),
		                        .forwarded = get_forwarded(request),
		                        .lifetime_ms = lifetime_ms,
		                        .on_checked = on_login_checked},
		              request,
		              (holder != NULL && holder->rights & ACCESS_CHANGE) ||
		                      has_proof(request, user));
}

void
login_end(Exchange *exchange, const Holder *holder)
{
	g_autoptr(GError) error = NULL;

	if (holder->user == NULL) {
		exchange_refuse(exchange, "400 Bad Request", "", "this needs a token of /login");
	} else if (!replace_key(holder->user, &error)) {
		exchange_refuse(exchange, "503 Service Unavailable", "", error->message);
	} else {
		vmq_info("audit", "%s at %s: logout: done", holder->name,
		         exchange_get_address(exchange));
		exchange_answer(exchange, "200 OK", SERVER_JSON, vmq_bytes("{}\n"));
	}
}

/* ---- changing one's own password ---- */

/* The new token ends when the old one would have. */
static void
answer_new_token(const Attempt *attempt, const char *version, const char *warnings)
{
	int64_t          until_ms = 0;
	g_autofree char *user = login_token_read(attempt->token, &until_ms);
	g_autofree char *name = name_for_log(user);
	g_autofree char *token =
		login_token_make(attempt->key, user, g_ascii_strtoull(version, NULL, 10), until_ms);
	g_autofree char *body = g_strdup_printf("{\"token\":\"%s\",\"until_s\":%" G_GINT64_FORMAT
	                                        ",\"warnings\":[%s]}\n",
	                                        token, until_ms / 1000, warnings);

	vmq_info("audit", "%s at %s: password: done", name,
	         exchange_get_address(attempt->exchange));
	exchange_answer(attempt->exchange, "200 OK", SERVER_JSON, vmq_bytes(body));
}

/* The command writes all of its lines when it ends: an error, or warnings and then the version. */
static void
on_password_set(G_GNUC_UNUSED VmqAsk *ask, VmqBytes lines, bool is_last, void *data)
{
	const Attempt   *attempt = data;
	g_autofree char *text = g_strndup((const char *) lines.data, lines.size);
	g_auto(GStrv) texts = g_strsplit(text, "\n", -1);
	g_autoptr(GString) warnings = g_string_new(NULL);

	g_assert(is_last);
	for (char **at = texts; *at != NULL && **at != '\0'; at++) {
		g_autoptr(JsonNode) node = json_tree_read(vmq_bytes(*at), NULL);
		JsonObject *line = json_node_get_object(node);
		const char *type = json_object_get_string_member(line, "type");
		const char *value = line_text(line, type);

		if (g_str_equal(type, "warning")) {
			strict_quote(g_string_append(warnings, warnings->len > 0 ? "," : ""),
			             value);
		} else if (g_str_equal(type, "version")) {
			answer_new_token(attempt, value, warnings->str);
			return;
		} else if (g_str_equal(type, "error")) {
			exchange_refuse(
				attempt->exchange,
				json_object_has_member(line, "outcome") ? "503 Service Unavailable"
				: json_object_has_member(line, VMQ_ERROR_CODE) ? "409 Conflict"
									       : "400 Bad Request",
				"", value);
			return;
		}
	}
}

static void
set_password(Attempt *attempt)
{
	g_autofree char *name = name_for_log(attempt->user);
	g_autofree char *who =
		g_strconcat(name, " at ", exchange_get_address(attempt->exchange), NULL);
	GString *request = g_string_sized_new(2 * LOGIN_BODY_BYTES);

	attempt->key = g_strdup(get_key(attempt->user));
	g_string_append_printf(request, "{\"command\":\"%s\",\"version\":\"%" G_GUINT64_FORMAT "\"",
	                       VMQ_OWN_PASSWORD, attempt->version);
	strict_put_name(request, "user");
	strict_quote(request, attempt->user);
	strict_put_name(request, "password");
	strict_quote(request, attempt->new_password);
	g_string_append_c(request, '}');
	attempt->ask =
		vmq_ask_new_by(attempt->host, who, vmq_bytes(request->str),
	                       VMQ_ASK_MAY_CHANGE | VMQ_ASK_INTERNAL, on_password_set, attempt);
	free_secret(g_string_free(request, FALSE));
}

/* A login that has ended while it waited does not learn whether the password was right. */
static void
on_old_password_checked(Attempt *attempt, bool is_right)
{
	if (!is_right)
		note_failure(attempt, "the check of an old password");
	if (!login_is_valid(attempt->token, 0))
		login_refuse(attempt->exchange, attempt->refusal, LOGIN_HAS_ENDED);
	else if (!is_right)
		exchange_refuse(attempt->exchange, "403 Forbidden", "",
		                "the old password is wrong");
	else
		set_password(attempt);
}

void
login_change_password(VmqHost *host, Exchange *exchange, const VmqHttpRequest *request,
                      const Holder *holder)
{
	g_autofree char *why = NULL;
	g_autoptr(JsonNode) body = strict_parse(exchange_get_form(exchange), &why);
	const char *old = get_text(body, "old_password"), *password = get_text(body, "password");

	if (why == NULL && (old == NULL || password == NULL))
		why = g_strdup("send an object with only the strings old_password and password");
	if (holder->user == NULL)
		exchange_refuse(exchange, "400 Bad Request", "",
		                "this needs a token of /login: other tokens have no password, and "
		                "users of files or services are changed there");
	else if (check_request(exchange, request, why))
		queue_attempt((Attempt){.exchange = exchange,
		                        .user = g_strdup(holder->user),
		                        .password = g_strdup(old),
		                        .forwarded = get_forwarded(request),
		                        .on_checked = on_old_password_checked,
		                        .host = host,
		                        .token = g_strdup(holder->token),
		                        .new_password = g_strdup(password)},
		              request, true);
}
