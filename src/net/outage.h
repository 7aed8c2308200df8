/* SPDX-License-Identifier: Apache-2.0 */
/*
 * outage.h - the faults of the broker that will pass, and whether a client is told of them
 *
 * Client libraries reconnect and resend when a connection only closes, but many take a reason code as
 * final. So with limits.hide_outages an *outage* is *hidden*: the last packet of a connection is left
 * out, a SUBACK or UNSUBACK becomes a close, and a PUBLISH waits (conn_publish.c).
 *
 * The cause decides, not the code: "Quota exceeded" for a full disk is hidden, but not for a limit of
 * the client. The code that finds a cause names it here; all that is not listed is about the client.
 *
 * Threads: any worker.
 */
#pragma once

#include "core/client.h"

typedef enum {
	OUTAGE_NONE,
	OUTAGE_STOP,      /* the broker stops or drains */
	OUTAGE_REBALANCE, /* it sends clients to other nodes */
	OUTAGE_CUT_OFF,   /* the node has lost its cluster */
	OUTAGE_LOGIN,     /* a login cannot be checked now */
	OUTAGE_SESSION,   /* a session cannot come from another node now */
	OUTAGE_SERVICE,   /* the rights service is down */
	OUTAGE_DISK,      /* the disk is full */
	OUTAGE_MEMORY,    /* the node lacks memory, but not because of this client */
	OUTAGE_N_CAUSES,
} OutageCause;

bool outage_is_hidden(OutageCause cause, const VmqClient *client);

/* A login or a message is refused with a code. Logs once if limits.hide_outages would avoid that. */
void outage_suggest_option(OutageCause cause, const VmqClient *client);

/* A plugin tells its cause only by the code of its refusal. Returns `cause`, or OUTAGE_NONE. */
OutageCause outage_from_plugin(VmqReason reason, OutageCause cause);
