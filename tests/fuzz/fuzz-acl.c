/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fuzz-acl.c - arbitrary acl_files of mosquitto
 *
 * The input is the file. Its first lines are also tried as topics.
 */
#include "rights/mosquitto.h"

#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define MAX_TOPICS 8

static void
try_topics(const Acl *acl, const char *text)
{
	static const FilterNames clients[] = {{"c1", NULL}, {"c1", "alice"}, {"a/b", "+"}};
	g_auto(GStrv) topics = g_strsplit(text, "\n", MAX_TOPICS + 1);

	for (unsigned i = 0; topics[i] != NULL && i < MAX_TOPICS; i++) {
		for (unsigned k = 0; k < G_N_ELEMENTS(clients); k++) {
			const char *why = NULL;
			bool        allowed = acl_allows(acl, NULL, VMQ_ACCESS_SUBSCRIBE, topics[i],
			                                 &clients[k], &why);

			g_assert(allowed || why != NULL);
		}
	}
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	g_autoptr(GError) error = NULL;
	g_autofree char *text = g_strndup(size > 0 ? (const char *) data : "", size);
	g_autoptr(Acl) acl = mosquitto_parse_acl((VmqBytes){data, size}, "acl", &error);

	g_assert((acl == NULL) == (error != NULL));
	mosquitto_is_acl(text);
	if (acl != NULL)
		try_topics(acl, text);
	return 0;
}
