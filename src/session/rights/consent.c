/* SPDX-License-Identifier: Apache-2.0 */
/* consent.c - what the rights service has said about the subscriptions that a session had already */
#include "session/rights/consent.h"

#include "run/worker.h"

#include <vibemq/broker.h>
#include <vibemq/hash.h>

#include <string.h>

#define NEVER INT64_MAX

typedef struct {
	ConsentState state;
	int64_t      first_ms;     /* of the first refusal since the last yes */
	int64_t      denied_ms;    /* of the first no among these */
	int64_t      not_found_ms; /* of the first bare 404 since the service was last away */
} Refusal;

void
consent_free(Consent *consent)
{
	if (consent == NULL)
		return;
	g_clear_pointer(&consent->refusals, g_hash_table_unref);
	g_free(consent->reached);
	g_free(consent);
}

void
consent_begin_revalidation(Consent *consent)
{
	consent->is_revalidating = true;
	g_clear_pointer(&consent->reached, g_free);
}

static Refusal *
find_refusal(const Consent *consent, const char *filter)
{
	return consent != NULL && consent->refusals != NULL
	               ? g_hash_table_lookup(consent->refusals, filter)
	               : NULL;
}

static Refusal *
need_refusal(Consent *consent, const char *filter)
{
	Refusal *refusal = find_refusal(consent, filter);

	if (refusal != NULL)
		return refusal;
	if (consent->refusals == NULL)
		consent->refusals =
			g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, g_free);
	refusal = g_memdup2(&(Refusal){CONSENT_CHALLENGED, NEVER, NEVER, NEVER}, sizeof(Refusal));
	g_hash_table_insert(consent->refusals, g_strdup(filter), refusal);
	consent->n[CONSENT_CHALLENGED]++;
	return refusal;
}

static void
set_state(Consent *consent, Refusal *refusal, ConsentState next)
{
	g_assert(next != CONSENT_GRANTED && consent->n[refusal->state] > 0);
	consent->n[refusal->state]--;
	consent->n[next]++;
	refusal->state = next;
}

/* Sets *since_ms if it is NEVER. */
static bool
has_lasted(int64_t *since_ms, int64_t least_ms, int64_t now_ms)
{
	*since_ms = MIN(*since_ms, now_ms);
	return now_ms - *since_ms >= least_ms;
}

ConsentState
consent_note(Consent *consent, const char *filter, VmqRuling ruling, int64_t now_ms)
{
	g_assert(!ruling_is_failure(ruling) && ruling != VMQ_RULING_UNKNOWN);
	if (ruling == VMQ_RULING_ALLOW) {
		consent_forget(consent, filter);
		return CONSENT_GRANTED;
	}

	Refusal *refusal = need_refusal(consent, filter);
	bool     is_confirmed = false;

	if (ruling == VMQ_RULING_DENY)
		is_confirmed = has_lasted(&refusal->denied_ms, CONSENT_CONFIRM_MS, now_ms);
	else if (ruling == VMQ_RULING_NOT_FOUND)
		is_confirmed = has_lasted(&refusal->not_found_ms, CONSENT_NOT_FOUND_MS, now_ms);
	else
		refusal->not_found_ms = NEVER;

	bool suspends = has_lasted(&refusal->first_ms, CONSENT_NOT_FOUND_MS, now_ms) ||
	                ruling == VMQ_RULING_DENY || consent->is_revalidating;

	if (is_confirmed)
		set_state(consent, refusal, CONSENT_WITHDRAWN);
	else if (suspends && refusal->state == CONSENT_CHALLENGED)
		set_state(consent, refusal, CONSENT_SUSPENDED);
	return refusal->state;
}

void
consent_note_unasked(Consent *consent, const char *filter, int64_t now_ms)
{
	Refusal *refusal = need_refusal(consent, filter);

	refusal->denied_ms = now_ms - CONSENT_CONFIRM_MS;
	refusal->not_found_ms = now_ms - CONSENT_NOT_FOUND_MS;
}

void
consent_withdraw(Consent *consent, const char *filter)
{
	set_state(consent, need_refusal(consent, filter), CONSENT_WITHDRAWN);
}

void
consent_forget(Consent *consent, const char *filter)
{
	const Refusal *refusal = find_refusal(consent, filter);

	if (refusal == NULL)
		return;
	consent->n[refusal->state]--;
	g_hash_table_remove(consent->refusals, filter);
}

void
consent_lower_to(Consent *consent, ConsentState most)
{
	GHashTableIter iter;
	void          *refusal;

	if (consent->refusals == NULL)
		return;
	g_hash_table_iter_init(&iter, consent->refusals);
	while (g_hash_table_iter_next(&iter, NULL, &refusal))
		set_state(consent, refusal, MIN(((Refusal *) refusal)->state, most));
}

bool
consent_detach(Consent *consent)
{
	consent->is_revalidating = consent->revalidates_will = false;
	consent_lower_to(consent, CONSENT_CHALLENGED);
	return consent_has(consent, CONSENT_CHALLENGED);
}

void
consent_write(const Consent *consent, const char *filter, Record *record, int64_t now_ms)
{
	const Refusal *refusal = find_refusal(consent, filter);

	if (refusal != NULL && refusal->denied_ms != NEVER)
		record->stamp = (uint64_t) MAX(now_ms - refusal->denied_ms, 1);
	if (refusal != NULL && refusal->not_found_ms != NEVER)
		record->count = (uint64_t) MAX(now_ms - refusal->not_found_ms, 1);
}

void
consent_load(Consent *consent, const char *filter, const Record *record, int64_t now_ms)
{
	Refusal *refusal = need_refusal(consent, filter);

	if (record->stamp != 0)
		refusal->denied_ms = now_ms - (int64_t) MIN(record->stamp, CONSENT_CONFIRM_MS);
	if (record->count != 0)
		refusal->not_found_ms = now_ms - (int64_t) MIN(record->count, CONSENT_NOT_FOUND_MS);
}

bool
consent_is_doubted(const Consent *consent, const char *filter)
{
	return consent != NULL && consent->is_revalidating &&
	       g_strcmp0(filter, consent->reached) > 0;
}

ConsentState
consent_get(const Consent *consent, const char *filter)
{
	const Refusal *refusal = find_refusal(consent, filter);

	return refusal != NULL ? refusal->state : CONSENT_GRANTED;
}

bool
consent_has(const Consent *consent, ConsentState state)
{
	return consent != NULL && consent->n[state] > 0;
}

typedef struct {
	GTree      *filters;
	VmqBytes    topic;
	ConsentFunc is_granted;
	void       *data;
} Search;

/* Returns `node` if its filter has this prefix. */
static GTreeNode *
if_begins(GTreeNode *node, const char *prefix)
{
	return node != NULL && g_str_has_prefix(g_tree_node_key(node), prefix) ? node : NULL;
}

static bool
grants(const Search *search, const char *filter)
{
	size_t group_size;

	return g_tree_lookup_node(search->filters, filter) != NULL &&
	       vmq_filter_matches(vmq_filter_strip_share(filter, &group_size), search->topic) &&
	       search->is_granted(search->data, filter);
}

/* Among the filters that begin with `start`, which matches the levels of the topic before `rest`. NULL: all. */
static bool
search_below(const Search *search, GString *start, const char *rest)
{
	size_t at = start->len, size = rest != NULL ? strcspn(rest, "/") : 0;

	if (if_begins(g_tree_lower_bound(search->filters, start->str), start->str) == NULL)
		return false;
	if (grants(search, g_string_append_c(start, '#')->str))
		return true;
	for (unsigned i = 0; rest != NULL && i < 2; i++) {
		const char *next = rest[size] != '\0' ? rest + size + 1 : NULL;

		g_string_truncate(start, at);
		g_string_append_len(start, i == 0 ? rest : "+", i == 0 ? (gssize) size : 1);
		if ((next == NULL && grants(search, start->str)) ||
		    search_below(search, g_string_append_c(start, '/'), next))
			return true;
	}
	return false;
}

bool
consent_covers(GTree *filters, VmqBytes topic, ConsentFunc is_granted, void *data)
{
	const Search     search = {filters, topic, is_granted, data};
	g_autofree char *name = g_strndup((const char *) topic.data, topic.size);
	g_autoptr(GString) start = g_string_new(NULL);

	if (filters == NULL || search_below(&search, start, name))
		return filters != NULL;
	for (GTreeNode *node = g_tree_lower_bound(filters, "$share/");
	     if_begins(node, "$share/") != NULL; node = g_tree_node_next(node)) {
		worker_take_steps(worker_here(), 1);
		if (grants(&search, g_tree_node_key(node)))
			return true;
	}
	return false;
}
