/* SPDX-License-Identifier: Apache-2.0 */
#include "postgresql/pg_rows.h"

#include "common/wipe.h"
#include "password/hash.h"
#include "password/salted.h"

#include <internal/base64.h>

const char *const pg_column_names[PG_N_COLUMNS] = {
	"password_hash", "salt", "is_superuser", "username",    "permission",   "action",
	"topic",         "qos",  "retain",       "publish_acl", "subscribe_acl"};

static const char *
get_cell(const PgRows *rows, unsigned row, PgColumn column)
{
	return rows->cells->pdata[row * PG_N_COLUMNS + column];
}

static bool
has_lists(const PgRows *rows)
{
	return rows->n_named[PG_PUBLISH_ACL] + rows->n_named[PG_SUBSCRIBE_ACL] > 0;
}

const char *
pg_rows_check_columns(const PgRows *rows, bool is_login)
{
	const unsigned *n = rows->n_named;
	unsigned        n_of_rules = n[PG_PERMISSION] + n[PG_ACTION] + n[PG_TOPIC];

	for (PgColumn column = 0; column < PG_N_COLUMNS; column++)
		if (n[column] > 1 && (column < PG_PERMISSION) == is_login)
			return "the result has two columns with one name: select only one of them";
	if (is_login)
		return n[PG_PASSWORD_HASH] == 0 ? "login_query returns no column password_hash: "
		                                  "name it with AS password_hash"
		                                : NULL;
	if (n_of_rules != (has_lists(rows) ? 0 : 3))
		return "rights_query must return either the columns permission, action and topic, "
		       "or publish_acl and subscribe_acl: name them with AS";
	return NULL;
}

/* ---- logins ---- */

/* `key_size` is 0 if the format does not state it. */
static char *
join_pbkdf2(const char *digest, const char *iterations, const char *salt, bool is_text_salt,
            const char *key, uint64_t key_size)
{
	uint8_t salt_bytes[SALTED_MAX_BYTES], key_bytes[SALTED_MAX_BYTES];
	size_t  salt_size = 0, size;
	char    hex[2 * SALTED_MAX_BYTES + 1];

	if (!g_ascii_isdigit(*iterations) ||
	    !vmq_base64_decode(vmq_bytes(key), BASE64_STRICT, key_bytes, sizeof(key_bytes),
	                       &size) ||
	    (key_size != 0 && size != key_size) ||
	    (!is_text_salt && !vmq_base64_decode(vmq_bytes(salt), BASE64_STRICT, salt_bytes,
	                                         sizeof(salt_bytes), &salt_size)))
		return NULL;
	for (size_t i = 0; i < size; i++)
		g_snprintf(hex + 2 * i, 3, "%02x", key_bytes[i]);
	return salted_join(digest, iterations,
	                   is_text_salt ? vmq_bytes(salt) : (VmqBytes){salt_bytes, salt_size}, hex);
}

static char *
pad_base64(const char *text)
{
	return g_strdup_printf("%s%.*s", text, (int) ((4 - strlen(text) % 4) % 4), "===");
}

/* The PHC string format, whose Base64 has no padding. */
static char *
convert_phc(const char *digest, const char *parameters, const char *salt, const char *key)
{
	g_auto(GStrv) numbers = g_strsplit(parameters, ",l=", 2);
	g_autofree char *padded_salt = pad_base64(salt);
	g_autofree char *padded_key = pad_base64(key);
	guint64          size = 0;

	if (!g_str_has_prefix(parameters, "i=") ||
	    (numbers[1] != NULL &&
	     !g_ascii_string_to_unsigned(numbers[1], 10, 1, SALTED_MAX_BYTES, &size, NULL)))
		return NULL;
	return join_pbkdf2(digest, numbers[0] + strlen("i="), padded_salt, false, padded_key, size);
}

/*
 * Converts these formats, and copies any other:
 *
 *	PBKDF2$DIGEST$ITERATIONS$SALT$KEY               mosquitto-go-auth
 *	$pbkdf2-DIGEST$i=ITERATIONS,l=SIZE$SALT$KEY     ChirpStack 4
 *	pbkdf2_DIGEST$ITERATIONS$SALT$KEY               Django
 */
static char *
convert_auto(const char *stored, bool has_text_salt)
{
	g_auto(GStrv) parts = g_strsplit(stored, "$", 6);
	unsigned n = g_strv_length(parts);

	if (n == 5 && g_str_equal(parts[0], "PBKDF2"))
		return join_pbkdf2(parts[1], parts[2], parts[3], has_text_salt, parts[4], 0);
	if (n == 5 && g_str_has_prefix(stored, "$pbkdf2-"))
		return convert_phc(parts[1] + strlen("pbkdf2-"), parts[2], parts[3], parts[4]);
	if (n != 4 || !g_str_has_prefix(stored, "pbkdf2_"))
		return g_strdup(stored);

	const char *digest =
		g_str_equal(parts[0], "pbkdf2_sha1") ? "sha" : parts[0] + strlen("pbkdf2_");

	return join_pbkdf2(digest, parts[1], parts[2], true, parts[3], salted_get_size(digest));
}

static char *
convert(const char *stored, VmqBytes salt, const PgHashing *hashing)
{
	if (g_str_equal(hashing->hash, "auto"))
		return convert_auto(stored, hashing->has_text_salt);
	if (g_str_has_prefix(hashing->hash, PG_PBKDF2)) {
		g_autofree char *mix = g_strdup_printf("%u", hashing->iterations);

		return salted_join(hashing->hash + strlen(PG_PBKDF2), mix, salt, stored);
	}
	if (!g_str_equal(hashing->hash, "plain"))
		return salted_join(hashing->hash, hashing->salt_position, salt, stored);

	/* Comparing digests takes the same time for each wrong password. */
	g_autofree char *digest = g_compute_checksum_for_string(G_CHECKSUM_SHA256, stored, -1);

	return salted_join("sha256", hashing->salt_position, salt, digest);
}

char *
pg_rows_read_hash(const PgRows *rows, const PgHashing *hashing)
{
	const char *stored = get_cell(rows, 0, PG_PASSWORD_HASH),
		   *salt = get_cell(rows, 0, PG_SALT);

	if (stored == NULL || *stored == '\0')
		return NULL;

	char *hash = convert(stored, vmq_bytes(salt != NULL ? salt : ""), hashing);

	if (hash != NULL && !hash_is_known(hash))
		g_clear_pointer(&hash, wipe_free);
	return hash;
}

bool
pg_rows_is_superuser(const PgRows *rows)
{
	const char *text = get_cell(rows, 0, PG_IS_SUPERUSER);

	return text != NULL && g_strv_contains((const char *const[]){"t", "true", "1", NULL}, text);
}

bool
pg_rows_is_of_user(const PgRows *rows, const char *username)
{
	return rows->n_named[PG_OWNER] == 0 ||
	       g_strcmp0(get_cell(rows, 0, PG_OWNER), username) == 0;
}

/* ---- rights ---- */

/* A NULL is left out. For qos and retain that means any value, and otherwise the rule is invalid. */
static JsonObject *
make_rule(const PgRows *rows, unsigned row)
{
	JsonObject *rule = json_object_new();

	for (PgColumn column = PG_PERMISSION; column <= PG_RETAIN; column++) {
		g_autofree char *text = g_strdup(get_cell(rows, row, column));
		const char      *value = text;

		if (text == NULL)
			continue;
		if (column == PG_QOS) /* it may be an array, such as {0,1} */
			g_strdelimit(text, "{}", ',');
		if (column == PG_RETAIN && (g_str_equal(text, "t") || g_str_equal(text, "f")))
			value = *text == 't' ? "true" : "false";
		json_object_set_string_member(rule, pg_column_names[column], value);
	}
	return rule;
}

/* NULL: the text is not one JSON value. */
static JsonNode *
parse_list(const char *text)
{
	g_autofree char *whole = g_strconcat("{\"list\":", text, "}", NULL);
	g_autoptr(JsonObject) object = json_read_object(vmq_bytes(whole));

	return object != NULL && json_object_get_size(object) == 1 && !json_repeats_a_name(whole)
	               ? json_object_dup_member(object, "list")
	               : NULL;
}

static bool
read_list(const char *text, PgColumn column, LoginRights **rights)
{
	if (text == NULL)
		return true;

	g_autoptr(JsonNode) list = parse_list(text);

	return list != NULL && login_rights_read(rights, pg_column_names[column], list);
}

bool
pg_rows_read_rights(const PgRows *rows, LoginRights **rights)
{
	g_autoptr(JsonArray) rules = json_array_new();

	*rights = NULL;
	for (unsigned row = 0; row < pg_rows_count(rows); row++) {
		for (PgColumn column = PG_PUBLISH_ACL; column <= PG_SUBSCRIBE_ACL; column++)
			if (!read_list(get_cell(rows, row, column), column, rights))
				return false;
		if (!has_lists(rows))
			json_array_add_object_element(rules, make_rule(rows, row));
	}

	g_autoptr(JsonNode) acl = json_node_init_array(json_node_alloc(), rules);

	return login_rights_read(rights, "acl", acl);
}

/* Returns NULL if the rule is valid. */
static char *
explain_rule(unsigned row, JsonNode *rule, bool is_vernemq)
{
	const char *fault = login_rights_find_fault(rule, is_vernemq);

	if (fault == NULL)
		return NULL;

	g_autofree char *json = json_to_string(rule, FALSE);
	g_autofree char *text = g_strdup_printf("row %u has %.300s; %s", row + 1, json, fault);

	return g_utf8_make_valid(text, -1);
}

static char *
explain_list(const PgRows *rows, unsigned row, PgColumn column)
{
	const char *text = get_cell(rows, row, column);
	g_autoptr(JsonNode) list = parse_list(text != NULL ? text : "null");
	char *fault = NULL;

	if (list != NULL && JSON_NODE_HOLDS_NULL(list))
		return NULL;
	if (list == NULL || !JSON_NODE_HOLDS_ARRAY(list))
		return g_strdup_printf("%s of row %u is no valid JSON array",
		                       pg_column_names[column], row + 1);

	JsonArray *rules = json_node_get_array(list);

	for (unsigned i = 0; fault == NULL && i < json_array_get_length(rules); i++)
		fault = explain_rule(row, json_array_get_element(rules, i), true);
	return fault;
}

char *
pg_rows_explain_invalid(const PgRows *rows)
{
	char *fault = NULL;

	for (unsigned row = 0; fault == NULL && row < pg_rows_count(rows); row++) {
		g_autoptr(JsonObject) rule = make_rule(rows, row);
		g_autoptr(JsonNode) node = json_node_init_object(json_node_alloc(), rule);

		if (!has_lists(rows))
			fault = explain_rule(row, node, false);
		for (PgColumn column = PG_PUBLISH_ACL; fault == NULL && column <= PG_SUBSCRIBE_ACL;
		     column++)
			fault = explain_list(rows, row, column);
	}
	return fault;
}
