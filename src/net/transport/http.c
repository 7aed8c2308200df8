/* SPDX-License-Identifier: Apache-2.0 */
/* http.c - reads the head of an HTTP/1 request */
#include <vibemq/http.h>

#include <string.h>

bool
vmq_http_equals(VmqBytes bytes, const char *text)
{
	return bytes.size == strlen(text) && memcmp(bytes.data, text, bytes.size) == 0;
}

/* Most clients spell a name as we do, and memcmp() finds that ten times as fast. */
static bool
begins_with_fold(const uint8_t *data, const char *text, size_t size)
{
	return memcmp(data, text, size) == 0 ||
	       g_ascii_strncasecmp((const char *) data, text, size) == 0;
}

bool
vmq_http_equals_fold(VmqBytes bytes, const char *text)
{
	return bytes.size == strlen(text) && begins_with_fold(bytes.data, text, bytes.size);
}

static VmqBytes
trim(VmqBytes bytes)
{
	while (bytes.size > 0 && (bytes.data[0] == ' ' || bytes.data[0] == '\t')) {
		bytes.data++;
		bytes.size--;
	}
	while (bytes.size > 0 &&
	       (bytes.data[bytes.size - 1] == ' ' || bytes.data[bytes.size - 1] == '\t'))
		bytes.size--;
	return bytes;
}

/* As memmem(), which takes longer to prepare than to search a line. */
static inline const uint8_t *
find(VmqBytes text, const char *wanted, size_t n)
{
	for (size_t i = 0; i + n <= text.size; i++) {
		const uint8_t *at = memchr(text.data + i, *wanted, text.size - n + 1 - i);

		if (at == NULL || memcmp(at, wanted, n) == 0)
			return at;
		i = (size_t) (at - text.data);
	}
	return NULL;
}

/* Takes what comes before `separator` off the front of `rest`, or all if there is none. */
static inline VmqBytes
take_until(VmqBytes *rest, const char *separator)
{
	size_t         n = strlen(separator);
	const uint8_t *at = find(*rest, separator, n);
	VmqBytes       taken = {rest->data, at != NULL ? (size_t) (at - rest->data) : rest->size};
	size_t         used = taken.size + (at != NULL ? n : 0);

	rest->data += used;
	rest->size -= used;
	return taken;
}

/* A token: what methods and names of fields consist of. */
static bool
is_token(VmqBytes bytes)
{
	for (size_t i = 0; i < bytes.size; i++)
		if (!g_ascii_isalnum(bytes.data[i]) &&
		    strchr("!#$%&'*+-.^_`|~", bytes.data[i]) == NULL)
			return false;
	return bytes.size > 0 && memchr(bytes.data, '\0', bytes.size) == NULL;
}

static bool
is_printable(VmqBytes bytes)
{
	for (size_t i = 0; i < bytes.size; i++)
		if (bytes.data[i] < 0x20 ? bytes.data[i] != '\t' : bytes.data[i] == 0x7f)
			return false;
	return true;
}

/* Takes "http://host" off the front of a target (RFC 9112, 3.2.2), and returns the host, or no bytes. */
static VmqBytes
take_host(VmqBytes *target)
{
	VmqBytes rest = *target, scheme = take_until(&rest, "://"), host = {rest.data, 0};

	if (!vmq_http_equals_fold(scheme, "http") && !vmq_http_equals_fold(scheme, "https") &&
	    !vmq_http_equals_fold(scheme, "ws") && !vmq_http_equals_fold(scheme, "wss"))
		return (VmqBytes){0};
	while (host.size < rest.size && rest.data[host.size] != '/' && rest.data[host.size] != '?')
		host.size++;
	/* "localhost:80@example.org" is not localhost (RFC 9110, 4.2.4). */
	if (host.size == 0 || memchr(host.data, '@', host.size) != NULL)
		return (VmqBytes){0};
	*target = (VmqBytes){host.data + host.size, rest.size - host.size};
	if (target->size == 0 || target->data[0] != '/')
		*target = (VmqBytes){host.data - 1, 1}; /* no path is "/" */
	return host;
}

static VmqHttpResult
parse_head(VmqBytes bytes, size_t most, VmqHttpRequest *request, size_t *size)
{
	const uint8_t *end = find((VmqBytes){bytes.data, MIN(bytes.size, most)}, "\r\n\r\n", 4);

	/* What is no request is noticed as soon as its method cannot be one. */
	const uint8_t *space = bytes.size > 0 ? memchr(bytes.data, ' ', MIN(bytes.size, 32)) : NULL;
	VmqBytes       method = {bytes.data,
                           space != NULL ? (size_t) (space - bytes.data) : MIN(bytes.size, 32)};

	if (bytes.size > 0 && (!is_token(method) || method.size == 32))
		return VMQ_HTTP_INVALID;
	if (end == NULL)
		return bytes.size < most ? VMQ_HTTP_NEED_MORE : VMQ_HTTP_INVALID;

	VmqBytes rest = {bytes.data, (size_t) (end + 2 - bytes.data)};
	VmqBytes line = take_until(&rest, "\r\n");

	*size = (size_t) (end + 4 - bytes.data);
	request->method = take_until(&line, " ");
	request->target = take_until(&line, " ");
	if (!is_printable(request->target))
		return VMQ_HTTP_INVALID;
	take_host(&request->target);
	request->fields = rest;
	request->is_version_1_0 = vmq_http_equals(line, "HTTP/1.0");
	if (!(request->is_version_1_0 || vmq_http_equals(line, "HTTP/1.1")) ||
	    request->target.size == 0 || request->target.data[0] != '/')
		return VMQ_HTTP_INVALID;
	while (rest.size > 0) {
		VmqBytes field = take_until(&rest, "\r\n"), value = field;
		VmqBytes name = take_until(&value, ":");
		bool     has_colon = name.size < field.size;

		if (!is_token(name) || !has_colon || !is_printable(value))
			return VMQ_HTTP_INVALID;
	}
	return VMQ_HTTP_COMPLETE;
}

VmqHttpResult
vmq_http_parse(VmqBytes bytes, VmqHttpRequest *request, size_t *size)
{
	/* Some clients send an empty line after a request (RFC 9112, 2.2). */
	if (bytes.size == 0 || bytes.data[0] != '\r')
		return parse_head(bytes, VMQ_HTTP_HEAD_MAX, request, size);
	if (bytes.size == 1 || bytes.data[1] != '\n')
		return bytes.size == 1 ? VMQ_HTTP_NEED_MORE : VMQ_HTTP_INVALID;

	VmqHttpResult result = parse_head((VmqBytes){bytes.data + 2, bytes.size - 2},
	                                  VMQ_HTTP_HEAD_MAX - 2, request, size);

	if (result == VMQ_HTTP_COMPLETE)
		*size += 2;
	return result;
}

bool
vmq_http_get_host(const VmqHttpRequest *request, VmqBytes *host)
{
	const uint8_t *start = request->method.data + request->method.size + 1;
	VmqBytes       line = {start, (size_t) (request->fields.data - start)};
	VmqBytes       target = take_until(&line, " ");

	*host = take_host(&target);
	return host->size > 0 || vmq_http_next_field(request, "Host", host);
}

bool
vmq_http_next_field(const VmqHttpRequest *request, const char *name, VmqBytes *value)
{
	const uint8_t *end = request->fields.data + request->fields.size;
	VmqBytes       rest = request->fields;
	size_t         n = strlen(name);

	if (value->data != NULL) { /* go on after the line that has this value */
		rest = (VmqBytes){value->data, (size_t) (end - value->data)};
		take_until(&rest, "\r\n");
	}
	/* parse_head() has checked that each line ends with CR LF, and has no other line feed. */
	for (const uint8_t *at = rest.data, *feed;
	     at < end && (feed = memchr(at, '\n', (size_t) (end - at))) != NULL; at = feed + 1) {
		if ((size_t) (feed - at) > n + 1 && at[n] == ':' && begins_with_fold(at, name, n)) {
			*value = trim((VmqBytes){at + n + 1, (size_t) (feed - at) - n - 2});
			return true;
		}
	}
	return false;
}

bool
vmq_http_has_token(const VmqHttpRequest *request, const char *name, const char *token)
{
	for (VmqBytes value = {0}; vmq_http_next_field(request, name, &value);)
		for (VmqBytes rest = value; rest.size > 0;)
			if (vmq_http_equals_fold(trim(take_until(&rest, ",")), token))
				return true;
	return false;
}
