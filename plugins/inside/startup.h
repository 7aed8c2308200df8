/* SPDX-License-Identifier: Apache-2.0 */
/*
 * startup.h - keeps a node from being ready until messages are queued for the clients of a plugin
 *
 * Such a client, a bridge or an export, runs on one node. If that is this one, it must have its SUBACKs.
 * About the others, the plugin's command asks all nodes. Nothing outside the cluster is waited for.
 *
 * Owner:   the plugin.        Threads: control.
 */
#pragma once

#include <vibemq/control.h>
#include <vibemq/metrics.h>

/* Whether this broker collects the messages for a client. */
typedef enum {
	QUEUEING_NEEDLESS,  /* it subscribes to nothing */
	QUEUEING_ELSEWHERE, /* this node is not chosen */
	QUEUEING_SOON,
	QUEUEING_HERE,
} Queueing;

typedef struct {
	const char *noun;    /* "bridge": for the log, and the member of a line that has the name */
	const char *command; /* the plugin's command that lists its clients */
	const char *wait;    /* for vmq_set_waiting() */
	const char *(*get_name)(const void *client);
	Queueing (*get_queueing)(const void *client);
	void (*on_over)(void); /* may be NULL */
} StartupKind;

typedef struct Startup Startup;

/* In the hook on_ready, as no node is chosen earlier. `clients` must live as long, and may change. */
Startup *startup_new(VmqHost *host, const StartupKind *kind, const GPtrArray *clients,
                     VmqCounter timeouts);
void     startup_free(Startup *startup); /* accepts NULL */

/* Adds what a starting node wants to know to a client's line. `has_joined`: on_ready was called. */
void startup_describe(Queueing queueing, bool has_joined, VmqAnswer *answer);
