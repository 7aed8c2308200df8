/* SPDX-License-Identifier: Apache-2.0 */
/* subnet.c - an IP address, or a network of them */
#include "net/transport/subnet.h"

#include <arpa/inet.h>
#include <gio/gio.h>

#define MAPPED_BYTES 12 /* in front of an IPv4 address in IPv6 */

static unsigned
count_all_bits(const Subnet *subnet)
{
	return subnet->is_ipv6 ? SUBNET_MAX_BITS : 32;
}

bool
subnet_parse(const char *text, Subnet *subnet, GError **error)
{
	static const uint8_t mapped[MAPPED_BYTES] = {[10] = 0xFF, 0xFF};
	g_autoptr(GInetAddressMask) mask = g_inet_address_mask_new_from_string(text, NULL);

	if (mask == NULL) {
		g_set_error(error, G_IO_ERROR, G_IO_ERROR_INVALID_ARGUMENT,
		            "\"%s\" is neither an IP address without a port, nor a network like "
		            "10.0.0.0/8, whose address ends with zeros",
		            text);
		return false;
	}

	GInetAddress  *address = g_inet_address_mask_get_address(mask);
	const uint8_t *bytes = g_inet_address_to_bytes(address);
	size_t         size = g_inet_address_get_native_size(address), skipped = 0;

	if (size > MAPPED_BYTES && memcmp(bytes, mapped, MAPPED_BYTES) == 0)
		skipped = MAPPED_BYTES;
	*subnet = (Subnet){.n_bits = (uint8_t) (g_inet_address_mask_get_length(mask) - 8 * skipped),
	                   .is_ipv6 = size - skipped > MAPPED_BYTES};
	memcpy(subnet->bytes, bytes + skipped, size - skipped);
	return true;
}

bool
subnet_of_client(const char *address, Subnet *host)
{
	char        text[SUBNET_TEXT_BYTES];
	bool        is_ipv6 = *address == '[';
	const char *first = address + is_ipv6;

	g_strlcpy(text, first, MIN(sizeof(text), strcspn(first, is_ipv6 ? "%]" : ":") + 1));
	*host = (Subnet){.is_ipv6 = is_ipv6};
	host->n_bits = (uint8_t) count_all_bits(host);
	return inet_pton(is_ipv6 ? AF_INET6 : AF_INET, text, host->bytes) == 1;
}

Subnet
subnet_widen(const Subnet *subnet, unsigned n_bits)
{
	Subnet wide = {.n_bits = (uint8_t) n_bits, .is_ipv6 = subnet->is_ipv6};

	g_assert(n_bits <= subnet->n_bits);
	memcpy(wide.bytes, subnet->bytes, n_bits / 8);
	if (n_bits % 8 != 0)
		wide.bytes[n_bits / 8] =
			(uint8_t) (subnet->bytes[n_bits / 8] & 0xFF00 >> n_bits % 8);
	return wide;
}

bool
subnet_contains(const Subnet *subnet, const char *address)
{
	Subnet host;

	if (!subnet_of_client(address, &host) || host.is_ipv6 != subnet->is_ipv6)
		return false;
	host = subnet_widen(&host, subnet->n_bits);
	return memcmp(host.bytes, subnet->bytes, sizeof(host.bytes)) == 0;
}

void
subnet_format(const Subnet *subnet, char text[SUBNET_TEXT_BYTES])
{
	inet_ntop(subnet->is_ipv6 ? AF_INET6 : AF_INET, subnet->bytes, text, SUBNET_TEXT_BYTES);
	if (subnet->n_bits < count_all_bits(subnet))
		g_snprintf(text + strlen(text), SUBNET_TEXT_BYTES - strlen(text), "/%u",
		           subnet->n_bits);
}
