/* SPDX-License-Identifier: Apache-2.0 */
/*
 * publish_hook.h - passes one message to the hook on_publish of all plugins, and keeps the result
 *
 * The result can outlive the packet. So a message that waits for the disk or the rights service
 * does not have to be passed to the plugins again.
 *
 * Owner:   the caller.        Threads: one worker.
 */
#pragma once

#include "core/message/message.h"

#include <vibemq/publish.h>

typedef enum { HOOKED_PASSED, HOOKED_TAKEN, HOOKED_REFUSED } HookedOutcome;

typedef struct {
	VmqPublish    for_plugins;
	VmqDraft      original; /* as the publisher has sent it */
	VmqDraft      draft;    /* as the plugins have left it */
	HookedOutcome outcome;

	/* Of a refusal: a failure that PUBACK can have, and a text that names the plugin. */
	VmqReason reason;
	char     *why;

	/* Private. */
	GSList     *copies; /* blocks of memory that the drafts point to */
	const char *fault;  /* what a function of <vibemq/publish.h> has found wrong */
	bool        is_changed, is_kept;
} HookedMessage;

/*
 * Asks the plugins about an authorized message. `draft->client` is NULL if an operator publishes.
 * It counts, logs and traces a message that is refused or taken.
 */
HookedMessage *publish_hook_run(const VmqDraft *draft);

/* Whether the plugins have changed what the rights depend on: the topic or the RETAIN flag. */
bool publish_hook_needs_rights(const HookedMessage *message);

/* Copies the bytes of the publisher, so that both drafts stay valid when its packet is freed. */
void publish_hook_keep(HookedMessage *message);

/* Makes a plugin's text fit for a Reason String. Returns NULL for NULL. The caller frees it. */
char *publish_hook_clean_text(const char *why);

/* Returns why subscribers cannot be sent these properties, or NULL. */
const char *publish_hook_check_properties(VmqBytes block);

void publish_hook_free(HookedMessage *message); /* accepts NULL */

G_DEFINE_AUTOPTR_CLEANUP_FUNC(HookedMessage, publish_hook_free)
