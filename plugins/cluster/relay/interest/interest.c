/* SPDX-License-Identifier: Apache-2.0 */
/* interest.c - the filters that this node's clients have subscribed to, as other nodes know them */
#include "relay/interest/interest.h"

#include "relay/interest/cover.h"

#include <string.h>

#include <vibemq/loop.h>

/* The longest gossip value: well below what one datagram of a VibeMQ node can hold. */
#define GOSSIP_BYTES (16 * 1024)

/* A frame has this many filters at most, and this many bytes, besides the last filter. */
#define PART_FILTERS 256
#define PART_BYTES   (32 * 1024)

typedef enum {
	UNWANTED,
	WANTED_BY_GROUPS, /* only in shared subscriptions */
	WANTED,
} Demand;

struct Interest {
	VmqHost *host;
	GTree   *filters; /* -> Demand */
	Cover   *cover;
	bool     is_ungossiped; /* it has changed since it was gossiped */
};

static Demand
find_demand(const Interest *interest, const char *filter)
{
	return GPOINTER_TO_INT(g_tree_lookup(interest->filters, filter));
}

/* ---- links ---- */

/*
 * A VibeMQ node is told by gossip only: once per interval it replaces the filters that it got over
 * a link by those in gossip. A filter that a link told before gossip did would be in force, then
 * not, and then again (PROTOCOL.md, 6.8 and 6.12).
 */

bool
interest_send_part(const Interest *interest, Link *link)
{
	const char *told = link_get_told(link);
	GTreeNode  *node = g_tree_upper_bound(interest->filters, told);
	bool        is_first = *told == '\0';
	size_t      bytes = 0;
	g_autoptr(GPtrArray) part = g_ptr_array_new();
	g_autoptr(GByteArray) frames = g_byte_array_new();

	for (unsigned i = 0; node != NULL && i < PART_FILTERS && bytes < PART_BYTES; i++) {
		told = g_tree_node_key(node);
		if (GPOINTER_TO_INT(g_tree_node_value(node)) == WANTED)
			g_ptr_array_add(part, (char *) told);
		bytes += strlen(told);
		node = g_tree_node_next(node);
	}
	if (is_first)
		frame_put_sync(frames, part);
	else
		frame_put_update(frames, part, NULL);
	if (node == NULL)
		frame_put_empty(frames, FRAME_PUSHED);
	link_send(link, frames);
	link_set_told(link, node != NULL ? told : NULL);
	return node == NULL;
}

void
interest_send_change(const Interest *interest, Link *link, const char *filter, bool is_lazy)
{
	g_autoptr(GPtrArray) one = g_ptr_array_new();
	g_autoptr(GByteArray) frame = g_byte_array_new();
	bool is_wanted = find_demand(interest, filter) == WANTED;

	g_ptr_array_add(one, (char *) filter);
	frame_put_update(frame, is_wanted ? one : NULL, is_wanted ? NULL : one);
	if (is_lazy)
		link_send_lazily(link, frame);
	else
		link_send(link, frame);
}

/* ---- the filters ---- */

bool
interest_update(Interest *interest, const char *filter)
{
	Demand before = find_demand(interest, filter);
	Demand now = vmq_has_plain_interest(interest->host, filter)   ? WANTED
	             : vmq_has_local_interest(interest->host, filter) ? WANTED_BY_GROUPS
	                                                              : UNWANTED;

	if (now == before)
		return false;
	if (now != UNWANTED)
		g_tree_insert(interest->filters, g_strdup(filter), GINT_TO_POINTER(now));
	else
		g_tree_remove(interest->filters, filter);
	if (before == UNWANTED)
		cover_add(interest->cover, filter);
	else if (now == UNWANTED)
		cover_remove(interest->cover, filter);
	interest->is_ungossiped |= before == UNWANTED || now == UNWANTED;
	return true;
}

void
interest_gossip(Interest *interest, Gossip *gossip)
{
	if (!interest->is_ungossiped)
		return;
	interest->is_ungossiped = false;

	g_autofree char *json = cover_to_json(interest->cover, GOSSIP_BYTES);

	gossip_set(gossip, "subscriptions", json, vmq_now_ms());
}

static void
add_filter(const char *filter, void *interest)
{
	interest_update(interest, filter);
}

static int
compare(const void *a, const void *b, void *unused)
{
	(void) unused;
	return strcmp(a, b);
}

Interest *
interest_new(VmqHost *host)
{
	Interest *interest = g_new0(Interest, 1);

	interest->host = host;
	interest->filters = g_tree_new_full(compare, NULL, g_free, NULL);
	interest->cover = cover_new(interest->filters);
	vmq_local_filters_foreach(host, add_filter, interest);
	interest->is_ungossiped = true;
	return interest;
}

void
interest_free(Interest *interest)
{
	if (interest == NULL)
		return;
	cover_free(interest->cover);
	g_tree_unref(interest->filters);
	g_free(interest);
}
