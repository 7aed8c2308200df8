/* SPDX-License-Identifier: Apache-2.0 */
/* acl_digest.c - describes an ACL for the comparison between nodes */
#include "rights/acl_digest.h"

#include <internal/digest.h>

/* Takes over `digest`. */
static void
append_digest(GString *text, char *digest)
{
	g_string_append(text, digest);
	g_string_append_c(text, '\n');
	g_free(digest);
}

/* `known` has the digest of each Rights of the ACL. */
static char *
digest_roles(GHashTable *known, const GPtrArray *roles)
{
	g_autoptr(GPtrArray) texts = g_ptr_array_new();

	for (unsigned i = 0; i < roles->len; i++)
		g_ptr_array_add(texts, g_hash_table_lookup(known, roles->pdata[i]));
	return vmq_digest_set(texts);
}

char *
acl_digest(const Acl *acl)
{
	g_autoptr(GHashTable) known = g_hash_table_new_full(NULL, NULL, NULL, g_free);
	g_autoptr(GPtrArray) lines = g_ptr_array_new_with_free_func(g_free);
	GString       *text = g_string_new(acl->is_tolerant ? "tolerant" : "strict");
	GHashTableIter iter;
	gpointer       name, value;

	for (unsigned i = 0; i < acl->all->len; i++) {
		const Rights *rights = acl->all->pdata[i];
		GString      *lists = g_string_new(NULL);

		append_digest(lists, vmq_digest_set(rights->publish));
		append_digest(lists, vmq_digest_set(rights->subscribe));
		append_digest(lists, vmq_digest_set(rights->deny));
		g_hash_table_insert(known, acl->all->pdata[i], g_string_free(lists, FALSE));
	}
	for (g_hash_table_iter_init(&iter, acl->roles);
	     g_hash_table_iter_next(&iter, &name, &value);)
		g_ptr_array_add(
			lines, g_strconcat("role ", g_hash_table_lookup(known, value), name, NULL));
	for (g_hash_table_iter_init(&iter, acl->users);
	     g_hash_table_iter_next(&iter, &name, &value);) {
		g_autofree char *roles = digest_roles(known, value);

		g_ptr_array_add(lines, g_strconcat("user ", roles, name, NULL));
	}
	for (unsigned i = 0; i < acl->prefixes->len; i++) {
		const AclPrefix *prefix = &g_array_index(acl->prefixes, AclPrefix, i);
		g_autofree char *roles = digest_roles(known, prefix->roles);

		g_ptr_array_add(lines, g_strconcat("prefix ", roles, prefix->text, NULL));
	}
	append_digest(text, vmq_digest_set(lines));
	append_digest(text, digest_roles(known, acl->anonymous));
	append_digest(text, digest_roles(known, acl->authenticated));
	if (acl->patterns != NULL)
		g_string_append(text, g_hash_table_lookup(known, acl->patterns));
	return g_string_free(text, FALSE);
}
