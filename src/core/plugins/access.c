/* SPDX-License-Identifier: Apache-2.0 */
/* access.c - asks the plugins what a client may read by the present rules, also if it is away */
#include "core/plugins/access.h"

#include "core/common/hooks.h"

#include <vibemq/broker.h>

_Atomic uint16_t access_epoch;

static _Atomic(GArray *) listeners; /* of RightsListener; NULL before the start is complete */

static _Atomic uint16_t reloaded_in;

bool
access_begin_epoch(bool is_reload)
{
	uint16_t next = access_get_epoch() % UINT16_MAX + 1;

	if (atomic_load(&listeners) == NULL || !hooks_has_review())
		return false;
	if (is_reload)
		atomic_store(&reloaded_in, next);
	atomic_store(&access_epoch, next);
	return true;
}

bool
access_has_reloaded_since(uint16_t epoch)
{
	uint16_t now = access_get_epoch();

	return (uint16_t) (now - atomic_load(&reloaded_in)) < (uint16_t) (now - epoch);
}

bool
access_are_rulings_void(const VmqClient *client, uint16_t epoch)
{
	return access_has_reloaded_since(epoch) || (client != NULL && epoch != access_get_epoch() &&
	                                            hooks_get_terms(client).depends_on_roles);
}

GArray *
access_swap_listeners(GArray *all)
{
	return atomic_exchange(&listeners, all);
}

ListenerCounts
access_count_listeners(const char *own)
{
	const GArray  *all = atomic_load(&listeners);
	ListenerCounts counts = {.n = all != NULL ? all->len : 0};

	for (unsigned i = 0; i < counts.n; i++) {
		const RightsListener *listener = &g_array_index(all, RightsListener, i);

		counts.n_identifying += listener->identifies;
		counts.n_anonymous += listener->allows_anonymous;
		if (g_strcmp0(listener->address, own) == 0)
			counts.own = listener;
	}
	return counts;
}

const RightsListener *
access_get_listener(unsigned i)
{
	const GArray *all = atomic_load(&listeners);

	return all != NULL && i < all->len ? &g_array_index(all, RightsListener, i) : NULL;
}

VmqClient
access_describe_absent(const char *client_id, const char *username, const char *listener)
{
	const RightsListener *own = access_count_listeners(listener).own;

	return (VmqClient){.id = client_id,
	                   .username = username,
	                   .address = "-",
	                   .listener = own != NULL ? own->address : NULL};
}

/* Not if TLS may have given the name to a client that is away. */
bool
access_is_user_gone(const VmqClient *client, bool is_absent)
{
	const RightsListener *own = is_absent ? access_count_listeners(client->listener).own : NULL;

	if (is_absent && (own == NULL || (own->identifies && client->username != NULL)))
		return false;
	return hooks_review(client, is_absent) == VMQ_DENY;
}

bool
access_ask(const VmqClient *client, bool is_absent, VmqAccess *access)
{
	access->client = client;
	access->is_review = access->is_question = true;
	access->is_absent = is_absent;

	bool is_allowed = hooks_authorize(access) != VMQ_DENY;

	access->client = NULL;
	return is_allowed;
}

bool
access_may_read(const VmqClient *client, bool is_absent, VmqBytes topic, bool is_delivery)
{
	/* Hooks need a string. Only a long topic needs an allocation for it. */
	char             on_stack[256];
	g_autofree char *on_heap = topic.size >= sizeof(on_stack) ? g_malloc(topic.size + 1) : NULL;
	char            *name = on_heap != NULL ? on_heap : on_stack;
	VmqAccess        access = {
		       .kind = VMQ_ACCESS_SUBSCRIBE, .topic = name, .is_delivery = is_delivery};

	memcpy(name, topic.data, topic.size);
	name[topic.size] = '\0';
	return access_ask(client, is_absent, &access);
}

Reach
access_find_reach(const MembershipEntry *member, const char *filter)
{
	VmqClient client =
		access_describe_absent(member->client_id, member->username, member->listener);
	size_t    group_size;
	VmqAccess access = {.kind = VMQ_ACCESS_SUBSCRIBE,
	                    .topic = vmq_filter_strip_share(filter, &group_size)};

	if (access_get_epoch() == 0 || g_strcmp0(member->listener, CLIENT_INSIDE) == 0)
		return REACH_ALL;
	if (access_is_user_gone(&client, true))
		return REACH_NONE;
	if (access_ask(&client, true, &access))
		return REACH_ALL;
	return access.is_partial ? REACH_PART : REACH_NONE;
}

bool
access_member_may_read(const MembershipEntry *member, VmqBytes topic, bool is_delivery)
{
	VmqClient client =
		access_describe_absent(member->client_id, member->username, member->listener);

	return access_may_read(&client, true, topic, is_delivery);
}
