/* SPDX-License-Identifier: Apache-2.0 */
/* forwarded.c - the address of a client whose HTTP request has come through proxies */
#include "net/transport/forwarded.h"

#include <internal/loopback.h>

#include <arpa/inet.h>
#include <string.h>

/* "192.0.2.1" and "2001:db8::1"; some proxies add brackets, or a port. */
static bool
parse_hop(const char *hop, Address *address)
{
	const char      *colon = strchr(hop, ':');
	bool             is_bare_ipv6 = *hop != '[' && colon != strrchr(hop, ':');
	bool             has_port = !is_bare_ipv6 && colon != NULL && !g_str_has_suffix(hop, "]");
	g_autofree char *text = is_bare_ipv6 ? g_strdup_printf("[%s]:0", hop)
	                                     : g_strconcat(hop, has_port ? "" : ":0", NULL);

	/* The resolver would also take a single number for an IPv4 address, even in brackets. */
	const char      *start = *text == '[' ? text + 1 : text;
	g_autofree char *host = g_strndup(start, strcspn(start, *text == '[' ? "]%" : ":"));
	struct in6_addr  unused;

	return inet_pton(strchr(host, ':') != NULL ? AF_INET6 : AF_INET, host, &unused) == 1 &&
	       address_parse(text, address, NULL);
}

bool
forwarded_find_client(const VmqHttpRequest *request, const Networks *trusted,
                      char address[ADDRESS_TEXT_BYTES])
{
	g_autoptr(GString) all = g_string_new(NULL);

	for (VmqBytes value = {0}; vmq_http_next_field(request, "X-Forwarded-For", &value);)
		g_string_append_printf(all, ",%.*s", (int) value.size, (const char *) value.data);

	g_auto(GStrv) hops = g_strsplit(all->str, ",", -1);

	for (guint i = g_strv_length(hops); i-- > 0;) {
		const char *hop = g_strstrip(hops[i]);
		Address     parsed;

		if (*hop == '\0')
			continue;
		/* Proxies write these words for a client that has no IP address. */
		if (!networks_contain(trusted, address) || g_str_equal(hop, "unknown") ||
		    g_str_equal(hop, "unix:"))
			break;
		if (!parse_hop(hop, &parsed))
			return false;
		address_format(&parsed, address);
	}
	return true;
}

bool
vmq_http_is_forwarded(const VmqHttpRequest *request)
{
	static const char *const fields[] = {
		"Forwarded",         "Via",       "X-Forwarded-For",  "X-Forwarded-Host",
		"X-Forwarded-Proto", "X-Real-IP", "X-Forwarded-Port", "X-Forwarded-Server",
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(fields); i++)
		if (vmq_http_next_field(request, fields[i], &(VmqBytes){0}))
			return true;
	/* By default nginx adds no field, but asks in this way. Clients of HTTP/1.0 need not say "close". */
	return request->is_version_1_0 && vmq_http_next_field(request, "Host", &(VmqBytes){0}) &&
	       vmq_http_has_token(request, "Connection", "close");
}
