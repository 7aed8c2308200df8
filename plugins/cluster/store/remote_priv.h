/* SPDX-License-Identifier: Apache-2.0 */
/*
 * remote_priv.h - for the implementations of remote.h
 *
 * Threads: all but remote_new() and free() belongs to the thread of the request that is under way,
 *          and may block.
 */
#pragma once

#include "store/remote.h"

#include <json-glib/json-glib.h>

typedef struct Remote Remote;

typedef struct {
	const char *name;                              /* in messages: "etcd at …" */
	const char *remedies[REMOTE_ERROR_ANSWER + 1]; /* for each RemoteError */

	/* Calls remote_take_map() if there is a map, and remembers its revision. */
	void (*read)(Remote *remote, void *data);

	/* Follows a read. False: somebody else has written since, or it has failed. */
	bool (*write)(Remote *remote, void *data, const char *base64);

	/* Follows a read that found a map. Fails if a write would be refused, and changes nothing. */
	void (*rehearse)(Remote *remote, void *data);

	void (*free)(void *data);
} RemoteOps;

Store *remote_new(const RemoteConfig *config, const RemoteOps *ops, void *data);

/*
 * One exchange with the present endpoint; `authorization` and `json` may be NULL. Returns the status
 * and sets `answer`, to NULL if the body is not JSON. 0: it has failed.
 */
long remote_call(Remote *remote, const char *method, const char *path, const char *authorization,
                 const char *json, JsonNode **answer);

/* The server's reason if the last remote_call() was refused, or else a text with its status. */
const char *remote_get_refusal(const Remote *remote);

void remote_take_map(Remote *remote, const char *base64);

/* `why` may come from the server. `remedy` NULL: that of RemoteOps. */
void remote_fail(Remote *remote, RemoteError code, const char *why, const char *remedy);

const GError *remote_get_error(const Remote *remote); /* NULL: the request has not failed */
void          remote_clear_error(Remote *remote);

/* These accept NULL and nodes of other types, and return NULL for them. */
JsonNode   *remote_get_member(JsonNode *node, const char *name);
JsonNode   *remote_get_value(JsonNode *node, const char *name, GType type);
const char *remote_get_string(JsonNode *node, const char *name);
