/* SPDX-License-Identifier: Apache-2.0 */
#include <internal/loopback.h>

/* Examples are unix:/run/mqtt.sock, localhost, 127.0.0.1:1883 and [::1]:1883. */
bool
vmq_address_is_loopback(const char *address)
{
	return g_regex_match_simple(
		"^(unix:)?/|^(localhost|\\[?(::1|(::ffff:)?127[.][\\d.]+)]?)(:\\d+)?$", address,
		G_REGEX_RAW | G_REGEX_CASELESS, 0);
}
