/* SPDX-License-Identifier: Apache-2.0 */
/* weight.c - counts the memory of sessions, with their subscriptions and wills, for core/memory/growth.h */
#include "session/session_priv.h"

#include "core/memory/memory.h"

#include <string.h>

static GrowthKind
get_growth_kind(const Session *session)
{
	return session->filter_bytes >= GROWTH_MANY_FILTERS_BYTES ? GROWTH_FILTERS
	                                                          : GROWTH_SESSIONS;
}

void
session_weigh(Session *session, int step)
{
	size_t bytes = session->filter_bytes;

	if (bytes >= GROWTH_LEAST_ALLOWANCE)
		growth_count_several_filters(step * (int64_t) bytes);
	if (step > 0)
		session->is_weighed_lasting = session->expiry_s > 0;
	if (session->is_weighed_lasting)
		bytes += sizeof(*session) + strlen(session->id) + will_bytes(session->will);
	growth_count(get_growth_kind(session), session->is_weighed_lasting, step * (int64_t) bytes);
}

Will *
session_swap_will(Session *session, Will *will)
{
	Will *old = session->will;

	if (session->is_weighed_lasting && old != will) {
		session_weigh(session, -1);
		session->will = will;
		session_weigh(session, 1);
		memory_allocated(will_bytes(will));
	}
	session->will = will;
	return old;
}
