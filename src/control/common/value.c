/* SPDX-License-Identifier: Apache-2.0 */
/* value.c - a payload as a member of a line */
#include "control/common/value.h"

/* How many bytes are text, if the others are a character that was cut; -1: it is no text. */
static gssize
measure_text(VmqBytes shown, bool is_cut)
{
	const char *start = (const char *) shown.data, *end = NULL;

	if (shown.size == 0 || g_utf8_validate_len(start, shown.size, &end))
		return (gssize) shown.size;
	if (is_cut && *end != '\0' &&
	    g_utf8_get_char_validated(end, start + shown.size - end) == (gunichar) -2)
		return end - start;
	return -1;
}

void
value_put(const VmqRequest *request, VmqAnswer *answer, VmqBytes start, size_t size, size_t most)
{
	if (vmq_request_get(request, VMQ_ARGUMENT_VALUES) == NULL)
		return;

	VmqBytes shown = {start.data, MIN(start.size, most)};
	gssize   text_size = measure_text(shown, shown.size < size);

	if (text_size >= 0) {
		vmq_answer_bytes(answer, "value",
		                 text_size > 0 ? (VmqBytes){shown.data, (size_t) text_size}
		                               : vmq_bytes(""));
	} else {
		g_autofree char *encoded = g_base64_encode(shown.data, shown.size);

		vmq_answer_text(answer, "value_base64", encoded);
	}
	if (shown.size < size)
		vmq_answer_switch(answer, "value_is_cut", true);
}
