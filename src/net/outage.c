/* SPDX-License-Identifier: Apache-2.0 */
/* outage.c - the faults of the broker that will pass, and whether a client is told of them */
#include "net/outage.h"

#include "core/core.h"

#include <stdatomic.h>

#include <internal/service_name.h>
#include <vibemq/log.h>

static const struct {
	const char *text;            /* for the log; NULL: the log does not suggest the option */
	bool        names_successor; /* limits.server_reference tells clients where to go instead */
} causes[OUTAGE_N_CAUSES] = {
	[OUTAGE_STOP] = {.names_successor = true},
	[OUTAGE_REBALANCE] = {0},
	[OUTAGE_CUT_OFF] = {.text = "this node is cut off from the others"},
	[OUTAGE_LOGIN] = {.text = "its login cannot be checked now"},
	[OUTAGE_SESSION] = {.text = "its session cannot come from another node now"},
	[OUTAGE_SERVICE] = {.text = " is failing"}, /* after its name */
	[OUTAGE_DISK] = {.text = "the disk is full"},
	[OUTAGE_MEMORY] = {.text = "this node lacks memory"},
};

/* Exports and bridges inside the broker need the reason code, and so does a Server Reference. */
static bool
can_hide(OutageCause cause, const VmqClient *client)
{
	return cause != OUTAGE_NONE && !client_is_inside(client) &&
	       !(causes[cause].names_successor && core_limits()->server_reference != NULL);
}

bool
outage_is_hidden(OutageCause cause, const VmqClient *client)
{
	return core_limits()->hide_outages && can_hide(cause, client);
}

void
outage_suggest_option(OutageCause cause, const VmqClient *client)
{
	static atomic_flag has_suggested = ATOMIC_FLAG_INIT;

	if (core_limits()->hide_outages || !can_hide(cause, client) || causes[cause].text == NULL ||
	    atomic_flag_test_and_set(&has_suggested))
		return;
	vmq_warn("conn",
	         "client=%s is refused because %s%s. Many client libraries take that as final, and "
	         "give up or drop the message: set limits.hide_outages, so that they wait or try "
	         "again",
	         client->id != NULL ? client->id : "-",
	         cause == OUTAGE_SERVICE ? vmq_rights_service_get_name() : "", causes[cause].text);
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
