/* SPDX-License-Identifier: Apache-2.0 */
#include "token/tokens.h"

#include "token/claims.h"
#include "common/file.h"
#include "token/jwt.h"
#include "token/key_url.h"
#include "common/wall_clock.h"

#include <internal/rights_service.h>
#include <vibemq/log.h>

#include <string.h>

/* The size of ".eyJ", a dot and the shortest signature. */
#define SIGNED_MIN_BYTES 48

typedef struct {
	Source     source;
	Keys      *keys;  /* of files */
	KeyUrl    *url;   /* NULL: there is none */
	ClaimRules rules; /* owns its strings */
	bool       has_secret, allows_other_name;
	bool shares_issuer; /* with a later source, which has other keys or another audience */
} Tokens;

static const char *const fields[] = {"password", "username", NULL};

const VmqOption tokens_options[] = {
	{.key = "from",
         .type = VMQ_OPTION_ENUM,
         .fallback = "password",
         .choices = fields,
         .help = "the field of CONNECT that has the token"},
	{.key = "keys",
         .type = VMQ_OPTION_STRING,
         .help = "file with public keys: PEM, or a JSON Web Key Set; or the URL of such a set"},
	{.key = "ca",
         .type = VMQ_OPTION_STRING,
         .restricts = true,
         .help = "file with the authorities that the certificate of that URL needs"},
	{.key = "refresh",
         .type = VMQ_OPTION_DURATION,
         .fallback = "5m",
         .min = 100,
         .max = 86400000,
         .help = "how often the keys of a URL are fetched"},
	{.key = "min_refresh",
         .type = VMQ_OPTION_DURATION,
         .fallback = "10s",
         .min = 100,
         .max = 86400000,
         .help = "the least time between fetches for tokens that no key verifies"},
	{.key = "timeout",
         .type = VMQ_OPTION_DURATION,
         .fallback = "3s",
         .min = 10,
         .max = 60000,
         .help = "how long the broker waits for the keys of a URL"},
	{.key = "secret",
         .type = VMQ_OPTION_STRING,
         .secret_file = true,
         .help = "file with a shared secret, for HS256, HS384 and HS512"},
	{.key = "user_claim",
         .type = VMQ_OPTION_STRING,
         .fallback = "sub",
         .help = "the claim that has the user name"},
	{.key = "allow_other_username",
         .type = VMQ_OPTION_BOOL,
         .fallback = "false",
         .help = "CONNECT may have another user name, which that of the token replaces"},
	{.key = "acl_claim",
         .type = VMQ_OPTION_STRING,
         .restricts = true,
         .help = "the claim that has lists of topic filters: publish, subscribe and deny"},
	{.key = "clientid_claim",
         .type = VMQ_OPTION_STRING,
         .restricts = true,
         .help = "the claim that must equal the client identifier"},
	{.key = "allow_emqx_acl",
         .type = VMQ_OPTION_BOOL,
         .help = "acl_claim may have the rules of EMQX; by default only with clientid_claim"},
	{.key = "issuer",
         .type = VMQ_OPTION_STRING,
         .restricts = true,
         .help = "what the claim iss must be"},
	{.key = "audience",
         .type = VMQ_OPTION_STRING,
         .restricts = true,
         .help = "what the claim aud must contain; \"*\" accepts all tokens"},
	VMQ_OPTIONS_END,
};

/* The issuer may have a new key. */
static VmqVerdict
lack_key(KeyUrl *url, const Keys *tried, VmqConnect *connect, VmqTicket ticket, const char *why)
{
	if (key_url_wait(url, tried, ticket))
		return VMQ_PENDING;
	if (key_url_is_failing(url))
		return source_deny(connect, VMQ_REASON_SERVER_UNAVAILABLE,
		                   "no key verifies the token, and new keys cannot be fetched");
	return source_deny(connect, VMQ_REASON_BAD_USER_NAME_OR_PASSWORD, why);
}

/* Whether the token says that it is for a later source. It then causes no fetch of this one's keys. */
static bool
is_for_another(const Tokens *tokens, VmqConnect *connect, VmqBytes token)
{
	const char *issuer = tokens->rules.issuer;
	const char *audience = tokens->shares_issuer ? tokens->rules.audience : NULL;
	g_autoptr(JsonObject) object = issuer != NULL || audience != NULL ? jwt_peek(token) : NULL;
	const char *why = object != NULL ? claims_find_mismatch(object, issuer, audience) : NULL;

	if (why != NULL && connect->why == NULL)
		source_deny(connect, VMQ_REASON_BAD_USER_NAME_OR_PASSWORD, why);
	return why != NULL;
}

/*
 * A provider signs the tokens of other services with the same keys, so a token that names an audience
 * must name ours (RFC 7519, 4.1.3). Tokens that are signed with `secret` are the operator's own.
 */
static bool
has_unknown_audience(const Tokens *tokens, const JwtResult *result, JsonObject *object)
{
	JsonNode *audience = json_object_get_member(object, "aud");

	if (audience == NULL || tokens->rules.audience != NULL ||
	    (tokens->has_secret && !result->has_public_key))
		return false;
	if (tokens->shares_issuer) /* a later source may have this audience */
		return true;

	g_autofree char *text = json_to_string(audience, FALSE);

	vmq_warn_limited(60000, "auth",
	                 "a token is refused because it has the audience %s: if that is this "
	                 "broker, write it into \"audience\" of the jwt source",
	                 text);
	return true;
}

/* The claims of a client's token that decide which source takes it, in JSON. */
typedef struct {
	VmqKeptLogin base;
	char         claims[];
} KeptToken;

static void
free_kept(VmqKeptLogin *kept)
{
	g_free(kept);
}

static void
keep_claims(VmqConnect *connect, JsonObject *object)
{
	g_autoptr(JsonObject) some = json_object_new();
	g_autoptr(JsonNode) node = json_node_init_object(json_node_alloc(), some);

	if (json_object_has_member(object, "iss"))
		json_object_set_member(some, "iss", json_object_dup_member(object, "iss"));
	if (json_object_has_member(object, "aud"))
		json_object_set_member(some, "aud", json_object_dup_member(object, "aud"));

	g_autofree char *text = json_to_string(node, FALSE);
	size_t           size = strlen(text) + 1;
	KeptToken       *kept = g_malloc(sizeof(KeptToken) + size);

	kept->base.free = free_kept;
	memcpy(kept->claims, text, size);
	vmq_client_keep_login(connect, &kept->base);
}

static VmqVerdict
on_connect(Source *source, VmqConnect *connect, VmqTicket ticket)
{
	const Tokens *tokens = (const Tokens *) source;
	bool          is_name = source->takes_name_tokens;
	const char   *username = is_name ? NULL : vmq_client_get_username(connect->client);
	VmqBytes      token =
                is_name ? vmq_bytes(vmq_client_get_name_token(connect->client)) : connect->password;
	int64_t       now_s = g_get_real_time() / G_USEC_PER_SEC;
	JwtResult     result;

	if (!jwt_is_token(token) || is_for_another(tokens, connect, token))
		return VMQ_NEXT;
	if (!wall_clock_is_set(now_s))
		return source_deny(connect, VMQ_REASON_SERVER_UNAVAILABLE, WALL_CLOCK_UNSET);

	g_autoptr(JsonObject) object = jwt_verify(tokens->keys, token, now_s, &result);
	const Keys *fetched = tokens->url != NULL ? key_url_get_keys(tokens->url) : NULL;

	if (result.needs_public_key && fetched != NULL)
		object = jwt_verify(fetched, token, now_s, &result);
	if (!result.is_signed) {
		VmqVerdict verdict =
			result.needs_public_key && fetched != NULL
				? lack_key(tokens->url, fetched, connect, ticket, result.why)
				: source_deny(connect, VMQ_REASON_BAD_USER_NAME_OR_PASSWORD,
		                              result.why);

		return verdict == VMQ_DENY && tokens->shares_issuer ? VMQ_NEXT : verdict;
	}
	if (object != NULL && has_unknown_audience(tokens, &result, object)) {
		source_deny(connect, VMQ_REASON_BAD_USER_NAME_OR_PASSWORD,
		            "the token has an audience (aud), but its jwt source has none");
		return tokens->shares_issuer ? VMQ_NEXT : VMQ_DENY;
	}

	const char *why = result.why;
	g_autoptr(Claims) claims =
		object != NULL ? claims_read(object, &tokens->rules, &why) : NULL;

	if (claims != NULL && username != NULL && !tokens->allows_other_name &&
	    strcmp(username, claims->username) != 0)
		why = "the user names in CONNECT and in the token differ (allow_other_username)";
	else if (claims != NULL)
		why = claims_check_client_id(object, &tokens->rules,
		                             vmq_client_get_id(connect->client));
	if (why != NULL)
		return source_deny(connect, VMQ_REASON_BAD_USER_NAME_OR_PASSWORD, why);
	if (claims->rights != NULL && claims->rights->only_restricts)
		vmq_client_set_narrowed(connect);
	vmq_client_set_verified_name(connect, claims->username);
	vmq_client_set_hash_digest(connect, result.key_digest);
	keep_claims(connect, object);
	connect->client_data = g_steal_pointer(&claims->rights);
	connect->free_client_data = rights_free;
	connect->plugin_data = g_steal_pointer(&claims);
	connect->free_plugin_data = claims_free;
	connect->valid_ms = (result.expires_s - now_s) * 1000;
	return VMQ_ALLOW;
}

static void
on_free(Source *source)
{
	Tokens *tokens = (Tokens *) source;

	keys_free(tokens->keys);
	key_url_free(tokens->url);
	g_free((char *) tokens->rules.user_claim);
	g_free((char *) tokens->rules.acl_claim);
	g_free((char *) tokens->rules.clientid_claim);
	g_free((char *) tokens->rules.issuer);
	g_free((char *) tokens->rules.audience);
	g_free(tokens);
}

/* `add` is a function of keys.h. Its errors name the file; these also name the line that names the file. */
static bool
add_keys(Keys *keys, const VmqConf *conf, const char *key, const char *if_missing,
         bool (*add)(Keys *, const char *, GError **), GError **error)
{
	g_autoptr(GError) fault = NULL;

	if (!vmq_conf_has(conf, key))
		return true;
	if (!file_check(conf, key, if_missing, error))
		return false;
	if (!add(keys, vmq_conf_get_string(conf, key), &fault))
		vmq_conf_set_error(conf, error, key, "%s", fault->message);
	return fault == NULL;
}

static Keys *
load_keys(const VmqConf *conf, GError **error)
{
	g_autoptr(Keys) keys = keys_new();

	if (!vmq_conf_has(conf, "keys") && !vmq_conf_has(conf, "secret")) {
		vmq_conf_set_error(conf, error, NULL,
		                   "jwt: \"keys\" or \"secret\" must name a file");
		return NULL;
	}
	if (key_url_is_meant(conf) && !vmq_conf_has(conf, "audience")) {
		vmq_conf_set_error(conf, error, "keys",
		                   "a provider also signs tokens for other programs: set audience "
		                   "to the broker's name there, or to \"*\" to accept them all");
		return NULL;
	}
	if (vmq_conf_has(conf, "ca") && !key_url_is_meant(conf)) {
		vmq_conf_set_error(conf, error, "ca", "is used only if \"keys\" is a URL");
		return NULL;
	}
	if ((!key_url_is_meant(conf) &&
	     !add_keys(keys, conf, "keys", "vibemq-auth(7) describes it", keys_add_file, error)) ||
	    !add_keys(keys, conf, "secret", "\"openssl rand -hex 32\" prints a secret",
	              keys_add_secret_file, error))
		return NULL;
	return g_steal_pointer(&keys);
}

Source *
tokens_new(const VmqConf *conf, GError **error)
{
	g_autoptr(Keys) keys = load_keys(conf, error);
	KeyUrl *url = keys != NULL && key_url_is_meant(conf) ? key_url_new(conf, error) : NULL;

	if (keys == NULL || (url == NULL && key_url_is_meant(conf)))
		return NULL;

	Tokens *tokens = g_new0(Tokens, 1);

	tokens->source = (Source){.connect = on_connect, .free = on_free};
	tokens->source.takes_name_tokens =
		g_str_equal(vmq_conf_get_string(conf, "from"), "username");
	tokens->keys = g_steal_pointer(&keys);
	tokens->url = url;
	tokens->has_secret = vmq_conf_has(conf, "secret");
	tokens->allows_other_name = vmq_conf_get_bool(conf, "allow_other_username");
	tokens->rules = (ClaimRules){
		.user_claim = g_strdup(vmq_conf_get_string(conf, "user_claim")),
		.acl_claim = g_strdup(vmq_conf_get_string(conf, "acl_claim")),
		.issuer = g_strdup(vmq_conf_get_string(conf, "issuer")),
		.audience = g_strdup(vmq_conf_get_string(conf, "audience")),
		.clientid_claim = g_strdup(vmq_conf_get_string(conf, "clientid_claim")),
		.allows_emqx_acl = vmq_conf_has(conf, "allow_emqx_acl")
	                                   ? vmq_conf_get_bool(conf, "allow_emqx_acl")
	                                   : vmq_conf_has(conf, "clientid_claim"),
	};
	return &tokens->source;
}

void
tokens_note_later(Source *source, const Source *later)
{
	Tokens     *tokens = (Tokens *) source;
	const char *issuer = tokens->rules.issuer;

	if (source->takes_name_tokens != later->takes_name_tokens)
		return;
	tokens->shares_issuer |=
		issuer == NULL || g_strcmp0(issuer, ((const Tokens *) later)->rules.issuer) == 0;
}

bool
tokens_still_accept(const GPtrArray *sources, const VmqClient *client)
{
	const KeptToken *kept = (const KeptToken *) vmq_client_get_kept_login(client);
	uint32_t         digest = vmq_client_get_hash_digest(client);
	g_autoptr(JsonObject) object = json_read_object(vmq_bytes(kept->claims));

	for (unsigned i = 0; i < sources->len; i++) {
		const Tokens *tokens = sources->pdata[i];

		if (((const Source *) sources->pdata[i])->kind == CHECKED_BY_TOKEN &&
		    (keys_have(tokens->keys, digest) ||
		     (tokens->url != NULL && key_url_may_have(tokens->url, digest))) &&
		    object != NULL &&
		    claims_find_mismatch(object, tokens->rules.issuer, tokens->rules.audience) ==
		            NULL)
			return true;
	}
	return false;
}

/* Encoded claims begin with "eyJ". So a token stays secret behind "Bearer ", or with a bad header. */
bool
tokens_resembles_one(VmqBytes text)
{
	const char *claims = text.size > 0 ? memmem(text.data, text.size, ".eyJ", 4) : NULL;
	g_autoptr(JsonObject) object = claims != NULL ? jwt_peek(text) : NULL;

	return object != NULL || (claims != NULL && text.size >= SIGNED_MIN_BYTES) ||
	       jwt_is_token(text);
}

char *
tokens_read_name(const GPtrArray *sources, VmqBytes username)
{
	if (!tokens_resembles_one(username))
		return NULL;

	g_autoptr(JsonObject) object = jwt_peek(username);

	for (unsigned i = 0; object != NULL && i < sources->len; i++) {
		const Source *source = sources->pdata[i];

		if (!source->takes_name_tokens)
			continue;

		const ClaimRules *rules = &((const Tokens *) source)->rules;
		const char       *name = json_get_string(object, rules->user_claim);

		if (name != NULL &&
		    claims_find_mismatch(object, rules->issuer, rules->audience) == NULL)
			return g_strdup(name);
	}
	return g_strdup("");
}

bool
tokens_warn(const VmqConf *conf)
{
	g_autoptr(Keys) keys = load_keys(conf, NULL);

	for (unsigned i = 0; keys != NULL && i < keys_get_doubts(keys)->len; i++)
		vmq_warn("auth", "%s", (const char *) keys_get_doubts(keys)->pdata[i]);
	if (key_url_is_meant(conf))
		key_url_warn(conf);
	if (vmq_conf_has(conf, "secret"))
		file_warn_if_public(vmq_conf_get_string(conf, "secret"));
	return vmq_conf_has(conf, "acl_claim");
}
