/* SPDX-License-Identifier: Apache-2.0 */
/* crashing_log.c - mainly the counters and the log for the nodes of crashing.h */
#include "crashing.h"

#include <internal/membership.h>
#include <vibemq/log.h>

bool
vmq_session_is_member(VmqAddr session)
{
	(void) session;
	return false;
}

bool
vmq_session_has_segments(const VmqSessionOwner *owner)
{
	(void) owner;
	return false;
}

VmqCounter
vmq_counter_register(const char *name, const char *help)
{
	(void) name;
	(void) help;
	return 0;
}

void
vmq_counter_add(VmqCounter counter, int64_t amount)
{
	(void) counter;
	(void) amount;
}

bool
vmq_log_wants_debug(const char *area)
{
	(void) area;
	return false;
}

void
vmq_log(VmqLogLevel level, const char *area, const char *format, ...)
{
	(void) level;
	(void) area;
	(void) format;
}

void
vmq_log_limited(VmqLogLimit *limit, unsigned interval_ms, VmqLogLevel level, const char *area,
                const char *format, ...)
{
	(void) limit;
	(void) interval_ms;
	(void) area;
	(void) format;
	if (level == VMQ_LOG_WARN)
		on_warning(format);
}

void
claims_session_leaves(ClaimsPeer *peer, const char *client_id, const char *mount)
{
	(void) peer;
	(void) client_id;
	(void) mount;
}

void
claims_session_has_left(ClaimsPeer *peer, const char *client_id, const char *mount)
{
	claims_session_leaves(peer, client_id, mount);
}

void
claims_precede_marks(ClaimsPeer *peer)
{
	(void) peer;
}
