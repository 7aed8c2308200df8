/* SPDX-License-Identifier: Apache-2.0 */
/* hold.c - why this node acknowledges nothing, as vmq_set_hold() has said */
#include "core/hold.h"

#include <vibemq/broker.h>
#include <vibemq/loop.h>

#include <stdatomic.h>
#include <string.h>

#define NONE "none"

typedef struct {
	const char *name;
	char        text[];
} Hold;

static _Atomic(Hold *) current; /* NULL: there is none */

void
vmq_set_hold(const char *name, const char *text)
{
	Hold       *old = atomic_load(&current), *next = NULL;
	const char *said = text != NULL ? text : name;

	if (old != NULL && g_str_equal(old->name, name) && g_str_equal(old->text, said))
		return;
	if (!g_str_equal(name, NONE)) {
		next = g_malloc(sizeof(Hold) + strlen(said) + 1);
		next->name = name;
		memcpy(next->text, said, strlen(said) + 1);
	}
	atomic_store(&current, next);
	if (old != NULL)
		vmq_retire(old, g_free);
}

const char *
hold_explain(void)
{
	const Hold *hold = atomic_load(&current);

	return hold != NULL ? hold->text : NULL;
}

const char *
hold_get(const char **text)
{
	const Hold *hold = atomic_load(&current);

	*text = hold != NULL ? hold->text : NULL;
	return hold != NULL ? hold->name : NONE;
}
