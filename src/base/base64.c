/* SPDX-License-Identifier: Apache-2.0 */
/* base64.c - decodes Base64, and refuses anything else */
#include <internal/base64.h>

/* -1: the character is no digit. */
static int
read_digit(uint8_t c, Base64Form form)
{
	if (g_ascii_isalpha(c))
		return g_ascii_isupper(c) ? c - 'A' : c - 'a' + 26;
	if (g_ascii_isdigit(c))
		return c - '0' + 52;
	if ((c == '+' || c == '/') && !(form & BASE64_URL))
		return c == '+' ? 62 : 63;
	if ((c == '-' || c == '_') && form & (BASE64_URL | BASE64_LAX))
		return c == '-' ? 62 : 63;
	return -1;
}

bool
vmq_base64_decode(VmqBytes text, Base64Form form, uint8_t *bytes, size_t max_size, size_t *size)
{
	unsigned bits = 0, n_bits = 0;
	size_t   n_padding = 0;

	*size = 0;
	for (size_t i = 0; i < text.size; i++) {
		uint8_t c = text.data[i];
		int     digit = read_digit(c, form);

		n_padding += c == '=';
		if ((c == '=' && !(form & BASE64_URL)) ||
		    ((c == '\r' || c == '\n') && form & BASE64_LAX))
			continue;
		if (digit < 0 || n_padding > 0 || (n_bits > 0 && *size == max_size))
			return false;
		bits = bits << 6 | (unsigned) digit;
		n_bits += 6;
		if (n_bits >= 8) {
			n_bits -= 8;
			bytes[(*size)++] = (uint8_t) (bits >> n_bits);
			bits &= (1U << n_bits) - 1;
		}
	}

	/* Each "=" stands for two bits that are left over. */
	bool is_padded_well =
		2 * n_padding == n_bits || (n_padding == 0 && form & (BASE64_URL | BASE64_LAX));

	return n_bits < 6 && is_padded_well && (bits == 0 || form & BASE64_SPARE_BITS) &&
	       (*size > 0 || form & BASE64_EMPTY);
}
