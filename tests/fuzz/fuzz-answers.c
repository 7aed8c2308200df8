/* SPDX-License-Identifier: Apache-2.0 */
/* fuzz-answers.c - gives an export any bytes as the answer of its target */
#include "common/censor.h"
#include "drivers/influx_errors.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	g_autoptr(GString) answer = g_string_new_len((const char *) data, (gssize) MIN(size, 2000));
	g_autoptr(GString) sent = g_string_new(" ");
	g_autoptr(GPtrArray) faults = g_ptr_array_new_with_free_func(g_free);

	g_ptr_array_set_size(faults, 2);
	g_assert(influx_errors_find_field(answer, "m,t=\\ a a=1 1\nm b=\",a=\\\"\" 2\n", faults) <=
	         1);
	influx_errors_read_list(answer, faults);

	/* If the answer repeats a payload, only usual words remain, and those have no digit. */
	censor_collect(sent, vmq_bytes(answer->str), 1);

	g_autofree char *shown = censor_apply(sent, answer->str);

	g_assert(strpbrk(shown, "0123456789") == NULL);
	return 0;
}
