/* SPDX-License-Identifier: Apache-2.0 */
/* facts.c - what plugins add to the answer of "status" */
#include "control/common/facts.h"

static GData *facts;

void
vmq_status_set(const char *key, const char *value)
{
	g_datalist_set_data_full(&facts, key, g_strdup(value), value != NULL ? g_free : NULL);
}

static void
put_fact(GQuark key, gpointer value, gpointer answer)
{
	vmq_answer_text(answer, g_quark_to_string(key), value);
}

void
facts_put(VmqAnswer *answer)
{
	g_datalist_foreach(&facts, put_fact, answer);
}
