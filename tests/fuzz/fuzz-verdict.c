/* SPDX-License-Identifier: Apache-2.0 */
/* fuzz-verdict.c - arbitrary bodies in the answer of an HTTP service */
#include "verdict.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const int64_t     now_s = 1000;
	char              member[] = "data.allow", value[] = "true";
	const VerdictRule rules[] = {{NULL, NULL}, {NULL, value}, {member, value}};

	for (size_t i = 0; i < G_N_ELEMENTS(rules); i++) {
		Verdict verdict = verdict_read((VmqBytes){data, size}, &rules[i], now_s);

		g_assert(verdict.kind != VERDICT_NONE);
		g_assert((verdict.kind == VERDICT_UNCLEAR) == (verdict.doubt != NULL));
		g_assert(verdict.expires_s == 0 || verdict.expires_s > now_s);
	}
	return 0;
}
