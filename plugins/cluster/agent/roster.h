/* SPDX-License-Identifier: Apache-2.0 */
/*
 * roster.h - the failure detector: tracks the other nodes, and guesses which are dead
 *
 * Processes send each other a heartbeat, the *hello*, several times per ack_timeout. A hello also
 * names the processes that its sender hears, so one broken link makes nobody dead. The guesses only
 * decide when a node proposes a change of the map (store/map.h). A process is:
 *
 *   heard   if its own hello has arrived within ack_timeout
 *   slow    if its hellos have recently paused for longer, as on an overloaded machine
 *   dead    if nobody has heard it for takeover_after, or for ack_timeout if its port refuses
 *           connections. A node that hears fewer than half of the members waits twice
 *           takeover_after, so that the larger side of a network partition acts first.
 *
 * This module does no I/O and reads no clock.
 *
 * Owner: the agent. Threads: one.
 */
#pragma once

#include "store/founding.h"
#include "store/wire.h"

typedef enum {
	HELLO_STOPPING = 1,

	/* The sender has a copy of a journal whose listed disks have all left the cluster. */
	HELLO_HAS_ORPHAN = 2,

	/* The sender knows a newer map than the external store (etcd or Kubernetes) has. */
	HELLO_STORE_IS_BEHIND = 4,

	/*
	 * The sender asks another node to take over its journal. Either its disk is full
	 * (agent_room.c), or it cannot reach a journal's writer that the others reach (plan.h).
	 */
	HELLO_GIVES_WAY = 8,

	HELLO_HAS_RIVAL = 16, /* The sender cannot join, as a live member has the same name. */

	/*
	 * The sender asks the others to time a test write. They answer in `probe_ms`. If the
	 * sender's disk proves much slower, it sets the next two flags (speed.h).
	 */
	HELLO_ASKS_FOR_PROBE = 32,

	HELLO_DISK_IS_SLOW = 64,
	HELLO_DISK_STAYS_SLOW = 128,

	/* Data was lost: the sender's old copy has acknowledged units that a new writer lacked. */
	HELLO_FOUND_LOSS = 256,

	/* The sender's disk is full. It asks the others how much free space they have. */
	HELLO_ASKS_FOR_ROOM = 512,

	/* The sender has given up its journal because its disk is full. It takes no replicas. */
	HELLO_AWAITS_ROOM = 1024,
} HelloFlags;

#define HELLO_NOT_PROBED UINT32_MAX

typedef struct {
	uint64_t        disk;
	FoundingCluster cluster;

	/* The versions of the newest map that the sender knows, and of the map on its disk. */
	uint64_t version, saved_version;

	uint64_t flags;

	/*
	 * The sender's test write took this long. It is HELLO_NOT_PROBED if there is no current
	 * result, and 0 if the sender cannot test its disk.
	 */
	uint32_t probe_ms;
} Hello;

typedef struct Contact {
	uint64_t process;

	Hello hello; /* This is the last hello from the process, or all zeros before the first. */

	/*
	 * The rest of the last hello, or NULL. It says how far the sender's replicas reach, and how
	 * much disk space is free. agent_queries.c decodes it.
	 */
	GBytes *extents;

	bool    is_linked;
	bool    has_ended, is_said_to_have_ended;
	int64_t heard_ms;
	int64_t resumed_ms; /* Its hellos last resumed after a pause at this time; 0 if never. */

	/*
	 * The timeout after which the process counts as dead runs from this time. It restarts when
	 * any node hears the process, or when the process becomes a journal's writer.
	 */
	int64_t sign_ms;

	int64_t vouched_ms; /* Another node last reported hearing it at this time; 0 if never. */
	int64_t apart_ms;   /* Since when others hear it and this node does not; 0 if not so. */

	/*
	 * Until this time, this node places no new replica on the process. It is set when the
	 * process has not answered this node's replication messages for ack_timeout.
	 */
	int64_t shunned_ms;

	bool is_loss_reported; /* This node has already reported the process's HELLO_FOUND_LOSS. */

	bool            is_in_map; /* Only roster_update() uses this, while it runs. */
	struct Contact *next_of_disk;
} Contact;

/* Only roster.c changes these fields, except a Contact's `shunned_ms` and `is_loss_reported`. */
typedef struct {
	int64_t     ack_timeout_ms, takeover_after_ms;
	int64_t     now_ms;
	uint64_t    own_process;
	bool        is_minority;
	int64_t     majority_ms; /* In a minority: when half of the members were last heard. */
	GPtrArray  *contacts;
	GHashTable *by_process;
	GHashTable *by_disk; /* From a disk ID to its Contacts, chained by `next_of_disk`. */
} Roster;

void roster_init(Roster *roster, uint64_t own_process, int64_t ack_timeout_ms,
                 int64_t takeover_after_ms, int64_t now_ms);
void roster_clear(Roster *roster);

/* Sets the time. If this process was frozen, that time does not count as the others' silence. */
void roster_set_time(Roster *roster, int64_t now_ms);

/* Restarts the timeouts after which the other processes count as dead. */
void roster_forgive(Roster *roster);

/* Adds contacts for the members of `map` (may be NULL), and removes long-dead non-members. */
void roster_update(Roster *roster, const Map *map);

/*
 * Restarts the timeout of each process that has become a journal's writer since the map `old`,
 * which may be NULL. Without this, two nodes that reach the store but not each other would keep
 * taking the same journal from each other.
 */
void roster_note_writers(Roster *roster, const Map *old, const Map *map);

void roster_set_link(Roster *roster, uint64_t process, bool is_up, bool has_ended);

void roster_put_hello(const Roster *roster, const Hello *own, GByteArray *out);

/* Parses a hello, without its type byte. Returns the sender's contact, or NULL if malformed. */
const Contact *roster_take_hello(Roster *roster, uint64_t process, Reader *in);

bool roster_is_heard(const Roster *roster, const Contact *contact); /* accepts NULL */
bool roster_is_slow(const Roster *roster, const Contact *contact);  /* accepts NULL */

Contact *roster_find(const Roster *roster, uint64_t process);

/* Returns the process that has this disk in this cluster and is heard, or NULL. */
Contact *roster_find_disk(const Roster *roster, uint64_t cluster, uint64_t disk);

/* Like roster_find_disk(), but if two processes share the disk ID, prefers the one in the map. */
Contact *roster_find_member(const Roster *roster, const Map *map, uint64_t disk);

/*
 * Returns whether `process` claims the disk ID of another live member. That is so if the map names
 * a different process for `disk`, and that process is heard or is this node.
 */
bool roster_is_double(const Roster *roster, const Map *map, uint64_t process, uint64_t disk);

/* Returns the most recently heard process with this disk, even if it is now dead; or NULL. */
Contact *roster_find_last(const Roster *roster, uint64_t disk);

/* Returns whether, for at least `for_ms`, other nodes have heard a process and this one has not. */
bool roster_is_apart(const Roster *roster, uint64_t process, int64_t for_ms);

/* Returns whether a process has been dead for at least `for_ms`. */
bool roster_is_dead(const Roster *roster, uint64_t process, int64_t for_ms);

/* Returns whether a member's process is dead, and no restarted process with its disk is heard. */
bool roster_is_member_dead(const Roster *roster, const Map *map, const MapMember *member);
