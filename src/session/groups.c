/* SPDX-License-Identifier: Apache-2.0 */
/*
 * groups.c - keeps messages for shared groups while no member is connected
 *
 * With limits.durable_groups, each shared group has a keeper: a session without a client. The
 * router chooses it while no member of the group is connected. When a member connects, also on
 * another node, the keeper gives it the messages that wait. As it is a session like others, the
 * limits of queues apply to it, and the journal keeps it.
 *
 * The group's name chooses the worker of the keeper, and other workers tell it what has changed. So
 * there is no keeper yet at the moment when the first member of a group has subscribed.
 */
#include "session/session_priv.h"

#include "core/core.h"
#include "journal/journal.h"
#include "route/router.h"
#include "run/worker.h"

#include <string.h>

#include <vibemq/log.h>

/* In place of a mount point. No listener can have this one, so no client can have such a session. */
#define KEEPER_MOUNT "$share"

bool
session_is_keeper(const Session *session)
{
	return g_strcmp0(session->owner.mount, KEEPER_MOUNT) == 0;
}

static void
add_keeper(const SessionOwner *owner)
{
	Session         *keeper = session_add(owner);
	SubscribeRequest request = {.filter = owner->client_id, .qos = 2};

	keeper->expiry_s = UINT32_MAX;
	keeper->is_durable = journal_is_open();
	session_write_state(keeper);
	session_add_filter(keeper, &request);
	session_write_subscribe(keeper, &request);
	vmq_debug("session", "group=%s keeps messages from now on while no member is connected",
	          owner->client_id);
}

typedef enum {
	MEMBER_JOINED,
	MEMBER_LEFT,
	MEMBER_JOINED_ELSEWHERE, /* on another node, which may have a keeper of its own */
} Event;

typedef struct {
	Mail  mail;
	Event event;
	char  filter[];
} Change;

static bool
is_needed(const Session *keeper, const Change *change)
{
	if (change->event == MEMBER_JOINED_ELSEWHERE)
		return keeper != NULL;
	return core_limits()->durable_groups &&
	       (change->event == MEMBER_JOINED || router_has_members(core.router, change->filter));
}

static void
on_change(Mail *mail)
{
	Change      *change = (Change *) mail;
	SessionOwner owner = {.client_id = change->filter,
	                      .mount = g_intern_static_string(KEEPER_MOUNT)};
	Session     *keeper = session_find(&owner);

	if (!is_needed(keeper, change)) {
		if (keeper != NULL)
			session_end(keeper);
	} else if (keeper == NULL) {
		add_keeper(&owner);
	} else if (change->event != MEMBER_LEFT) {
		session_redispatch_queue(keeper);
	}
	g_free(change);
}

static void
on_change_dropped(Mail *mail)
{
	g_free(mail);
}

static void
tell_keeper(const char *filter, Event event)
{
	size_t  size = strlen(filter) + 1;
	Change *change = g_malloc(sizeof(Change) + size);

	change->mail = (Mail){.open = on_change, .drop = on_change_dropped};
	change->event = event;
	memcpy(change->filter, filter, size);
	worker_post(session_worker_for(filter), &change->mail);
}

void
group_joined(const char *filter)
{
	tell_keeper(filter, MEMBER_JOINED);
}

void
group_left(const char *filter)
{
	tell_keeper(filter, MEMBER_LEFT);
}

void
sessions_deliver_kept(const char *group)
{
	tell_keeper(group, MEMBER_JOINED_ELSEWHERE);
}
