/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fuzz-http.c - reads any bytes as the head of an HTTP request
 *
 * The input is read anew after each piece of it, as a request may arrive in pieces of any length.
 * Once there is a result, further pieces must not change it.
 */
#include "net/transport/forwarded.h"

#include <vibemq/http.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
check_inside(VmqBytes part, VmqBytes whole)
{
	g_assert(part.data >= whole.data && part.data + part.size <= whole.data + whole.size);
}

/* Each line has a name, and a search for this name must come to the line, too. */
static void
check_fields(const VmqHttpRequest *request)
{
	const char *line = (const char *) request->fields.data, *end = line + request->fields.size;

	while (line < end) {
		const char *colon = memchr(line, ':', (size_t) (end - line));
		const char *next = memmem(line, (size_t) (end - line), "\r\n", 2);
		VmqBytes    value = {0};

		g_assert(colon != NULL && next != NULL && colon < next);

		g_autofree char *name = g_strndup(line, (gsize) (colon - line));

		do {
			g_assert(vmq_http_next_field(request, name, &value));
			check_inside(value, request->fields);
		} while ((const char *) value.data <= colon);
		g_assert((const char *) value.data <= next);
		line = next + 2;
	}
}

/* Whatever proxies say, the address of the client is one that limits can count. */
static void
check_forwarded(const VmqHttpRequest *request)
{
	static const char *const texts[] = {"0.0.0.0/1", "::/1", NULL};
	Networks                *trusted = networks_new(texts, NULL);
	char                     address[ADDRESS_TEXT_BYTES] = "127.0.0.1:1";
	Address                  parsed;

	forwarded_find_client(request, trusted, address);
	g_assert(address_parse(address, &parsed, NULL));
	networks_unref(trusted);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	VmqHttpRequest request;
	size_t         head = 0, final_head = 0;
	VmqHttpResult  final = vmq_http_parse((VmqBytes){data, size}, &request, &final_head);
	bool           is_decided = false;
	VmqBytes       host;

	if (final == VMQ_HTTP_COMPLETE) {
		g_assert(final_head <= MIN(size, VMQ_HTTP_HEAD_MAX));
		check_inside(request.method, (VmqBytes){data, final_head});
		check_inside(request.target, (VmqBytes){data, final_head});
		check_fields(&request);
		check_forwarded(&request);
		if (vmq_http_get_host(&request, &host))
			check_inside(host, (VmqBytes){data, final_head});
		vmq_http_has_token(&request, "Connection", "Upgrade");
	}
	for (size_t n = 0; n < size; n += data[n] % 32 + 1U) {
		VmqHttpResult result = vmq_http_parse((VmqBytes){data, n}, &request, &head);

		is_decided = is_decided || result != VMQ_HTTP_NEED_MORE;
		g_assert(result == (is_decided ? final : VMQ_HTTP_NEED_MORE));
		g_assert(result != VMQ_HTTP_COMPLETE || head == final_head);
	}
	return 0;
}
