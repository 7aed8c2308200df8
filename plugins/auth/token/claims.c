/* SPDX-License-Identifier: Apache-2.0 */
#include "token/claims.h"

#include "rights/login_rights.h"

#include <string.h>

/* Appends the compiled filters of a list of strings; false if it is something else. */
static bool
read_filters(JsonNode *node, GPtrArray *filters)
{
	if (!JSON_NODE_HOLDS_ARRAY(node))
		return false;

	JsonArray *list = json_node_get_array(node);

	for (unsigned i = 0; i < json_array_get_length(list); i++) {
		JsonNode *item = json_array_get_element(list, i);
		char     *filter = json_node_get_value_type(item) == G_TYPE_STRING
		                           ? filter_compile(json_node_get_string(item), NULL)
		                           : NULL;

		if (filter == NULL)
			return false;
		g_ptr_array_add(filters, filter);
	}
	return true;
}

/* {"publish": [...], "subscribe": [...], "deny": [...]}; NULL if it is something else. No claim is no rights. */
static Rights *
read_rights(JsonNode *node)
{
	if (node == NULL)
		return rights_new();
	if (!JSON_NODE_HOLDS_OBJECT(node))
		return NULL;

	g_autoptr(Rights) rights = rights_new();
	JsonObjectIter iter;
	const char    *key;
	JsonNode      *value;

	json_object_iter_init(&iter, json_node_get_object(node));
	while (json_object_iter_next(&iter, &key, &value)) {
		GPtrArray *filters = strcmp(key, "publish") == 0     ? rights->publish
		                     : strcmp(key, "subscribe") == 0 ? rights->subscribe
		                     : strcmp(key, "deny") == 0      ? rights->deny
		                                                     : NULL;

		if (filters == NULL || !read_filters(value, filters))
			return NULL;
	}
	return g_steal_pointer(&rights);
}

/* The claim is a string or a list of strings (RFC 7519, 4.1.3). */
static bool
is_for_audience(JsonObject *object, const char *audience)
{
	JsonNode *node = json_object_get_member(object, "aud");

	if (node == NULL || !JSON_NODE_HOLDS_ARRAY(node))
		return g_strcmp0(json_get_string(object, "aud"), audience) == 0;

	JsonArray *list = json_node_get_array(node);

	for (unsigned i = 0; i < json_array_get_length(list); i++) {
		JsonNode *item = json_array_get_element(list, i);

		if (json_node_get_value_type(item) == G_TYPE_STRING &&
		    strcmp(json_node_get_string(item), audience) == 0)
			return true;
	}
	return false;
}

const char *
claims_find_mismatch(JsonObject *object, const char *issuer, const char *audience)
{
	if (issuer != NULL && g_strcmp0(json_get_string(object, "iss"), issuer) != 0)
		return "the token has another issuer (iss)";
	if (audience == NULL || g_str_equal(audience, "*") || is_for_audience(object, audience))
		return NULL;
	return json_object_has_member(object, "aud")
	               ? "the token is for another audience (aud)"
	               : "the token has no audience (aud): let its issuer add one, or accept the "
	                 "tokens for all programs with audience: \"*\"";
}

const char *
claims_check_client_id(JsonObject *object, const ClaimRules *rules, const char *client_id)
{
	if (rules->clientid_claim == NULL)
		return NULL;

	const char *own = json_get_string(object, rules->clientid_claim);

	if (own == NULL || *own == '\0')
		return "the token has no client identifier (clientid_claim)";
	return strcmp(own, client_id) != 0
	               ? "the client identifiers in CONNECT and in the token differ"
	               : NULL;
}

/* Sets *why if it returns NULL. */
static Rights *
read_acl_claim(JsonNode *node, const ClaimRules *rules, const char **why)
{
	Rights *rights = read_rights(node);

	if (rights == NULL && rules->allows_emqx_acl)
		rights = login_rights_read_for_token(node);
	if (rights != NULL)
		return rights;
	if (!JSON_NODE_HOLDS_ARRAY(node))
		*why = "the rights in the token are not valid (acl_claim)";
	else if (rules->allows_emqx_acl)
		*why = "the rights in the token are not valid (acl_claim), or have qos, retain, "
		       "eq, or a misplaced deny: vibemq-auth(7)";
	else
		*why = "the rights in the token are not valid (acl_claim): a list needs "
		       "allow_emqx_acl";
	return NULL;
}

Claims *
claims_read(JsonObject *object, const ClaimRules *rules, const char **why)
{
	const char *username = json_get_string(object, rules->user_claim);
	JsonNode   *acl =
		json_object_get_member(object, rules->acl_claim != NULL ? rules->acl_claim : "acl");
	g_autoptr(Claims) claims = g_new0(Claims, 1);

	*why = claims_find_mismatch(object, rules->issuer, rules->audience);
	if (*why != NULL)
		return NULL;
	if (username == NULL || *username == '\0')
		*why = "the token has no user name (user_claim)";
	else if (acl != NULL || rules->acl_claim != NULL)
		claims->rights = read_acl_claim(acl, rules, why);
	if (*why != NULL)
		return NULL;
	/* The operator has not said that tokens may grant anything. */
	if (claims->rights != NULL && rules->acl_claim == NULL) {
		claims->rights->only_restricts = true;
		claims->rights->is_closed[VMQ_ACCESS_PUBLISH] = true;
		claims->rights->is_closed[VMQ_ACCESS_SUBSCRIBE] = true;
	}
	claims->username = g_strdup(username);
	return g_steal_pointer(&claims);
}

void
claims_free(void *data)
{
	Claims *claims = data;

	if (claims == NULL)
		return;
	rights_free(claims->rights);
	g_free(claims->username);
	g_free(claims);
}
