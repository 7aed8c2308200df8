/* SPDX-License-Identifier: Apache-2.0 */
/*
 * nodes.h - asks the nodes of a cluster for commands that need all of them, such as a backup
 *
 * A broker that is in no cluster counts as one node, whose name is empty.
 *
 * Fails: with the name of the node and its error. The connection is of no use after that.
 */
#pragma once

#include "tools/ctl/connection.h"

#include <internal/json_line.h>

/* How long a node may be silent, or a backup wait for something. */
#define NODES_PATIENCE_S 120

typedef struct {
	char   *name;
	bool    is_ready;
	int64_t n_retained, n_sessions;
} NodeStatus;

typedef struct {
	Connection  *connection;
	const char  *only;    /* no other node counts; NULL: all do */
	char *const *without; /* these do not count; may be NULL */
	GArray      *found;   /* of NodeStatus, by name; see nodes_find() */

	/* The one with the control socket, unless it does not count. Then one that is ready. */
	const NodeStatus *nearest;

	char *unsettled; /* what nodes_find() waits for; NULL: nothing */
} Nodes;

bool nodes_count(const Nodes *nodes, const char *label);

/*
 * Sets `found` to the nodes that count, and waits a while if one is starting or failing over. Fails
 * if one of them does not answer, or knows a peer that counts and has neither answered nor stopped
 * in good order.
 */
bool nodes_find(Nodes *nodes, GError **error);
void nodes_clear(Nodes *nodes);

/* After nodes_find(): fails if a name in `without` is not that of a node. */
bool nodes_check_without(const Nodes *nodes, GError **error);

static inline const NodeStatus *
nodes_get(const Nodes *nodes, unsigned i)
{
	return &g_array_index(nodes->found, NodeStatus, i);
}

/* A request for this node, or for all if that is NULL. */
JsonObject *nodes_request(const char *command, const char *node);

/* Frees the request. Calls `func`, unless it is NULL, for each line of the nodes that count. */
typedef bool (*NodesFunc)(JsonObject *line, void *data, GError **error);
bool nodes_ask(const Nodes *nodes, JsonObject *request, NodesFunc func, void *data, GError **error);

/*
 * Runs a command without arguments on this node, or on all if that is NULL, and returns the lines,
 * also those of errors. NULL: the connection has failed.
 */
GPtrArray *nodes_collect(Connection *connection, const char *command, const char *node,
                         GError **error);
GPtrArray *nodes_collect_answer(Connection *connection, JsonObject *request, GError **error);

/* Has the broker log the end of a backup or a restore. `error` is NULL if all of it has succeeded. */
void nodes_end_audit(const Nodes *nodes, const char *error);

/* Sets the argument to a pattern that matches the name, and perhaps others. */
void nodes_set_pattern(JsonObject *request, const char *argument, const char *name);

/* False if the line is an error of a node that counts. */
bool nodes_check_line(const Nodes *nodes, JsonObject *line, GError **error);

int nodes_compare_names(gconstpointer a, gconstpointer b); /* for g_ptr_array_sort() */

bool line_has_code(JsonObject *line, const char *code); /* of "status" or "peers" */

/* Sets the error, and returns false. */
bool nodes_fail(GError **error, const char *format, ...) G_GNUC_PRINTF(2, 3);
