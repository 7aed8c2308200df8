/* SPDX-License-Identifier: Apache-2.0 */
/* hold.c - why this node acknowledges nothing, as vmq_set_hold() has said */
#include "core/common/hold.h"

#include <vibemq/broker.h>
#include <vibemq/loop.h>

#include <stdatomic.h>
#include <string.h>

#define NONE "none"

typedef struct {
	const char *name;
	bool        is_partial;
	char        text[];
} Hold;

static _Atomic(Hold *) current; /* NULL: there is none */

static void
set(const char *name, const char *text, bool is_partial)
{
	Hold       *old = atomic_load(&current), *next = NULL;
	const char *said = text != NULL ? text : name;

	if (old != NULL && g_str_equal(old->name, name) && g_str_equal(old->text, said) &&
	    old->is_partial == is_partial)
		return;
	if (!g_str_equal(name, NONE)) {
		next = g_malloc(sizeof(Hold) + strlen(said) + 1);
		next->name = name;
		next->is_partial = is_partial;
		memcpy(next->text, said, strlen(said) + 1);
	}
	atomic_store(&current, next);
	if (old != NULL)
		vmq_retire(old, g_free);
}

void
vmq_set_hold(const char *name, const char *text)
{
	set(name, text, false);
}

void
vmq_set_partial_hold(const char *name, const char *text)
{
	set(name, text, true);
}

const char *
hold_explain(void)
{
	const Hold *hold = atomic_load(&current);

	return hold != NULL && !hold->is_partial ? hold->text : NULL;
}

const char *
hold_get(const char **text)
{
	const Hold *hold = atomic_load(&current);

	*text = hold != NULL ? hold->text : NULL;
	return hold != NULL ? hold->name : NONE;
}
