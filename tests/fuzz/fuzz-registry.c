/* SPDX-License-Identifier: Apache-2.0 */
/* fuzz-registry.c - reads the fields of arbitrary values of the registry, and networks of bans */
#include "net/transport/subnet.h"

#include <vibemq/registry.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* A ban is found by its text, so that must lead to the same network. */
static void
check_network(const char *text)
{
	char   name[SUBNET_TEXT_BYTES];
	Subnet subnet, again;

	if (subnet_of_client(text, &subnet))
		g_assert(subnet_contains(&subnet, text));
	if (!subnet_parse(text, &subnet, NULL))
		return;
	subnet_format(&subnet, name);
	g_assert(subnet_parse(name, &again, NULL));
	subnet = subnet_widen(&subnet, subnet.n_bits);
	g_assert(memcmp(&subnet, &again, sizeof(again)) == 0);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	g_autofree char *text = g_strndup(size > 0 ? (const char *) data : "", size);
	g_autofree char *field = vmq_registry_get_field(text, "roles");
	g_autofree char *line = g_strconcat("\nroles=", field, NULL);
	g_autofree char *lines = g_strconcat("\n", text, NULL);

	g_assert((field != NULL) == (strstr(lines, line) != NULL));
	g_assert(field == NULL || strchr(field, '\n') == NULL);
	check_network(text);
	return 0;
}
