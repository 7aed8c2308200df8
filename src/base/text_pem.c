/* SPDX-License-Identifier: Apache-2.0 */
/* text_pem.c - repairs the lines of certificates and keys, so that OpenSSL reads all of them */
#include "base/text_priv.h"

#include <internal/text.h>
#include <string.h>

/* OpenSSL skips a block if anything stands before its BEGIN, so that is a way to turn it off. */
static bool
is_turned_off(const char *line)
{
	const char *begin = strstr(line, "-----BEGIN "), *end = strstr(line, "-----END ");

	if (*line == '#')
		return true;
	if (begin == NULL || (end != NULL && end < begin))
		return false;
	for (; line < begin; line++) {
		if (g_ascii_isgraph(*line) && *line != '"')
			return true;
	}
	return false;
}

/* Writes "-----BEGIN X-----" and "-----END X-----" on lines of their own. */
static void
add_pem_line(TextBuffer *out, const char *line)
{
	bool has_header = g_str_has_prefix(line, "DEK-Info:");

	while (*line != '\0' && !is_turned_off(line)) {
		const char *dashes = strstr(line, "-----");
		const char *end = NULL;

		if (dashes != NULL && (g_str_has_prefix(dashes, "-----BEGIN ") ||
		                       g_str_has_prefix(dashes, "-----END ")))
			end = strstr(dashes + 5, "-----");

		size_t   size = end == NULL      ? strlen(line)
		                : dashes != line ? (size_t) (dashes - line)
		                                 : (size_t) (end - line) + 5;
		VmqBytes part = text_trim((VmqBytes){(const uint8_t *) line, size});

		if (part.size > 0) {
			text_buffer_add(out, part.data, part.size);
			text_buffer_add(out, "\n", 1);
		}
		line += size;
	}
	/* An empty line ends the header of an encrypted key. */
	if (has_header)
		text_buffer_add(out, "\n", 1);
}

/* What is wrong with a file, or NULL. `pem` has its repaired lines. */
static const char *
find_fault(VmqBytes all, VmqBytes pem)
{
	const char *text = (const char *) all.data;
	bool        has_block = pem.size > 0 && strstr((const char *) pem.data, "-----BEGIN ");

	if (!has_block && *text == 0x30 && !g_utf8_validate_len(text, all.size, NULL))
		return "this is DER or PKCS #12, not PEM: convert it with "
		       "\"openssl x509 -inform der\", \"openssl pkey -inform der\" or "
		       "\"openssl pkcs12 -noenc\"";
	/* Blocks in UTF-16 would be skipped. Some libraries end a file with NUL bytes. */
	for (size_t i = strlen(text); i < all.size; i++)
		if (text[i] != '\0' && !g_ascii_isspace(text[i]))
			return "the file contains a NUL byte; if a part of it is UTF-16, "
			       "save it as UTF-8";
	return has_block ? NULL : "this is not PEM: no line begins with \"-----BEGIN\"";
}

VmqText *
vmq_text_load_pem(const char *path, GError **error)
{
	g_autoptr(VmqText) text = vmq_text_load(path, VMQ_TEXT_OR_BYTES, VMQ_TEXT_MAX_BYTES, error);
	TextBuffer pem = {0};

	if (text == NULL)
		return NULL;
	for (VmqTextLine line; vmq_text_next(text, &line);)
		add_pem_line(&pem, line.text);

	const char *fault = find_fault(vmq_text_get(text), (VmqBytes){pem.data, pem.size});

	text_buffer_clear(&text->clean);
	text->clean = pem;
	text->at = text->n_lines_read = 0;
	if (fault == NULL)
		return g_steal_pointer(&text);
	vmq_text_fail(text, 1, error, "%s", fault);
	return NULL;
}
