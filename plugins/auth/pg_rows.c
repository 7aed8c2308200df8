/* SPDX-License-Identifier: Apache-2.0 */
#include "pg_rows.h"

#include "base64.h"
#include "hash.h"
#include "salted.h"
#include "wipe.h"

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

/* PBKDF2$DIGEST$ITERATIONS$SALT$HASH, as mosquitto-go-auth writes it. */
static char *
convert_go_auth(const char *stored, bool has_text_salt)
{
	g_auto(GStrv) parts = g_strsplit(stored, "$", 6);
	uint8_t salt[SALTED_MAX_BYTES], key[SALTED_MAX_BYTES];
	size_t  salt_size = 0, key_size;
	char    hex[2 * SALTED_MAX_BYTES + 1];

	if (g_strv_length(parts) != 5 || !g_ascii_isdigit(*parts[2]) ||
	    !base64_decode(parts[4], strlen(parts[4]), key, sizeof(key), &key_size) ||
	    (!has_text_salt &&
	     !base64_decode(parts[3], strlen(parts[3]), salt, sizeof(salt), &salt_size)))
		return NULL;
	for (size_t i = 0; i < key_size; i++)
		g_snprintf(hex + 2 * i, 3, "%02x", key[i]);
	return salted_join(parts[1], parts[2],
	                   has_text_salt ? vmq_bytes(parts[3]) : (VmqBytes){salt, salt_size}, hex);
}

static char *
convert(const char *stored, VmqBytes salt, const PgHashing *hashing)
{
	if (g_str_equal(hashing->hash, "auto"))
		return g_str_has_prefix(stored, "PBKDF2$")
		               ? convert_go_auth(stored, hashing->has_text_salt)
		               : g_strdup(stored);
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

static bool
read_list(const char *text, PgColumn column, LoginRights **rights)
{
	if (text == NULL)
		return true;

	g_autofree char *whole = g_strconcat("{\"list\":", text, "}", NULL);
	g_autoptr(JsonObject) object = json_read_object(vmq_bytes(whole));

	return object != NULL && json_object_get_size(object) == 1 && !json_repeats_a_name(whole) &&
	       login_rights_read(rights, pg_column_names[column],
	                         json_object_get_member(object, "list"));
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
