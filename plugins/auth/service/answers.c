/* SPDX-License-Identifier: Apache-2.0 */
#include "service/answers.h"

#include <internal/rights_service.h>
#include <vibemq/hash.h>

#include <stdatomic.h>
#include <string.h>

/* What the table and the allocator need for an answer, roughly. */
#define OVERHEAD_BYTES 40u

/* A cache with longer topics has fewer answers, so that a few clients cannot take all common memory. */
#define MEAN_BYTES 256u

/* How often a cache with ended answers in the common memory looks whether others need that. */
#define YIELD_MS 10000

typedef struct {
	const char *topic;
	unsigned    mode; /* kind, QoS and retain flag */
} Key;

typedef struct {
	Key         key; /* the first member */
	GList       link;
	const char *denial;
	int64_t     ends_ms;
	char        topic[];
} Answer;

struct Answers {
	const Answer *last_found; /* most clients publish to one topic again and again */
	GHashTable   *set;        /* of Answer, which it owns */
	GQueue        oldest;     /* the same; only a first no can end before older ones */
	size_t        bytes;
	unsigned      lifetime_ms, max_answers;
	bool          ignores_groups;
};

static atomic_size_t common_bytes;

static Key
key_of(const Answers *answers, const VmqAccess *access)
{
	return (Key){answers->ignores_groups ? rights_strip_group(*access).topic : access->topic,
	             (unsigned) access->kind << 3 | access->qos << 1 | access->retain};
}

static guint
key_hash(gconstpointer data)
{
	const Key *key = data;

	return vmq_str_hash(key->topic) + key->mode;
}

static gboolean
key_equal(gconstpointer a, gconstpointer b)
{
	const Key *x = a, *y = b;

	return x->mode == y->mode && strcmp(x->topic, y->topic) == 0;
}

static size_t
measure(const char *topic)
{
	return sizeof(Answer) + strlen(topic) + 1 + OVERHEAD_BYTES;
}

static size_t
beyond_own(size_t bytes)
{
	return bytes > ANSWERS_OWN_BYTES ? bytes - ANSWERS_OWN_BYTES : 0;
}

static void
set_bytes(Answers *answers, size_t bytes)
{
	atomic_fetch_add(&common_bytes, beyond_own(bytes) - beyond_own(answers->bytes));
	answers->bytes = bytes;
}

static void
forget(Answers *answers, Answer *answer)
{
	answers->last_found = NULL;
	set_bytes(answers, answers->bytes - measure(answer->topic));
	g_queue_unlink(&answers->oldest, &answer->link);
	g_hash_table_remove(answers->set, answer);
}

Answers *
answers_new(unsigned lifetime_ms, unsigned max_answers)
{
	Answers *answers = g_new0(Answers, 1);

	answers->set = g_hash_table_new_full(key_hash, key_equal, g_free, NULL);
	answers_set_limits(answers, lifetime_ms, max_answers);
	return answers;
}

void
answers_set_limits(Answers *answers, unsigned lifetime_ms, unsigned max_answers)
{
	answers->lifetime_ms = lifetime_ms;
	answers->max_answers = max_answers;
}

void
answers_set_ignores_groups(Answers *answers, bool ignores_groups)
{
	answers->ignores_groups = ignores_groups;
}

void
answers_free(Answers *answers)
{
	set_bytes(answers, 0);
	g_hash_table_unref(answers->set);
	g_free(answers);
}

/* Whether it may have so many bytes. Each worker may exceed the common memory by one answer. */
static bool
may_have(const Answers *answers, size_t bytes)
{
	size_t of_others = atomic_load(&common_bytes) - beyond_own(answers->bytes);

	return bytes <= ANSWERS_OWN_BYTES ||
	       (beyond_own(bytes) <= (size_t) answers->max_answers * MEAN_BYTES &&
	        of_others + beyond_own(bytes) <= ANSWERS_COMMON_BYTES);
}

void
answers_add(Answers *answers, const VmqAccess *access, const char *denial, int64_t now_ms)
{
	Key     key = key_of(answers, access);
	size_t  size = measure(key.topic);
	Answer *answer = g_hash_table_lookup(answers->set, &key);
	bool    follows_no = answer != NULL && answer->denial != NULL &&
	                  answer->ends_ms != INT64_MIN && answer->ends_ms <= now_ms;

	answers_remove(answers, access);
	if (!may_have(answers, size))
		return;
	while (answers->oldest.length > 0 && (answers->oldest.length >= answers->max_answers ||
	                                      !may_have(answers, answers->bytes + size)))
		forget(answers, g_queue_peek_head(&answers->oldest));
	answer = g_malloc0(size - OVERHEAD_BYTES);
	g_stpcpy(answer->topic, key.topic);
	answer->key = (Key){answer->topic, key.mode};
	answer->link.data = answer;
	answer->denial = denial;
	answer->ends_ms = now_ms + answers->lifetime_ms;
	if (denial != NULL && !follows_no)
		answer->ends_ms = MIN(answer->ends_ms, now_ms + RULING_CONFIRM_MS);
	g_hash_table_add(answers->set, answer);
	g_queue_push_tail_link(&answers->oldest, &answer->link);
	set_bytes(answers, answers->bytes + size);
}

bool
answers_find(Answers *answers, const VmqAccess *access, const char **denial, int64_t now_ms)
{
	Key           key = key_of(answers, access);
	const Answer *answer = answers->last_found;

	if (answer == NULL || !key_equal(answer, &key))
		answer = answers->last_found = g_hash_table_lookup(answers->set, &key);
	if (answer == NULL || answer->ends_ms <= now_ms)
		return false;
	*denial = answer->denial;
	return true;
}

bool
answers_find_last_yes(const Answers *answers, const VmqAccess *access, int64_t *ends_ms)
{
	Key           key = key_of(answers, access);
	const Answer *answer = g_hash_table_lookup(answers->set, &key);

	if (answer == NULL || answer->denial != NULL)
		return false;
	*ends_ms = answer->ends_ms;
	return true;
}

void
answers_remove(Answers *answers, const VmqAccess *access)
{
	Key     key = key_of(answers, access);
	Answer *answer = g_hash_table_lookup(answers->set, &key);

	if (answer != NULL)
		forget(answers, answer);
}

void
answers_end_at(Answers *answers, int64_t now_ms)
{
	for (GList *link = answers->oldest.head; link != NULL; link = link->next) {
		Answer *answer = link->data;

		answer->ends_ms = answer->denial == NULL ? MIN(answer->ends_ms, now_ms) : INT64_MIN;
	}
}

void
answers_end_all(Answers *answers)
{
	answers_end_at(answers, INT64_MIN);
}

int64_t
answers_expire(Answers *answers, int64_t now_ms)
{
	while (answers->bytes > ANSWERS_OWN_BYTES) {
		Answer *first = g_queue_peek_head(&answers->oldest);

		if (first->ends_ms > now_ms)
			return first->ends_ms;
		if (atomic_load(&common_bytes) <= ANSWERS_COMMON_BYTES / 2)
			return now_ms + YIELD_MS;
		forget(answers, first);
	}
	return 0;
}
