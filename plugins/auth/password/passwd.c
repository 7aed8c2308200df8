/* SPDX-License-Identifier: Apache-2.0 */
#include "password/passwd.h"

#include "password/argon2_hash.h"
#include "password/hash.h"

#include <internal/text.h>

#include <string.h>

/* A line of the file, split at the colon. */
typedef struct {
	unsigned    line;
	const char *hash; /* in `user`, after the name */
	char        user[];
} Entry;

struct Passwd {
	GHashTable *by_name; /* user name to Entry */
	GPtrArray  *entries; /* owns them, also those that a later line has replaced */
	GError     *doubt;
	GHashTable *rehashes; /* user name to its PASSWD_REHASH_LINE */

	unsigned      n_scram;     /* users with a SCRAM verifier, counted up to 2 */
	ScramVerifier first_scram; /* mocks have its iteration count and salt size */
	bool          has_secret;  /* the file has PASSWD_SECRET_LINE */
	uint8_t       secret[SCRAM_KEY_BYTES];
};

char *
passwd_find_name_fault(const char *user)
{
	const char *end = user + strlen(user), *odd;

	if (user == end)
		return g_strdup("there is no user name before the colon");
	for (const char *at = user; at < end; at++) {
		if (g_ascii_iscntrl(*at))
			return g_strdup("the user name contains a control character");
	}
	if (!g_utf8_validate(user, -1, NULL))
		return g_strdup("the user name is not UTF-8");

	VmqBytes first = {(const uint8_t *) user, (size_t) (g_utf8_next_char(user) - user)};

	odd = user[0] == ' ' || end[-1] == ' ' ? "a space" : vmq_text_find_invisible(first);
	if (odd == NULL)
		odd = vmq_text_find_invisible(vmq_bytes(g_utf8_prev_char(end)));
	return odd != NULL ? g_strconcat("the user name begins or ends with ", odd, NULL) : NULL;
}

/* Recommends vibemq-passwd -U only for what it converts. */
static char *
find_hash_fault(const char *hash)
{
	const char      *odd = vmq_text_find_invisible(vmq_bytes(hash));
	g_autofree char *word = g_strndup(hash, strcspn(hash, " \t"));

	if (hash_is_known(hash))
		return NULL;
	if (odd != NULL)
		return g_strconcat("there is ", odd, " after the colon", NULL);
	if (strchr(hash, ':') != NULL)
		return g_strdup("there is a second colon; a line is user:hash");
	if (hash_is_known(word))
		return g_strdup("there is more text after the hash; a comment needs its own line");
	if (g_str_has_prefix(hash, ARGON2_HASH_PREFIX))
		return g_strdup(argon2_hash_find_fault(hash));
	return g_strconcat(
		"the text after the colon is not a hash of a known kind; ",
		hash_may_be_foreign(hash)
			? "if it is one of another program, see \"Converting hashes\" in "
			  "vibemq-auth(7); else set the password again with vibemq-passwd"
			: "if it is a password, convert the file with vibemq-passwd -U",
		NULL);
}

/* Splits a line at its colon. Returns what is wrong with it, to be freed; or NULL. */
static char *
split(Entry *entry)
{
	char *colon = strchr(entry->user, ':'), *fault;

	if (colon == NULL) {
		const char *odd = vmq_text_find_invisible(vmq_bytes(entry->user));

		return g_strconcat("there is no colon between user name and hash",
		                   odd != NULL ? ", but " : NULL, odd, NULL);
	}
	*colon = '\0';
	entry->hash = g_strchug(colon + 1);
	fault = passwd_find_name_fault(g_strchomp(entry->user));
	return fault != NULL ? fault : find_hash_fault(entry->hash);
}

static bool
add_line(Passwd *passwd, const VmqText *text, const VmqTextLine *line, GError **error)
{
	Entry *entry = g_malloc0(sizeof *entry + line->size + 1);

	g_ptr_array_add(passwd->entries, entry);
	entry->line = line->number;
	memcpy(entry->user, line->text, line->size);

	g_autofree char *fault = split(entry);

	if (fault != NULL)
		return vmq_text_fail(text, line->number, error, "%s", fault);

	const Entry *earlier = g_hash_table_lookup(passwd->by_name, entry->user);
	const char  *artifact = vmq_text_find_artifact(entry->user);

	if (artifact != NULL && passwd->doubt == NULL)
		vmq_text_fail(text, line->number, &passwd->doubt, VMQ_TEXT_ARTIFACT,
		              "the user name", artifact);
	if (earlier != NULL && passwd->doubt == NULL)
		vmq_text_fail(
			text, line->number, &passwd->doubt,
			"user \"%s\" is in line %u already; only the last line of a user counts, "
			"so remove the others",
			entry->user, earlier->line);
	g_hash_table_insert(passwd->by_name, entry->user, entry);
	return true;
}

void
passwd_read_secret(const char *line, size_t length, uint8_t secret[SCRAM_KEY_BYTES])
{
	g_autoptr(GChecksum) sum = g_checksum_new(G_CHECKSUM_SHA256);
	gsize size = SCRAM_KEY_BYTES;

	g_checksum_update(sum, (const guchar *) line, (gssize) length);
	g_checksum_get_digest(sum, secret, &size);
}

uint32_t
passwd_read_first_digest(const char *line, const char *hash)
{
	if (line == NULL)
		return hash_digest(hash);

	g_auto(GStrv) fields = g_strsplit(line + strlen(PASSWD_REHASH_LINE), ":", -1);
	guint64 first, present;

	if (g_strv_length(fields) == 3 &&
	    g_ascii_string_to_unsigned(fields[1], 16, 1, UINT32_MAX, &first, NULL) &&
	    g_ascii_string_to_unsigned(fields[2], 16, 1, UINT32_MAX, &present, NULL) &&
	    present == hash_digest(hash))
		return (uint32_t) first;
	return hash_digest(hash);
}

uint32_t
passwd_find_digest(const Passwd *passwd, const char *user)
{
	const char *hash = passwd_find(passwd, user);

	return hash != NULL
	               ? passwd_read_first_digest(g_hash_table_lookup(passwd->rehashes, user), hash)
	               : 0;
}

static void
add_rehash(Passwd *passwd, const VmqTextLine *line)
{
	char       *text = g_strndup(line->text, line->size);
	const char *user = text + strlen(PASSWD_REHASH_LINE);

	g_hash_table_insert(passwd->rehashes, g_strndup(user, strcspn(user, ":")), text);
}

/* Finds the first two SCRAM verifiers, and prepares the mocks from them. */
static void
prepare_mocks(Passwd *passwd)
{
	g_autoptr(GChecksum) sum = g_checksum_new(G_CHECKSUM_SHA256);
	gsize size = sizeof passwd->secret;

	for (guint i = 0; i < passwd->entries->len && passwd->n_scram < 2; i++) {
		const Entry  *entry = passwd->entries->pdata[i];
		const char   *hash = entry->hash;
		ScramVerifier verifier;

		if (passwd_find(passwd, entry->user) != hash ||
		    !scram_verifier_parse(hash, &verifier))
			continue;
		if (passwd->n_scram++ == 0)
			passwd->first_scram = verifier;
		g_checksum_update(sum, (const guchar *) hash, (gssize) strlen(hash));
	}
	if (!passwd->has_secret)
		g_checksum_get_digest(sum, passwd->secret, &size);
}

Passwd *
passwd_read(VmqText *text, GError **error)
{
	g_autoptr(Passwd) passwd = g_new0(Passwd, 1);

	passwd->by_name = g_hash_table_new(g_str_hash, g_str_equal);
	passwd->rehashes = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
	passwd->entries = g_ptr_array_new_with_free_func(g_free);
	for (VmqTextLine line; vmq_text_next(text, &line);) {
		if (!passwd->has_secret && g_str_has_prefix(line.text, PASSWD_SECRET_LINE)) {
			passwd_read_secret(line.text, line.size, passwd->secret);
			passwd->has_secret = true;
		}
		if (line.size > strlen(PASSWD_REHASH_LINE) &&
		    g_str_has_prefix(line.text, PASSWD_REHASH_LINE))
			add_rehash(passwd, &line);
		if (line.text[0] != '#' && !add_line(passwd, text, &line, error))
			return NULL;
	}
	prepare_mocks(passwd);
	return g_steal_pointer(&passwd);
}

Passwd *
passwd_parse(VmqBytes content, const char *path, GError **error)
{
	g_autoptr(VmqText) text = vmq_text_new(content, path, VMQ_TEXT_PLAIN, error);

	return text != NULL ? passwd_read(text, error) : NULL;
}

void
passwd_free(Passwd *passwd)
{
	if (passwd == NULL)
		return;
	g_hash_table_unref(passwd->by_name);
	g_hash_table_unref(passwd->rehashes);
	g_ptr_array_unref(passwd->entries);
	g_clear_error(&passwd->doubt);
	explicit_bzero(passwd->secret, sizeof passwd->secret);
	g_free(passwd);
}

unsigned
passwd_count(const Passwd *passwd)
{
	return g_hash_table_size(passwd->by_name);
}

uint64_t
passwd_digest_users(const Passwd *passwd)
{
	g_autoptr(GChecksum) checksum = g_checksum_new(G_CHECKSUM_SHA256);
	GHashTableIter iter;
	uint64_t       sum = 0, words[4];

	g_hash_table_iter_init(&iter, passwd->by_name);
	for (gpointer value; g_hash_table_iter_next(&iter, NULL, &value);) {
		const Entry *entry = value;
		gsize        size = sizeof(words);

		g_checksum_reset(checksum);
		g_checksum_update(checksum, (const guchar *) entry->user,
		                  (gssize) strlen(entry->user) + 1);
		g_checksum_update(checksum, (const guchar *) entry->hash, -1);
		g_checksum_get_digest(checksum, (guint8 *) words, &size);
		sum += GUINT64_FROM_BE(words[0]);
	}
	return sum;
}

const char *
passwd_get_doubt(const Passwd *passwd)
{
	return passwd->doubt != NULL ? passwd->doubt->message : NULL;
}

const char *
passwd_find(const Passwd *passwd, const char *user)
{
	const Entry *entry = g_hash_table_lookup(passwd->by_name, user);

	return entry != NULL ? entry->hash : NULL;
}

void
passwd_add_decoys(const Passwd *passwd, Decoys *decoys)
{
	for (guint i = 0; i < passwd->entries->len; i++)
		decoys_add(decoys, ((const Entry *) passwd->entries->pdata[i])->hash);
}

bool
passwd_has_scram(const Passwd *passwd)
{
	return passwd->n_scram > 0;
}

bool
passwd_find_scram(const Passwd *passwd, const char *user, ScramVerifier *verifier)
{
	const char   *hash = passwd_find(passwd, user);
	ScramVerifier mock;

	/* Computed for every name, so that the time does not tell which names exist. */
	scram_verifier_mock(&mock, &passwd->first_scram, passwd->secret, user);
	if (hash != NULL && scram_verifier_parse(hash, verifier))
		return true;
	*verifier = mock;
	return false;
}
