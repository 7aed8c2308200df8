/* SPDX-License-Identifier: Apache-2.0 */
/* outage.c - the faults of the broker that will pass, and whether a client is told of them */
#include "net/outage.h"

#include "core/common/core.h"

/* Exports and bridges inside the broker need the reason code, and so does a Server Reference. */
bool
outage_is_hidden(OutageCause cause, const VmqClient *client)
{
	return core_limits()->hide_outages && cause != OUTAGE_NONE && !client_is_inside(client) &&
	       !(cause == OUTAGE_STOP && core_limits()->server_reference != NULL);
}

OutageCause
outage_from_plugin(VmqReason reason, OutageCause cause)
{
	if (reason == VMQ_REASON_SERVER_SHUTTING_DOWN)
		return OUTAGE_STOP;
	return reason == VMQ_REASON_SERVER_UNAVAILABLE || reason == VMQ_REASON_SERVER_BUSY
	               ? cause
	               : OUTAGE_NONE;
}
