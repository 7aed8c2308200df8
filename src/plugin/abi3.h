/* SPDX-License-Identifier: Apache-2.0 */
/*
 * abi3.h - translates for plugins that were compiled with version 3 of the binary interface
 *
 * In that version VmqDraft and VmqAccess have another layout. All other structs are the beginning of
 * today's, and the broker reads their later members only after calls that version 3 does not have.
 */
#pragma once

#include <vibemq/hooks.h>

#define ABI3_VERSION 3u

/* The state for the hooks that abi3_adapt() returns. Only abi3.c uses its members. */
typedef struct {
	VmqHooks own, adapted;
	void    *state;
} Abi3Plugin;

/* Fills `plugin`. Returns hooks that call those of `own`, which may be NULL, with `state`. */
const VmqHooks *abi3_adapt(Abi3Plugin *plugin, const VmqHooks *own, void *state);

/* `old_draft` is what such a plugin has passed to vmq_publish(). */
VmqDraft abi3_read_draft(const void *old_draft);
