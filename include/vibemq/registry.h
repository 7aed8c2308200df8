/* SPDX-License-Identifier: Apache-2.0 */
/*
 * registry.h - what operators set for the whole cluster: users, roles and bans
 *
 * The registry is a table of texts that every node has completely, and keeps in its journal. No client
 * can read or write it. A key begins with its kind, as in "user/alice". A value has lines such as
 * "roles=a,b".
 *
 * Any node may change an entry. Of two versions of it, every node keeps the same one:
 *
 *	1. the one that was added later,
 *	2. else the removal, so that a change elsewhere does not bring a removed entry back,
 *	3. else the one that was changed later.
 *
 * A removed entry leaves a tombstone. It stays for ever, unless all versions had a `forget_ms`.
 *
 * Threads: control, unless a function says otherwise.
 * Memory:  an entry never changes, and is valid until the end of the turn.
 */
#pragma once

#include <vibemq/control.h>

G_BEGIN_DECLS

#define VMQ_REGISTRY_MAX_KEY   8192
#define VMQ_REGISTRY_MAX_VALUE 16384

typedef struct {
	const char *key;
	const char *value;  /* NULL: this is a tombstone */
	void       *object; /* of VmqRegistryKind.parse(); NULL: a tombstone, or not understood */
	VmqStamp    added;  /* when the entry was added */
	VmqStamp    stamp;  /* when it was changed last */
	int64_t     forget_ms; /* since the Unix epoch: when all nodes drop it; 0: never */
} VmqEntry;

/* ---- reading ---- */

/* The entry whose key is `prefix` and `name`, also a tombstone; NULL: none. Threads: any worker. */
VMQ_EXPORT const VmqEntry *vmq_registry_find(const char *prefix, const char *name);

/* The first entry with this prefix whose key is greater than `after`, which may be NULL. */
VMQ_EXPORT const VmqEntry *vmq_registry_next(const char *prefix, const char *after);

/* A copy of a field of a value; NULL: it has none. Threads: any. */
VMQ_EXPORT char *vmq_registry_get_field(const char *value, const char *field);

/* ---- changing ---- */

/*
 * Adds an entry, or replaces one. It fails if vmq_registry_check() does, if the broker is still starting,
 * and for a new key if the journal is full or limits.max_registry_entries is reached.
 */
VMQ_EXPORT bool vmq_registry_add(const char *key, const char *value, int64_t forget_ms,
                                 GError **error);

/* Gives an entry that exists another value, or removes it if that is NULL. */
VMQ_EXPORT bool vmq_registry_change(const VmqEntry *entry, const char *value, GError **error);

/* Whether both are UTF-8 and not too long, and the plugin for this kind, if any, understands them. */
VMQ_EXPORT bool vmq_registry_check(const char *key, const char *value, GError **error);

/* How far a command has come with vmq_registry_confirm(); all zeros at first. */
typedef struct {
	uint64_t mark;
	int64_t  until_ms;
} VmqSaving;

/*
 * Ends a command that has changed the registry; its run() returns the result. When the change is safe in
 * the journal, the answer gets a line "changed" with the three texts. Lines "warning" follow if the
 * change will not survive a restart, or has not been sent to some node. If it does not become safe,
 * the answer gets an error instead.
 */
VMQ_EXPORT VmqAnswerState vmq_registry_confirm(VmqSaving *saving, VmqAnswer *answer,
                                               const char *what, const char *name,
                                               const char *change);

/* ---- kinds of entries ---- */

typedef struct {
	const char *prefix; /* of their keys, such as "user/" */

	/* Makes VmqEntry.object, which any worker may read. `name` is the key without the prefix. */
	void *(*parse)(const char *name, const char *value, GError **error);
	GDestroyNotify free;

	/* The entry is in force. `is_first`: the key was not known, not even by a tombstone. */
	void (*on_changed)(void *state, const VmqEntry *entry, bool is_first);
} VmqRegistryKind;

/* Call the first one in init(), and the second one in exit(). `kind` is not copied. */
VMQ_EXPORT void vmq_registry_add_kind(const VmqRegistryKind *kind, void *state);
VMQ_EXPORT void vmq_registry_remove_kind(const VmqRegistryKind *kind);

/*
 * Has all sessions reviewed (on_review in hooks.h), as after a reload. For a plugin whose users or rights
 * have changed.
 */
VMQ_EXPORT void vmq_review_sessions(void);

/* ---- for the plugin that connects nodes ---- */

typedef struct {
	void (*on_changed)(void *state, const VmqEntry *entry); /* at this node */

	/* Appends the names of the live nodes that cannot be sent entries now, with commas between. */
	void (*name_unreached)(void *state, GString *names);
} VmqRegistryCarrier;

VMQ_EXPORT void vmq_registry_set_carrier(const VmqRegistryCarrier *carrier, void *state);

/* Each key belongs to one part, the same one on all nodes. Equal parts have equal checksums. */
#define VMQ_REGISTRY_PARTS 256
VMQ_EXPORT const uint64_t *vmq_registry_get_sums(void);
VMQ_EXPORT unsigned        vmq_registry_get_part(const VmqEntry *entry);
VMQ_EXPORT void vmq_registry_foreach(unsigned part, void (*each)(const VmqEntry *entry, void *data),
                                     void    *data);

/* Appends an entry for another node, as a record of the journal. */
VMQ_EXPORT void vmq_registry_pack(const VmqEntry *entry, GByteArray *out);

/* Takes those of the packed entries that win. False: some were malformed, and are left out. */
VMQ_EXPORT bool vmq_registry_merge(VmqBytes packed);

G_END_DECLS
