/* SPDX-License-Identifier: Apache-2.0 */
#include "service/approvals.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <string.h>
#include <sys/random.h>

#define HASH_BYTES 32u

typedef struct {
	uint8_t hash[HASH_BYTES];
	int64_t ends_ms;
} Approval;

struct Approvals {
	uint8_t     key[HASH_BYTES];
	unsigned    lifetime_ms;
	GHashTable *set;    /* of Approval, which it owns */
	GQueue      oldest; /* the same; all live equally long, so the first one ends first */
};

static unsigned
approval_hash(const void *approval)
{
	unsigned hash;

	memcpy(&hash, approval, sizeof(hash));
	return hash;
}

static int
approval_equal(const void *a, const void *b)
{
	return memcmp(a, b, HASH_BYTES) == 0;
}

Approvals *
approvals_new(unsigned lifetime_ms)
{
	Approvals *approvals = g_new0(Approvals, 1);

	if (getrandom(approvals->key, HASH_BYTES, 0) != HASH_BYTES)
		g_error("getrandom failed");
	approvals->lifetime_ms = lifetime_ms;
	approvals->set = g_hash_table_new_full(approval_hash, approval_equal, g_free, NULL);
	return approvals;
}

void
approvals_free(Approvals *approvals)
{
	g_queue_clear(&approvals->oldest);
	g_hash_table_unref(approvals->set);
	explicit_bzero(approvals->key, HASH_BYTES);
	g_free(approvals);
}

static void
hash_request(const Approvals *approvals, const char *request, uint8_t hash[HASH_BYTES])
{
	HMAC(EVP_sha256(), approvals->key, HASH_BYTES, (const uint8_t *) request, strlen(request),
	     hash, NULL);
}

/* Forgets what has ended, and the oldest ones until there are at most `max`. */
static void
forget(Approvals *approvals, unsigned max, int64_t now_ms)
{
	const Approval *first;

	while ((first = g_queue_peek_head(&approvals->oldest)) != NULL &&
	       (first->ends_ms <= now_ms || approvals->oldest.length > max))
		g_hash_table_remove(approvals->set, g_queue_pop_head(&approvals->oldest));
}

void
approvals_add(Approvals *approvals, const char *request, int64_t now_ms)
{
	Approval *approval;

	if (approvals->lifetime_ms == 0 || approvals_have(approvals, request, now_ms))
		return;
	forget(approvals, APPROVALS_MAX - 1, now_ms);
	approval = g_new0(Approval, 1);
	hash_request(approvals, request, approval->hash);
	approval->ends_ms = now_ms + approvals->lifetime_ms;
	g_hash_table_add(approvals->set, approval);
	g_queue_push_tail(&approvals->oldest, approval);
}

bool
approvals_have(Approvals *approvals, const char *request, int64_t now_ms)
{
	uint8_t hash[HASH_BYTES];

	forget(approvals, APPROVALS_MAX, now_ms);
	if (approvals->oldest.length == 0)
		return false;
	hash_request(approvals, request, hash);
	return g_hash_table_contains(approvals->set, hash);
}
