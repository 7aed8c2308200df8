/* SPDX-License-Identifier: Apache-2.0 */
/* tokens.c - whether the HTTP token that has sent a delayed message may still publish it */
#include "session/delayed/tokens.h"

#include "base/buf.h"

#include <internal/operators.h>
#include <vibemq/broker.h>
#include <vibemq/loop.h>

#include <stdatomic.h>

static GArray *_Atomic in_force; /* of VmqToken; NULL: the plugin http does not run */

void
vmq_tokens_set(GArray *tokens)
{
	GArray *old = atomic_exchange(&in_force, tokens);

	if (old != NULL && tokens != NULL)
		vmq_retire(old, (GDestroyNotify) g_array_unref);
	else if (old != NULL)
		g_array_unref(old);
}

VmqBytes
delayed_get_token_name(VmqBytes operator_name)
{
	const char *text = (const char *) operator_name.data;
	const char *end =
		text != NULL ? g_strrstr_len(text, (gssize) operator_name.size, " at ") : NULL;

	return (VmqBytes){operator_name.data, end != NULL ? (size_t) (end - text) : 0};
}

const char *
delayed_find_token_key(const char *operator_name)
{
	const GArray *tokens = operator_name != NULL ? atomic_load(&in_force) : NULL;

	for (guint i = 0; tokens != NULL && i < tokens->len; i++) {
		const VmqToken *token = &g_array_index(tokens, VmqToken, i);

		if (bytes_equal(delayed_get_token_name(vmq_bytes(operator_name)),
		                vmq_bytes(token->name)))
			return token->key;
	}
	return NULL;
}

const char *
delayed_check_token(VmqBytes key, VmqBytes topic, bool was_moved)
{
	const GArray *tokens = atomic_load(&in_force);

	/* Not every node of a cluster offers the API. */
	if (key.size == 0 || tokens == NULL || (was_moved && tokens->len == 0))
		return NULL;
	for (guint i = 0; i < tokens->len; i++) {
		const VmqToken *token = &g_array_index(tokens, VmqToken, i);

		if (!bytes_equal(key, vmq_bytes(token->key)))
			continue;
		for (char **filter = token->topics; filter != NULL && *filter != NULL; filter++)
			if (vmq_filter_matches(*filter, topic))
				return NULL;
		return token->topics == NULL ? NULL
		                             : "its token may no longer publish to the topic";
	}
	return "its token was removed";
}
