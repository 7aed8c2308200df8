/* SPDX-License-Identifier: Apache-2.0 */
/* leftovers.c - ends the subscriptions at the other broker that the bridge no longer needs */
#include "retained/leftovers.h"

#include <vibemq/hash.h>
#include <vibemq/log.h>

/* A broker that has closed so many connections in a row after an UNSUBSCRIBE gets none. */
#define MAX_CLOSES 3

struct Leftovers {
	Relay               *relay;
	const Subscriptions *remote;
	Notes               *notes;
	GPtrArray *
		removed; /* the noted filters that the options lack, and that have not been ended */
	unsigned n_grants; /* at the last search */
	uint64_t ping;     /* behind the UNSUBSCRIBE packets; 0: none are on their way */
	unsigned n_closes;
};

Leftovers *
leftovers_new(Relay *relay, const Subscriptions *remote, Notes *notes)
{
	Leftovers *leftovers = g_new(Leftovers, 1);

	*leftovers = (Leftovers){relay, remote, notes, g_ptr_array_new_with_free_func(g_free)};
	return leftovers;
}

void
leftovers_free(Leftovers *leftovers)
{
	g_ptr_array_unref(leftovers->removed);
	g_free(leftovers);
}

/* No filter has a null character, so that ends each one. */
static void
write_note(const Leftovers *leftovers)
{
	g_auto(GStrv) present = subscriptions_list(leftovers->remote);
	g_autoptr(GString) note = g_string_new(NULL);

	for (char **filter = present; *filter != NULL; filter++)
		g_string_append_c(g_string_append(note, *filter), '\0');
	for (guint i = 0; i < leftovers->removed->len; i++)
		g_string_append_c(g_string_append(note, leftovers->removed->pdata[i]), '\0');
	notes_set_filters(leftovers->notes, (VmqBytes){(const uint8_t *) note->str, note->len});
}

void
leftovers_begin(Leftovers *leftovers, bool has_session)
{
	g_autoptr(VmqMsg) note = has_session ? notes_get_filters(leftovers->notes) : NULL;
	g_autoptr(GHashTable) known = g_hash_table_new(vmq_str_hash, g_str_equal);
	g_auto(GStrv) present = subscriptions_list(leftovers->remote);
	VmqBytes rest = note != NULL ? vmq_msg_get_payload(note) : (VmqBytes){0};

	for (char **filter = present; *filter != NULL; filter++)
		g_hash_table_add(known, *filter);
	g_ptr_array_set_size(leftovers->removed, 0);
	for (const uint8_t *end;
	     rest.size > 0 && (end = memchr(rest.data, 0, rest.size)) != NULL;) {
		const char *filter = (const char *) rest.data;

		if (vmq_filter_is_valid(filter) && g_hash_table_add(known, (char *) filter))
			g_ptr_array_add(leftovers->removed, g_strdup(filter));
		rest = (VmqBytes){end + 1, rest.size - (size_t) (end + 1 - rest.data)};
	}
	leftovers->n_grants = subscriptions_count_grants(leftovers->remote) - 1;
	if (!leftovers->relay->is_clean)
		write_note(leftovers);
}

static void
unsubscribe(Leftovers *leftovers)
{
	g_autoptr(GPtrArray) filters = g_ptr_array_new();
	GPtrArray *needed = g_ptr_array_new_with_free_func(g_free);

	subscriptions_list_covered(leftovers->remote, filters);
	for (guint i = 0; i < leftovers->removed->len; i++) {
		char *filter = leftovers->removed->pdata[i];

		if (subscriptions_may_need(leftovers->remote, filter))
			g_ptr_array_add(needed, g_strdup(filter));
		else
			g_ptr_array_add(filters, filter);
	}
	subscriptions_remove(leftovers->remote, filters);
	if (filters->len > 0)
		leftovers->ping = relay_ping(leftovers->relay, SIDE_REMOTE);
	g_ptr_array_unref(leftovers->removed);
	leftovers->removed = needed;
}

void
leftovers_step(Leftovers *leftovers)
{
	if (leftovers->ping != 0 &&
	    relay_has_passed(leftovers->relay, SIDE_REMOTE, leftovers->ping)) {
		leftovers->ping = 0;
		leftovers->n_closes = 0;
		if (!leftovers->relay->is_clean)
			write_note(leftovers);
	}
	if (leftovers->ping != 0 || leftovers->n_closes >= MAX_CLOSES ||
	    subscriptions_are_busy(leftovers->remote) ||
	    leftovers->n_grants == subscriptions_count_grants(leftovers->remote))
		return;
	leftovers->n_grants = subscriptions_count_grants(leftovers->remote);
	unsubscribe(leftovers);
}

bool
leftovers_end(Leftovers *leftovers, bool is_closed)
{
	bool is_suspect = is_closed && leftovers->ping != 0;

	leftovers->ping = 0;
	if (is_suspect && ++leftovers->n_closes == MAX_CLOSES)
		vmq_warn("bridge",
		         "%s: the other broker closes the connection after an UNSUBSCRIBE, so old "
		         "filters stay, and messages can arrive twice",
		         leftovers->relay->name);
	return is_suspect;
}
