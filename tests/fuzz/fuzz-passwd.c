/* SPDX-License-Identifier: Apache-2.0 */
/* fuzz-passwd.c - parses arbitrary password files */
#include "password/hash.h"
#include "password/passwd.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	g_autoptr(GError) error = NULL;
	g_autoptr(Passwd) passwd = passwd_parse((VmqBytes){data, size}, "passwd", &error);

	g_assert((passwd == NULL) == (error != NULL));
	if (passwd != NULL) {
		Decoys decoys = {0};

		passwd_add_decoys(passwd, &decoys);
		g_assert((decoys.n > 0) == (passwd_count(passwd) > 0));
		for (unsigned i = 0; i < decoys.n; i++)
			g_assert(hash_get_cost(decoys.hashes[i]).n_rounds > 0);
		decoys_clear(&decoys);
	}
	return 0;
}
