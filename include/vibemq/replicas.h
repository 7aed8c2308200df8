/* SPDX-License-Identifier: Apache-2.0 */
/*
 * replicas.h - one plugin stores replicas of other journals, and a small state, for another one
 *
 * The plugin persist offers its folder, and the plugin cluster uses it. A *store* has at most one
 * replica of each journal, and a *new copy* beside it, which does not survive a restart. A journal
 * is named by a number that is not 0.
 */
#pragma once

#include <vibemq/journal.h>

G_BEGIN_DECLS

/* What a store has when it is opened. The caller makes the arrays, and frees all of it. */
typedef struct {
	GBytes  *state; /* NULL: none was saved */
	uint64_t own;   /* as it was saved */
	GArray  *whole; /* of uint64_t: the journals whose replicas can be read to their end */
	GArray  *lost;  /* those whose replicas are missing or damaged */
} VmqReplicasFound;

typedef void (*VmqUnitFunc)(VmqBytes unit, void *data);

/*
 * All functions may block. Those that return false set the error. Different journals, and save(),
 * may be used on different threads at the same time.
 */
typedef struct {
	/* `data` is that of vmq_replicas_offer(). The store may outlive the plugin's exit(). */
	void *(*open)(void *data, VmqReplicasFound *found, GError **error);
	void (*close)(void *store); /* after release() of all its journals */

	/* Sets the state and all replicas aside. Before anything else is done with the store. */
	bool (*renew)(void *store, GError **error);

	/* Replaces both in one step, which is safe when it returns true. `state` may be NULL. */
	bool (*save)(void *store, GBytes *state, uint64_t own, GError **error);

	/* Returns the `handle` of a journal, whether it has a replica or not. One at a time. */
	void *(*hold)(void *store, uint64_t journal);
	void (*release)(void *handle);
	bool (*has_replica)(void *handle);

	bool (*begin)(void *handle, GError **error); /* an empty new copy; deletes an earlier one */

	/*
	 * Appends to the new copy, or else to the replica; the units are safe when it returns true.
	 * Only the first unit may begin a round, and only the last one may end one. What is older
	 * than a round that has begun and ended is dropped.
	 */
	bool (*add)(void *handle, const VmqBytes *units, size_t n, GError **error);

	bool (*replace)(void *handle, GError **error); /* the new copy becomes the replica */

	/* Deletes a new copy, and calls func() with each unit of the replica. */
	bool (*read)(void *handle, VmqUnitFunc func, void *data, GError **error);

	/* Deletes a new copy. Deletes the replica, too, or sets it aside for the operator. */
	bool (*discard)(void *handle, bool sets_aside, GError **error);
} VmqReplicasOps;

/* NULL ends the offer. Threads: control, in init() and exit().    Memory: `ops` must stay valid. */
VMQ_EXPORT void vmq_replicas_offer(VmqHost *host, const VmqReplicasOps *ops, void *data);

/* NULL: no plugin has made an offer. Threads: control, after every plugin's init(). */
VMQ_EXPORT const VmqReplicasOps *vmq_replicas_find(VmqHost *host, void **data);

G_END_DECLS
