/* SPDX-License-Identifier: Apache-2.0 */
/* fuzz-users.c - any text as a file for "vibemqctl user import": each row is a user or a fault */
#include "password/salted.h"
#include "tools/ctl/user_rows.h"

#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char             plain[] = "plain", pbkdf2[] = "pbkdf2", sha[] = "sha";
	const Hashing    ways[] = {{NULL}, {.algorithm = plain}, {pbkdf2, NULL, sha, 1}};
	g_autofree char *text = g_strndup(size > 0 ? (const char *) data : "", size);
	g_autoptr(UserTable) table = user_table_read(text);

	g_assert(!salted_is_valid(text) || g_str_is_ascii(text));
	for (size_t i = 0; i < G_N_ELEMENTS(ways); i++) {
		guint n_faults = table->faults->len;
		g_autoptr(GArray) users = user_rows_convert(table, &ways[i]);

		g_assert(users->len + table->faults->len - n_faults == table->rows->len);
		for (guint k = 0; k < users->len; k++) {
			const ImportedUser *user = &g_array_index(users, ImportedUser, k);

			g_assert(*user->name != '\0' && g_utf8_validate(user->name, -1, NULL));
			g_assert(strpbrk(user->name, "\t\n") == NULL);
			g_assert((user->hash == NULL) != (user->password == NULL));
			g_assert(user->hash == NULL || strpbrk(user->hash, "\t\n") == NULL);
		}
	}

	g_autoptr(VmqText) list =
		vmq_text_new((VmqBytes){data, size}, "names", VMQ_TEXT_PLAIN, NULL);
	g_autoptr(UserTable) names = list != NULL ? user_table_read_names(list) : NULL;

	for (guint i = 0; names != NULL && i < names->rows->len; i++) {
		const char *name = g_array_index(names->rows, UserRow, i).cells[COLUMN_USER];

		g_assert(g_utf8_validate(name, -1, NULL) && strpbrk(name, ",\"\t\n") == NULL);
	}
	return 0;
}
