/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fuzz-proxy.c - reads any bytes as a header of the PROXY protocol
 *
 * Every prefix of the input is read, as a header may arrive in any pieces: once there is a result,
 * further bytes must not change it. The address of a client must be one that limits can count.
 */
#include "net/transport/address.h"
#include "net/transport/proxy.h"

#include <glib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	g_autofree char *final_address = NULL, *name = NULL;
	size_t           head = 0, final_head = 0;
	ProxyResult      final = proxy_parse((VmqBytes){data, size}, &final_head, &final_address);
	bool             is_decided = false;
	Address          parsed;

	g_assert(final != PROXY_COMPLETE || final_head <= MIN(size, PROXY_HEADER_MAX));
	g_assert(final_address == NULL || final == PROXY_COMPLETE);
	g_assert(final_address == NULL || address_parse(final_address, &parsed, NULL));
	if (final == PROXY_COMPLETE && !proxy_read_name((VmqBytes){data, final_head}, &name))
		g_assert(name == NULL);
	g_assert(name == NULL || (*name != '\0' && g_utf8_validate(name, -1, NULL)));
	for (size_t n = 0; n <= size; n++) {
		g_autofree char *address = NULL;
		ProxyResult      result = proxy_parse((VmqBytes){data, n}, &head, &address);

		is_decided = is_decided || result != PROXY_NEED_MORE;
		g_assert(result == (is_decided ? final : PROXY_NEED_MORE));
		g_assert(result != PROXY_COMPLETE ||
		         (head == final_head && g_strcmp0(address, final_address) == 0));
	}
	return 0;
}
