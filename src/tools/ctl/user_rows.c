/* SPDX-License-Identifier: Apache-2.0 */
/* user_rows.c - turns the rows of a file for EMQX into users */
#include "tools/ctl/user_rows.h"

#include "password/hash.h"
#include "password/salted.h"

#include <internal/base64.h>
#include <string.h>
#include <vibemq/text.h>

#define MAX_NAME_BYTES 4096
#define BCRYPT_LENGTH  60

#define PACKED_SALT_BYTES 4

/* The Base64 of the shortest digest with a salt: MD5 and four bytes. */
#define SALTED_BASE64_PATTERN "^[\\w+/-]{27}=$|^[\\w+/-]{30,}={0,2}$"

/* A digest in hexadecimal digits or in Base64, or a hash that names its scheme, as $2b$ and {SSHA} do. */
#define HASH_PATTERN                                                                  \
	"[[:xdigit:]]{32}|^([\\w+/]{22}==|[\\w+/]{27}=|[\\w+/]{43}=|[\\w+/]{86}==)$|" \
	"^([\\w:-]*\\$[\\w=,-]+\\$|\\{[\\w-]+\\}).{22}"

/* A hash that names a known scheme as crypt(3), Django, Werkzeug or LDAP do. Other text with "$" may be a password. */
#define SCHEME_NAME                                                                          \
	"(\\w+[_-])?([a-z]*crypt|argon2[id]*|pbkdf2|pkcs5s2|scram|s?sha|s?md[45]|apr1|emqx)" \
	"(?![a-z])[\\w:=,.-]*"
#define SCHEME_PATTERN                                                                        \
	"(?i)^(\\$(\\d?[a-z]|\\d\\d?|gy|nt|sm3|wp)\\$|\\$?" SCHEME_NAME "\\$|\\{" SCHEME_NAME \
	"\\}).{22}"

static const char *const simple_digests[] = {"md5", "sha", "sha256", "sha512", NULL};

static bool
is(const char *option, const char *word)
{
	return g_strcmp0(option, word) == 0;
}

const char *
user_rows_check_hashing(const Hashing *hashing)
{
	const char *name = hashing->algorithm, *position = hashing->salt_position;

	if (name != NULL && !g_strv_contains(simple_digests, name) && !is(name, "plain") &&
	    !is(name, "bcrypt") && !is(name, "pbkdf2"))
		return "--algorithm is plain, md5, sha, sha256, sha512, bcrypt or pbkdf2";
	if (position != NULL && !is(position, "prefix") && !is(position, "suffix") &&
	    !is(position, "disable"))
		return "--salt-position is prefix, suffix or disable";
	if (!is(name, "pbkdf2"))
		return hashing->mac_fun != NULL || hashing->iterations != 0
		               ? "--mac-fun and --iterations need --algorithm pbkdf2"
		               : NULL;
	if (hashing->mac_fun == NULL || salted_get_size(hashing->mac_fun) == 0)
		return "pbkdf2 needs --mac-fun: md5, sha, sha224, sha256, sha384 or sha512";
	if (hashing->iterations < 1 || hashing->iterations > SALTED_MAX_ITERATIONS)
		return "pbkdf2 needs --iterations, from 1 to " G_STRINGIFY(SALTED_MAX_ITERATIONS);
	return NULL;
}

/* ---- one row: these return its fault, or NULL ---- */

/* With the algorithm plain, EMQX stores salt and password side by side. */
static const char *
take_plain(ImportedUser *user, const char *stored, const char *salt, const char *position)
{
	if (!is(position, "suffix") && g_str_has_prefix(stored, salt))
		user->password = g_strdup(stored + strlen(salt));
	else if (!is(position, "prefix") && g_str_has_suffix(stored, salt))
		user->password = g_strndup(stored, strlen(stored) - strlen(salt));
	else
		return "password_hash does not contain the salt: check --salt-position";
	return *user->password == '\0' || strlen(user->password) >= HASH_MAX_PASSWORD
	               ? "a password has 1 to 511 bytes"
	               : NULL;
}

static const char *
guess_algorithm(const char *hash)
{
	for (const char *const *digest = simple_digests; *digest != NULL; digest++)
		if (strlen(hash) == 2 * salted_get_size(*digest))
			return *digest;
	return g_str_has_prefix(hash, "$2") ? "bcrypt" : "";
}

/*
 * EMQX 4 exports the Base64 of four bytes of salt and a hexadecimal digest; some users have no salt.
 * Returns the hash for the broker; NULL if the text is something else.
 */
static char *
unpack(const char *text, const char *algorithm)
{
	gsize              size;
	g_autofree guchar *bytes = g_base64_decode(text, &size);

	for (size_t n_salt = 0; n_salt <= PACKED_SALT_BYTES && n_salt < size;
	     n_salt += PACKED_SALT_BYTES) {
		g_autofree char *hex = g_strndup((const char *) bytes + n_salt, size - n_salt);
		g_autofree char *hash =
			salted_join(algorithm != NULL ? algorithm : guess_algorithm(hex), "prefix",
		                    (VmqBytes){bytes, n_salt}, hex);

		if (salted_is_valid(hash))
			return g_steal_pointer(&hash);
	}
	return NULL;
}

static bool
looks_like_digest(const char *password)
{
	g_autofree char *packed = unpack(password, NULL);

	return packed != NULL || g_regex_match_simple(HASH_PATTERN, password, G_REGEX_RAW, 0);
}

static bool
names_scheme(const char *password)
{
	return g_regex_match_simple(SCHEME_PATTERN, password, G_REGEX_RAW, 0);
}

/* Two in five digits of random bytes are capitals, and as many small letters. Words have other shares. */
static bool
is_random_base64(const char *text)
{
	size_t n_capitals = 0, n_small = 0;

	for (const char *at = text; *at != '\0'; at++) {
		n_capitals += g_ascii_isupper(*at);
		n_small += g_ascii_islower(*at);
	}
	return 6 * MIN(n_capitals, n_small) >= strlen(text) &&
	       g_regex_match_simple(SALTED_BASE64_PATTERN, text, G_REGEX_RAW, 0);
}

/* A salt is encoded together with its digest, or stands beside it. */
bool
user_rows_looks_hashed(const char *password)
{
	g_auto(GStrv) parts = g_strsplit_set(password, ":$.|;,*#", -1);

	for (char **part = parts; *part != NULL; part++)
		if (looks_like_digest(*part) || is_random_base64(*part))
			return true;
	return looks_like_digest(password) || names_scheme(password);
}

static const char *
take_hash(ImportedUser *user, const char *hash, const char *salt, const Hashing *hashing)
{
	const char *name = hashing->algorithm != NULL ? hashing->algorithm : guess_algorithm(hash);
	const char *position = hashing->salt_position;
	char        iterations[16];

	user->hash = salt == NULL ? unpack(hash, hashing->algorithm) : NULL;
	if (user->hash != NULL)
		return NULL;
	if (salt == NULL || (is(position, "disable") && !is(name, "pbkdf2")))
		salt = "";
	if (strlen(salt) > SALTED_MAX_BYTES)
		return "the salt is longer than 256 bytes";
	if (vmq_text_find_invisible(vmq_bytes(salt)) != NULL)
		return "the salt has an invisible character, such as a no-break space: remove it";
	if (is(name, "plain"))
		return take_plain(user, hash, salt, position);
	if (is(name, "bcrypt")) { /* it contains its salt; the broker checks the rest */
		user->hash = g_strdup(hash);
		return g_str_has_prefix(hash, "$2") && strlen(hash) == BCRYPT_LENGTH &&
		                       strpbrk(hash, "\t\n") == NULL
		               ? NULL
		               : "a password_hash of bcrypt begins with $2 and has 60 characters";
	}
	if (position == NULL || is(position, "disable"))
		position = "either";
	g_snprintf(iterations, sizeof(iterations), "%d", hashing->iterations);
	user->hash = is(name, "pbkdf2")
	                     ? salted_join(hashing->mac_fun, iterations, vmq_bytes(salt), hash)
	                     : salted_join(name, position, vmq_bytes(salt), hash);
	return salted_is_valid(user->hash)
	               ? NULL
	               : "the hash is not hexadecimal, or its length does not fit the "
	                 "algorithm: check the value, and --algorithm";
}

/* With password_hash = plain, an export has the password in place of the digest. */
static const char *
take_packed_plain(ImportedUser *user, const char *text)
{
	size_t              size = strlen(text);
	g_autofree uint8_t *bytes = g_malloc(size);
	g_autofree char    *copy = NULL;

	if (vmq_base64_decode(vmq_bytes(text), BASE64_STRICT, bytes, size, &size) &&
	    size > PACKED_SALT_BYTES && !looks_like_digest(text))
		copy = g_strndup((char *) bytes + PACKED_SALT_BYTES, size - PACKED_SALT_BYTES);
	if (copy == NULL || !g_utf8_validate_len(copy, size - PACKED_SALT_BYTES, NULL))
		return "this export of EMQX 4 seems to have no plain password here: check "
		       "--algorithm";
	return take_plain(user, copy, "", NULL);
}

/* A file for EMQX 5. The text is a hash only if --algorithm fits it, and is meant for no other column. */
static const char *
take_likely_plain(ImportedUser *user, const char *text, const char *salt, const Hashing *hashing,
                  bool has_hashes)
{
	bool looks_hashed = user_rows_looks_hashed(text);

	user->may_be_plain = hashing->algorithm != NULL && !has_hashes &&
	                     (looks_hashed || salt != NULL) &&
	                     take_hash(user, text, salt, hashing) == NULL;
	if (user->may_be_plain)
		return NULL;
	g_clear_pointer(&user->hash, g_free);
	return take_plain(user, text, "", NULL);
}

/* The column has plain text in files for EMQX 5, and hashes in EMQX 4. Whoever knows a hash must not get in. */
static const char *
take_password(ImportedUser *user, const UserRow *row, const Hashing *hashing,
              const UserTable *table)
{
	const char *text = row->cells[COLUMN_PASSWORD], *salt = row->cells[COLUMN_SALT];
	bool        is_export = table->is_export;

	if (is(hashing->algorithm, "plain"))
		return is_export ? take_packed_plain(user, text) : take_plain(user, text, "", NULL);
	if (row->has_user_id && !is_export && !names_scheme(text) &&
	    (salt == NULL || !user_rows_looks_hashed(text)))
		return take_likely_plain(user, text, salt, hashing, table->has_hashes);
	if (is_export || (hashing->algorithm != NULL && salt != NULL))
		return take_hash(user, text, salt, hashing);
	if (!user_rows_looks_hashed(text))
		return take_plain(user, text, "", NULL);
	return hashing->algorithm != NULL
	               ? take_hash(user, text, salt, hashing)
	               : "password looks like a hash, as EMQX 4 stores it there: name its "
	                 "--algorithm, or add --algorithm plain if it is the password itself";
}

/* Spreadsheets translate true and false, and PostgreSQL shortens them. */
static const char *
take_superuser(ImportedUser *user, const char *text)
{
	static const char *const yes[] = {"true", "1",         "yes",        "wahr", "vrai", "vero",
	                                  "waar", "verdadero", "verdadeiro", "t",    NULL};
	static const char *const no[] = {"false", "0",      "no", "falsch", "faux",
	                                 "falso", "onwaar", "f",  NULL};
	g_autofree char         *word = g_ascii_strdown(text != NULL ? text : "false", -1);

	user->is_superuser = g_strv_contains(yes, word);
	return user->is_superuser || g_strv_contains(no, word)
	               ? NULL
	               : "is_superuser must be true or false";
}

static const char *
take_row(ImportedUser *user, const UserRow *row, const Hashing *hashing, const UserTable *table)
{
	char *const *cells = row->cells;
	const char  *fault = take_superuser(user, cells[COLUMN_SUPERUSER]);

	if (user->name == NULL)
		return "user_id is missing";
	if (strlen(user->name) > MAX_NAME_BYTES || strpbrk(user->name, "\t\n") != NULL)
		return "user_id is longer than 4096 bytes, or has a tab or a line break";
	if (cells[COLUMN_NAMESPACE] != NULL)
		return "users have no namespace here: give them distinct names, and remove it";
	if ((cells[COLUMN_HASH] == NULL) == (cells[COLUMN_PASSWORD] == NULL))
		return "a user needs either password_hash or password";
	if (fault != NULL)
		return fault;
	return cells[COLUMN_HASH] != NULL
	               ? take_hash(user, cells[COLUMN_HASH], cells[COLUMN_SALT], hashing)
	               : take_password(user, row, hashing, table);
}

/* ---- all rows ---- */

static void
user_clear(void *data)
{
	ImportedUser *user = data;

	g_free(user->hash);
	g_free(user->password);
}

GArray *
user_rows_convert(UserTable *table, const Hashing *hashing)
{
	GArray *users = g_array_new(FALSE, FALSE, sizeof(ImportedUser));
	g_autoptr(GHashTable) rows = g_hash_table_new(g_str_hash, g_str_equal);

	g_array_set_clear_func(users, user_clear);
	for (guint i = 0; i < table->rows->len; i++) {
		UserRow       *row = &g_array_index(table->rows, UserRow, i);
		ImportedUser   user = {.place = row->place, .name = row->cells[COLUMN_USER]};
		const char    *fault = take_row(&user, row, hashing, table);
		const UserRow *twin = fault == NULL ? g_hash_table_lookup(rows, user.name) : NULL;

		if (fault == NULL && twin == NULL) {
			g_hash_table_insert(rows, row->cells[COLUMN_USER], row);
			g_array_append_val(users, user);
			continue;
		}
		if (twin != NULL)
			user_table_fail(table, row->place, "%s %u has the same user_id: remove one",
			                table->is_json ? "entry" : "line", twin->place);
		else
			user_table_fail(table, row->place, "%s", fault);
		user_clear(&user);
	}
	return users;
}
