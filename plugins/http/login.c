/* SPDX-License-Identifier: Apache-2.0 */
/* login.c - a user exchanges its password for a token that every node accepts */
#include "login.h"

#include "login_token.h"
#include "strict.h"

#include <openssl/crypto.h>
#include <sys/random.h>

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

static bool
replace_key(const char *user, GError **error)
{
	g_autofree char *name = g_strconcat(VMQ_LOGIN_KEYS, user, NULL);
	Key              key = make_key();

	return vmq_registry_add(name, key.text, 0, error);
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

/* ---- tokens ---- */

/* No token of a file has a colon in its name, and with the escapes none can imitate more of a line. */
static char *
name_for_log(const char *user)
{
	g_autofree char *name = g_uri_escape_string(user, "@", TRUE);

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
login_is_valid(const char *token)
{
	g_auto(Holder) holder = {0};

	return verify(token, &holder);
}

/* ---- logging in and out ---- */

typedef struct {
	Exchange *exchange;
	char     *user;
	VmqStamp  version; /* of the user whose password is checked; it may change meanwhile */
	int64_t   lifetime_ms;
	void     *check;
	void (*forget)(void *check);
} Attempt;

static void
free_attempt(void *data)
{
	Attempt *attempt = data;

	attempt->forget(attempt->check);
	g_free(attempt->user);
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
	g_autofree char *body = g_strdup_printf(
		"{\"token\":\"%s\",\"until_s\":%" G_GINT64_FORMAT "}\n", token, until_ms / 1000);

	vmq_info("audit", "%s at %s: login: done", name, exchange_get_address(attempt->exchange));
	exchange_answer(attempt->exchange, "200 OK", SERVER_JSON, vmq_bytes(body));
}

void
login_refuse(Exchange *exchange, const char *why)
{
	if (vmq_operators_are_complete())
		exchange_refuse(exchange, "401 Unauthorized", "WWW-Authenticate: Bearer\r\n", why);
	else
		exchange_refuse(exchange, "503 Service Unavailable", "Retry-After: 1\r\n",
		                "this node is starting and may lack users; /health/ready says what "
		                "it waits for, and /#token=TOKEN opens the console with a token");
}

static void
on_verdict(void *data, VmqReason reason)
{
	const Attempt *attempt = data;

	if (reason == VMQ_REASON_SUCCESS)
		admit(attempt);
	else if (reason == VMQ_REASON_SERVER_BUSY)
		exchange_refuse(attempt->exchange, "503 Service Unavailable", "Retry-After: 1\r\n",
		                "too many passwords wait for their check: try again");
	else
		login_refuse(
			attempt->exchange,
			"the name or the password is wrong, or this user may not use the console");
}

static void
check_password(Exchange *exchange, const char *user, const char *password, int64_t lifetime_ms)
{
	const VmqOperators *operators = vmq_operators_get();
	Attempt            *attempt = g_new(Attempt, 1);

	*attempt = (Attempt){exchange, g_strdup(user), operators->find(user).version, lifetime_ms,
	                     .forget = operators->forget};
	attempt->check = operators->check(&(VmqLoginAttempt){
		user, password, exchange_get_address(exchange), on_verdict, attempt});
	exchange_set_work(exchange, attempt, NULL, free_attempt);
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

void
login_begin(Exchange *exchange, const VmqHttpRequest *request, int64_t lifetime_ms)
{
	g_autofree char *why = NULL;
	g_autoptr(JsonNode) body = strict_parse(exchange_get_form(exchange), &why);
	const char *user = get_text(body, "user"), *password = get_text(body, "password");

	/* A page of another site cannot send this type without a permission, which it never gets. */
	if (!server_has_type(request, "application/json"))
		exchange_refuse(
			exchange, "415 Unsupported Media Type", "",
			"send JSON with \"Content-Type: application/json\", as curl --json does");
	else if (exchange_get_exceeded_limit(exchange) != 0)
		exchange_refuse(exchange, "413 Content Too Large", "", "a login has at most 4 KiB");
	else if (user == NULL || password == NULL)
		exchange_refuse(exchange, "400 Bad Request", "",
		                why != NULL
		                        ? why
		                        : "send an object with only the strings user and password");
	else if (vmq_operators_get() == NULL)
		exchange_refuse(
			exchange, "404 Not Found", "",
			"this broker has no users, as it lacks the plugin auth: use a token");
	else if (vmq_address_is_banned(exchange_get_address(exchange)))
		exchange_refuse(exchange, "403 Forbidden", "", "this address is banned");
	else if (!exchange_refuse_if_busy(exchange))
		check_password(exchange, user, password, lifetime_ms);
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
