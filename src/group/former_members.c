/* SPDX-License-Identifier: Apache-2.0 */
/* former_members.c - the members that a durable group remembers */
#include "group/former_members.h"

#include "core/common/core.h"

#define MOST_FORMER 32

VmqBytes
former_members_get_bytes(GBytes *list)
{
	VmqBytes bytes = {0};

	if (list != NULL)
		bytes.data = g_bytes_get_data(list, &bytes.size);
	return bytes;
}

static void
store(GBytes **list, const GPtrArray *entries)
{
	g_bytes_unref(*list);
	*list = entries->len > 0 ? membership_pack(entries) : NULL;
}

static gboolean
is_same_user(gconstpointer a, gconstpointer b)
{
	const MembershipEntry *one = a, *other = b;

	return (one->client_id == NULL) == (other->client_id == NULL) &&
	       g_strcmp0(one->username, other->username) == 0;
}

static unsigned
find_rule(const MembershipEntry *entry)
{
	return entry->client_id != NULL
	               ? limits_find_rule(core_limits(), entry->client_id, entry->username, true)
	               : 0;
}

/* Members may have a new identifier after each start. With too many users, the rest count as ordinary. */
static void
add(GPtrArray *entries, MembershipEntry member)
{
	guint i;

	if (g_ptr_array_find_with_equal_func(entries, &member, membership_is_same_client, NULL))
		return;
	for (i = entries->len; member.reach == REACH_ALL && i-- > 0;)
		if (is_same_user(entries->pdata[i], &member) &&
		    find_rule(entries->pdata[i]) == find_rule(&member))
			g_ptr_array_remove_index(entries, i);
	if (entries->len >= MOST_FORMER) {
		if (!g_ptr_array_find_with_equal_func(entries, &member, is_same_user, NULL))
			member = (MembershipEntry){0};
		if (g_ptr_array_find_with_equal_func(entries, &member, is_same_user, &i))
			g_ptr_array_remove_index(entries, i);
	}
	if (member.client_id != NULL && member.reach != REACH_UNKNOWN)
		member.reach = REACH_FORMER;
	g_ptr_array_add(entries, membership_entry_copy(&member));
}

void
former_members_add(GBytes **list, const MembershipEntry *member)
{
	g_autoptr(GPtrArray) entries = membership_unpack(former_members_get_bytes(*list));

	add(entries, *member);
	store(list, entries);
}

void
former_members_merge(GBytes **list, VmqBytes other)
{
	g_autoptr(GPtrArray) entries = membership_unpack(former_members_get_bytes(*list));
	g_autoptr(GPtrArray) others = membership_unpack(other);

	for (guint i = 0; i < others->len; i++)
		add(entries, *(const MembershipEntry *) others->pdata[i]);
	store(list, entries);
}
