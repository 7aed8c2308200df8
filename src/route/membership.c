/* SPDX-License-Identifier: Apache-2.0 */
/* membership.c - who the members of a shared group are, as far as their rights and limits differ */
#include "route/membership.h"

/* A job costs a question about each entry, and a change sends all to the other nodes. */
#define MOST_NAMED      64
#define MOST_IN_LIST    1024
#define MOST_NAME_BYTES 512

#define LIST_TYPE G_VARIANT_TYPE("a(ybsss)")

typedef struct {
	uint64_t         key; /* match_key() */
	MembershipEntry *entry;
	bool             is_connected;
} Listed;

/* ---- entries ---- */

static char *
copy_name(const char *name, bool *is_changed)
{
	if (name == NULL || *name == '\0')
		return NULL;

	char *copy = g_utf8_make_valid(name, (gssize) strnlen(name, MOST_NAME_BYTES));

	*is_changed |= !g_str_equal(copy, name);
	return copy;
}

MembershipEntry *
membership_entry_copy(const MembershipEntry *entry)
{
	MembershipEntry *copy = g_memdup2(entry, sizeof(*entry));
	bool             is_nameless = false;

	copy->client_id = copy_name(entry->client_id, &is_nameless);
	copy->username = copy_name(entry->username, &is_nameless);
	copy->listener = copy_name(entry->listener, &is_nameless);
	if ((is_nameless || copy->client_id == NULL) &&
	    (copy->reach == REACH_PART || copy->reach == REACH_FORMER))
		copy->reach = REACH_UNKNOWN;
	return copy;
}

void
membership_entry_free(void *entry)
{
	MembershipEntry *self = entry;

	if (self == NULL)
		return;
	g_free(self->client_id);
	g_free(self->username);
	g_free(self->listener);
	g_free(self);
}

gboolean
membership_is_same_client(gconstpointer a, gconstpointer b)
{
	const MembershipEntry *one = a, *other = b;

	return g_strcmp0(one->client_id, other->client_id) == 0 &&
	       g_strcmp0(one->username, other->username) == 0 &&
	       g_strcmp0(one->listener, other->listener) == 0;
}

static const char *
or_empty(const char *name)
{
	return name != NULL ? name : "";
}

GBytes *
membership_pack(const GPtrArray *entries)
{
	GVariantBuilder builder;

	g_variant_builder_init(&builder, LIST_TYPE);
	for (guint i = 0; i < entries->len; i++) {
		const MembershipEntry *entry = entries->pdata[i];

		g_variant_builder_add(&builder, "(ybsss)", entry->reach, entry->n_connected > 0,
		                      or_empty(entry->client_id), or_empty(entry->username),
		                      or_empty(entry->listener));
	}

	g_autoptr(GVariant) list = g_variant_ref_sink(g_variant_builder_end(&builder));

	return g_variant_get_data_as_bytes(list);
}

/* A list that is not understood is empty: the members count as ordinary, and their sessions check each job. */
GPtrArray *
membership_unpack(VmqBytes bytes)
{
	GPtrArray *entries = g_ptr_array_new_with_free_func(membership_entry_free);
	g_autoptr(GVariant) list = g_variant_ref_sink(
		g_variant_new_from_data(LIST_TYPE, bytes.data, bytes.size, FALSE, NULL, NULL));
	gsize n = g_variant_is_normal_form(list) ? g_variant_n_children(list) : 0;

	for (gsize i = 0; i < n && n <= MOST_IN_LIST; i++) {
		MembershipEntry entry = {.n = 1};
		guchar          reach;
		gboolean        is_connected;

		g_variant_get_child(list, i, "(yb&s&s&s)", &reach, &is_connected, &entry.client_id,
		                    &entry.username, &entry.listener);
		entry.reach = reach <= REACH_FORMER ? reach : REACH_UNKNOWN;
		entry.n_connected = is_connected != FALSE;
		g_ptr_array_add(entries, membership_entry_copy(&entry));
	}
	return entries;
}

/* ---- changes ---- */

static guint
count(const Membership *membership)
{
	return membership->entries != NULL ? membership->entries->len : 0;
}

static Listed *
find_session(const Membership *membership, VmqAddr session)
{
	uint64_t key = match_key(session);

	return count(membership) > 0 ? g_hash_table_lookup(membership->sessions, &key) : NULL;
}

static MembershipEntry *
add(Membership *membership, const MembershipEntry *like, VmqAddr source)
{
	MembershipEntry *entry = membership_entry_copy(like);

	if (membership->entries == NULL) {
		membership->entries = g_ptr_array_new_with_free_func(membership_entry_free);
		membership->sessions =
			g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, NULL);
	}
	entry->source = source;
	entry->number = ++membership->last_number;
	g_ptr_array_add(membership->entries, entry);
	return entry;
}

void
membership_clear(Membership *membership)
{
	g_clear_pointer(&membership->entries, g_ptr_array_unref);
	g_clear_pointer(&membership->sessions, g_hash_table_unref);
}

/* Rights can depend on the client identifier, so members that may read a part are never alike. */
static MembershipEntry *
find_or_add(Membership *membership, MembershipEntry wanted)
{
	unsigned n_named = 0;

	for (guint i = 0; i < count(membership); i++) {
		const MembershipEntry *entry = membership->entries->pdata[i];

		n_named += vmq_addr_is_none(entry->source) &&
		           (entry->reach == REACH_PART || entry->reach == REACH_UNKNOWN);
	}
	if (wanted.reach == REACH_PART && n_named >= MOST_NAMED)
		wanted.reach = REACH_UNKNOWN;
	for (guint i = 0; wanted.reach != REACH_PART && i < count(membership); i++) {
		MembershipEntry *entry = membership->entries->pdata[i];

		if (vmq_addr_is_none(entry->source) && entry->reach == wanted.reach &&
		    entry->limits_key == wanted.limits_key)
			return entry;
	}
	wanted.n = wanted.n_connected = 0;
	return add(membership, &wanted, VMQ_ADDR_NONE);
}

void
membership_set_session(Membership *membership, VmqAddr session, const MembershipEntry *entry)
{
	Listed *listed = find_session(membership, session);

	if (listed != NULL) {
		listed->entry->n_connected -= listed->is_connected;
		if (--listed->entry->n == 0)
			g_ptr_array_remove(membership->entries, listed->entry);
		g_hash_table_remove(membership->sessions, listed);
	}
	if (entry == NULL)
		return;
	listed = g_new(Listed, 1);
	*listed = (Listed){match_key(session), find_or_add(membership, *entry), false};
	listed->entry->n++;
	g_hash_table_add(membership->sessions, listed);
}

void
membership_set_list(Membership *membership, VmqAddr source, VmqBytes list)
{
	g_autoptr(GPtrArray) entries = list.size > 0 ? membership_unpack(list) : NULL;

	for (guint i = count(membership); i-- > 0;)
		if (vmq_addr_equal(((MembershipEntry *) membership->entries->pdata[i])->source,
		                   source))
			g_ptr_array_remove_index(membership->entries, i);
	for (guint i = 0; entries != NULL && i < entries->len; i++)
		add(membership, entries->pdata[i], source);
}

void
membership_update(Membership *membership, Members *members, VmqAddr sink)
{
	if (membership->entries == NULL || vmq_addr_is_none(sink))
		return;

	Listed *listed = find_session(membership, sink);

	if (grants_find(members_find(members, sink), sink) == NULL &&
	    grants_find(&members->suspended, sink) == NULL) {
		membership_set_session(membership, sink, NULL);
		membership_set_list(membership, sink, (VmqBytes){0});
	} else if (listed != NULL) {
		listed->entry->n_connected -= listed->is_connected;
		listed->is_connected = grants_find(&members->connected, sink) != NULL;
		listed->entry->n_connected += listed->is_connected;
	}
	membership->version++;
	membership->is_selective = false;
	for (guint i = 0; i < count(membership); i++) {
		const MembershipEntry *entry = membership->entries->pdata[i];

		membership->is_selective |= entry->reach != REACH_ALL && entry->n_connected > 0;
	}
}

/* ---- questions ---- */

/* A sink without a list has ordinary members. */
static void
list_of_sink(const Membership *membership, VmqAddr sink, bool is_connected, GPtrArray *list)
{
	guint n_before = list->len;

	for (guint i = 0; i < count(membership); i++) {
		MembershipEntry entry = *(MembershipEntry *) membership->entries->pdata[i];

		entry.n_connected *= is_connected;
		if (vmq_addr_equal(entry.source, sink))
			g_ptr_array_add(list, membership_entry_copy(&entry));
	}
	if (list->len == n_before)
		g_ptr_array_add(list, membership_entry_copy(&(MembershipEntry){
					      .n_connected = is_connected, .source = sink}));
}

GPtrArray *
membership_list(const Membership *membership, const Members *members, bool elsewhere)
{
	GPtrArray      *list = g_ptr_array_new_with_free_func(membership_entry_free);
	const Match    *keeper = members_find_lasting_keeper(members);
	MembershipEntry ordinary = {.n = members->connected.n + members->disconnected.n,
	                            .n_connected = members->connected.n};

	for (guint i = 0; i < count(membership); i++) {
		const MembershipEntry *entry = membership->entries->pdata[i];

		if (!vmq_addr_is_none(entry->source))
			continue;
		if (entry->reach != REACH_NONE) /* those are suspended */
			ordinary.n -= MIN(ordinary.n, entry->n);
		ordinary.n_connected -= entry->n_connected;
		g_ptr_array_add(list, membership_entry_copy(entry));
	}
	if (ordinary.n > 0)
		g_ptr_array_add(list, membership_entry_copy(&ordinary));
	if (keeper != NULL)
		list_of_sink(membership, keeper->addr, false, list);
	for (uint32_t i = 0; elsewhere && i < members->nodes.n; i++) {
		const Match *node = grants_at(&members->nodes, i);

		list_of_sink(membership, node->addr, members_count_on(node, true) > 0, list);
	}
	return list;
}

bool
membership_admits(const Membership *membership, const Job *job, const Match *member)
{
	const Listed *listed = find_session(membership, member->addr);
	uint32_t      number = listed != NULL ? listed->entry->number : 0;

	for (unsigned i = 0; i < job->n_takers; i++) {
		const MembershipEntry *taker = job->takers[i];

		if (member->flags & VMQ_GRANT_RELAY
		            ? vmq_addr_equal(taker->source, member->addr)
		            : vmq_addr_is_none(taker->source) && taker->number == number)
			return true;
	}
	return false;
}
