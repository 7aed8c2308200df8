/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tentative.h - what plugins do for a client in on_subscribe, until its filter is granted or refused
 *
 * The calls are *tentative*, because a later plugin or a limit may refuse the filter. From the first call
 * to the decision, which is in the same turn, the session has HOLD_TENTATIVE and sends nothing.
 *
 * Messages wait in a list, where no limit can send them early, or drop others for them. Messages that a
 * hook publishes to the client join that list, so that they keep their order. Subscriptions change at once,
 * so that each call has its usual result, and the session remembers how they were. The queue of a shared
 * group hears of a new member only after the decision, because that can make the group durable.
 *
 * Threads: the session's worker.
 */
#pragma once

#include "session/session.h"

/* Comes before each call of a plugin in on_subscribe. The address of `plugin` identifies it. */
void tentative_begin_call(Session *session, const char *plugin);

/*
 * The plugin is about to add or remove this filter. `is_change` is false if the session already is as
 * the plugin wants it. Does nothing outside on_subscribe.
 */
void tentative_note_filter(Session *session, const char *filter, bool is_change);

/* The filter is granted, so all calls take effect. */
void tentative_confirm(Session *session);

/* The filter is refused. Only the calls of the plugin `refuser` take effect; NULL: a limit has refused it. */
void tentative_undo(Session *session, const char *refuser);
