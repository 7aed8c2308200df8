/* SPDX-License-Identifier: Apache-2.0 */
/* spacing.c - the recent retained messages of a service that takes one per topic and second */
#include "forward/spacing.h"

#include <vibemq/hash.h>
#include <vibemq/message.h>

/* A key stays if its last message never comes, so the table begins again at this size. */
#define MAX_STALE 10000

static bool
repeats(const Message *message, const Spaced *earlier)
{
	if (earlier->is_in_doubt || earlier->payload != message_digest(message->payload))
		return false;
	/* Queues round the expiry. Nothing of a clearing is stored. */
	return earlier->payload == 0 ||
	       (earlier->properties == message_digest_properties(message) &&
	        ABS(earlier->expiry_s - message->expiry_s) <= 1);
}

SpacingVerdict
spacing_judge(const Spacing *spacing, const Message *message, int64_t now_ms)
{
	Digest key = message_digest(vmq_bytes(message->key));

	for (unsigned i = SPACING_TOPICS; i-- > 0;) {
		const Spaced *earlier = &spacing->ring[(spacing->oldest + i) % SPACING_TOPICS];

		if (earlier->until_ms <= now_ms)
			return SPACING_FREE;
		if (earlier->key == key)
			return repeats(message, earlier) ? SPACING_REPEAT : SPACING_TOO_SOON;
	}
	return SPACING_TOO_SOON;
}

void
spacing_add(Spacing *spacing, const Message *message, int64_t now_ms)
{
	g_assert(spacing->ring[spacing->oldest].until_ms <= now_ms);
	spacing->ring[spacing->oldest] = (Spaced){.key = message_digest(vmq_bytes(message->key)),
	                                          .payload = message_digest(message->payload),
	                                          .until_ms = now_ms + SPACING_MS,
	                                          .properties = message_digest_properties(message),
	                                          .expiry_s = message->expiry_s};
	spacing->oldest = (spacing->oldest + 1) % SPACING_TOPICS;
	if (spacing->stale != NULL)
		g_hash_table_remove(spacing->stale, message->key);
}

void
spacing_doubt(Spacing *spacing, VmqBytes key)
{
	Digest digest = message_digest(key);

	for (unsigned i = 0; i < SPACING_TOPICS; i++)
		spacing->ring[i].is_in_doubt |= spacing->ring[i].key == digest;
}

bool
spacing_pass_over(Spacing *spacing, const char *key, int64_t now_ms)
{
	if (spacing->stale == NULL)
		spacing->stale = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, g_free);

	const int64_t *since_ms = g_hash_table_lookup(spacing->stale, key);

	if (since_ms != NULL)
		return now_ms - *since_ms < SPACING_STALE_MS;
	if (g_hash_table_size(spacing->stale) >= MAX_STALE)
		g_hash_table_remove_all(spacing->stale);
	g_hash_table_insert(spacing->stale, g_strdup(key), g_memdup2(&now_ms, sizeof(now_ms)));
	return true;
}

void
spacing_end(Spacing *spacing)
{
	g_clear_pointer(&spacing->stale, g_hash_table_unref);
	for (unsigned i = 0; i < SPACING_TOPICS; i++)
		spacing->ring[i].is_in_doubt = true;
}
