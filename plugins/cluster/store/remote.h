/* SPDX-License-Identifier: Apache-2.0 */
/*
 * remote.h - what the stores in etcd and in Kubernetes have in common
 *
 * A swap reads the map, and writes the next one on the condition that nobody has written meanwhile.
 * If an endpoint fails, the next one is tried; if all do, the answer is an error that names the last
 * one and the remedy.
 *
 * One request is under way at a time. Of those that come meanwhile only the last one is kept, and a
 * read gives way to a swap, and both to a restore.
 *
 * Threads: one, but for the work that is given to `offload`.
 */
#pragma once

#include "store/store.h"

#define REMOTE_ERROR remote_error_quark()
GQuark remote_error_quark(void);

/* A map that cannot be read is a MAP_ERROR. */
typedef enum {
	REMOTE_ERROR_UNREACHABLE, /* no endpoint has answered in time, or none can decide now */
	REMOTE_ERROR_DENIED,      /* the credentials or the permission */
	REMOTE_ERROR_ANSWER,      /* another refusal, or another kind of server */
} RemoteError;

typedef struct {
	const char *const *endpoints; /* such as "https://etcd1:2379"; at least one, then NULL */
	const char        *ca_file;   /* NULL: the system's authorities */
	const char        *cert_file, *key_file; /* NULL: none */
	unsigned           timeout_ms;           /* of one exchange with one endpoint */

	/* vmq_offload(): calls work(data) where it may block, and later done(data) on this thread. */
	void (*offload)(void (*work)(void *), void (*done)(void *), void *data);
} RemoteConfig;

/*
 * Accepts NULL. No answer comes afterwards. A request that is under way frees the rest when it is
 * done.
 */
void remote_free(Store *store);
