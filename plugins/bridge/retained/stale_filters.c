/* SPDX-License-Identifier: Apache-2.0 */
/* stale_filters.c - ends the subscriptions at the other broker that the bridge no longer needs */
#include "retained/stale_filters.h"

#include <vibemq/hash.h>
#include <vibemq/log.h>

/* A broker that has closed so many connections in a row after an UNSUBSCRIBE gets none. */
#define MAX_CLOSES 3

struct StaleFilters {
	Relay               *relay;
	const Subscriptions *remote;
	Notes               *notes;
	GPtrArray *
		removed; /* the noted filters that the options lack, and that have not been ended */
	unsigned n_grants; /* at the last search */
	uint64_t ping;     /* behind the UNSUBSCRIBE packets; 0: none are on their way */
	unsigned n_closes;
};

StaleFilters *
stale_filters_new(Relay *relay, const Subscriptions *remote, Notes *notes)
{
	StaleFilters *stale = g_new(StaleFilters, 1);

	*stale = (StaleFilters){relay, remote, notes, g_ptr_array_new_with_free_func(g_free)};
	return stale;
}

void
stale_filters_free(StaleFilters *stale)
{
	g_ptr_array_unref(stale->removed);
	g_free(stale);
}

/* No filter has a null character, so that ends each one. */
static void
write_note(const StaleFilters *stale)
{
	g_auto(GStrv) present = subscriptions_list(stale->remote);
	g_autoptr(GString) note = g_string_new(NULL);

	for (char **filter = present; *filter != NULL; filter++)
		g_string_append_c(g_string_append(note, *filter), '\0');
	for (guint i = 0; i < stale->removed->len; i++)
		g_string_append_c(g_string_append(note, stale->removed->pdata[i]), '\0');
	notes_set_filters(stale->notes, (VmqBytes){(const uint8_t *) note->str, note->len});
}

void
stale_filters_begin(StaleFilters *stale, bool has_session)
{
	g_autoptr(VmqMsg) note = has_session ? notes_get_filters(stale->notes) : NULL;
	g_autoptr(GHashTable) known = g_hash_table_new(vmq_str_hash, g_str_equal);
	g_auto(GStrv) present = subscriptions_list(stale->remote);
	VmqBytes rest = note != NULL ? vmq_msg_get_payload(note) : (VmqBytes){0};

	for (char **filter = present; *filter != NULL; filter++)
		g_hash_table_add(known, *filter);
	g_ptr_array_set_size(stale->removed, 0);
	for (const uint8_t *end;
	     rest.size > 0 && (end = memchr(rest.data, 0, rest.size)) != NULL;) {
		const char *filter = (const char *) rest.data;

		if (vmq_filter_is_valid(filter) && g_hash_table_add(known, (char *) filter))
			g_ptr_array_add(stale->removed, g_strdup(filter));
		rest = (VmqBytes){end + 1, rest.size - (size_t) (end + 1 - rest.data)};
	}
	stale->n_grants = subscriptions_count_grants(stale->remote) - 1;
	if (!stale->relay->is_clean)
		write_note(stale);
}

static void
unsubscribe(StaleFilters *stale)
{
	g_autoptr(GPtrArray) filters = g_ptr_array_new();
	GPtrArray *needed = g_ptr_array_new_with_free_func(g_free);

	subscriptions_list_covered(stale->remote, filters);
	for (guint i = 0; i < stale->removed->len; i++) {
		char *filter = stale->removed->pdata[i];

		if (subscriptions_may_need(stale->remote, filter))
			g_ptr_array_add(needed, g_strdup(filter));
		else
			g_ptr_array_add(filters, filter);
	}
	subscriptions_remove(stale->remote, filters);
	if (filters->len > 0)
		stale->ping = relay_ping(stale->relay, SIDE_REMOTE);
	g_ptr_array_unref(stale->removed);
	stale->removed = needed;
}

void
stale_filters_step(StaleFilters *stale)
{
	if (stale->ping != 0 && relay_has_passed(stale->relay, SIDE_REMOTE, stale->ping)) {
		stale->ping = 0;
		stale->n_closes = 0;
		if (!stale->relay->is_clean)
			write_note(stale);
	}
	if (stale->ping != 0 || stale->n_closes >= MAX_CLOSES ||
	    subscriptions_are_busy(stale->remote) ||
	    stale->n_grants == subscriptions_count_grants(stale->remote))
		return;
	stale->n_grants = subscriptions_count_grants(stale->remote);
	unsubscribe(stale);
}

bool
stale_filters_end(StaleFilters *stale, bool is_closed)
{
	bool is_suspect = is_closed && stale->ping != 0;

	stale->ping = 0;
	if (is_suspect && ++stale->n_closes == MAX_CLOSES)
		vmq_warn("bridge",
		         "%s: the other broker closes the connection after an UNSUBSCRIBE, so old "
		         "filters stay, and messages can arrive twice",
		         stale->relay->name);
	return is_suspect;
}
