/* SPDX-License-Identifier: Apache-2.0 */
/* health_check.c - tells a load balancer's health check from a client that uses the wrong protocol */
#include "net/transport/health_check.h"

#include <string.h>

#include <vibemq/http.h>

/* `text` is a literal, which may contain zero bytes. */
#define HAS_AT(bytes, at, text)                     \
	((bytes).size >= (at) + sizeof(text) - 1 && \
	 memcmp((bytes).data + (at), text, sizeof(text) - 1) == 0)

/* Less strict than vmq_http_parse(), as checks also send "OPTIONS *", or use HTTP/2. */
static bool
is_http_without_websocket(VmqBytes first)
{
	g_autofree char *text = g_ascii_strdown((const char *) first.data,
	                                        (gssize) MIN(first.size, VMQ_HTTP_HEAD_MAX));

	return strstr(text, " http/") != NULL && strstr(text, "\nupgrade: websocket") == NULL &&
	       strstr(text, "\nsec-websocket-") == NULL;
}

bool
health_check_matches(VmqBytes first)
{
	return HAS_AT(first, 2, "\0\4MQTT\0") ||               /* HEALTH_CHECK_LEVEL */
	       HAS_AT(first, 0, "\r\n\r\n\0\r\nQUIT\n\x20") || /* LOCAL of the PROXY protocol */
	       HAS_AT(first, 15, "HAPROXYSSLCHK") ||           /* haproxy's ssl-hello-chk */
	       is_http_without_websocket(first);
}
