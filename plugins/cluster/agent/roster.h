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

	/* The sender has an unlisted copy of a journal whose listed disks have all left the map. */
	HELLO_HAS_ORPHAN = 2,

	/* The sender knows a newer map than the external store (etcd or Kubernetes) has. */
	HELLO_STORE_IS_BEHIND = 4,

	/*
	 * The sender asks another node to take over its journal, as it cannot reach a writer that
	 * other nodes reach (plan.h), or as its disk is full (agent_room.c).
	 */
	HELLO_GIVES_WAY = 8,

	HELLO_HAS_RIVAL = 16, /* The sender cannot join, as it hears a member with its name. */

	/*
	 * The sender asks the others to time a test write, to compare their disks with its own. It
	 * reports the result with HELLO_DISK_IS_SLOW and HELLO_DISK_STAYS_SLOW (speed.h).
	 */
	HELLO_ASKS_FOR_PROBE = 32,

	HELLO_DISK_IS_SLOW = 64,
	HELLO_DISK_STAYS_SLOW = 128,

	/* The sender has just set aside a copy with acknowledged units that the cluster lacks. */
	HELLO_FOUND_LOSS = 256,

	/* The sender's disk is full, so the others are to report their free bytes. */
	HELLO_ASKS_FOR_ROOM = 512,

	HELLO_AWAITS_ROOM = 1024, /* The sender has given up its journal, and takes no replicas. */
} HelloFlags;

#define HELLO_NOT_PROBED UINT32_MAX

typedef struct {
	uint64_t        disk;
	FoundingCluster cluster;

	/* The sender knows the map of `version`, and has that of `saved_version` on its disk. */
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

	/* This is the last hello from the process, or all zeros before the first. */
	Hello hello;

	/* This is the last hello's tail, with extents and free bytes (agent_queries.c), or NULL. */
	GBytes *extents;

	bool    is_linked;
	bool    has_ended, is_said_to_have_ended;
	int64_t heard_ms;
	int64_t resumed_ms; /* Its hellos last resumed after a pause at this time; 0 if never. */

	/*
	 * This is the time of the process's last sign of life: some node heard it, it was added to
	 * the roster, or it became a journal's writer.
	 */
	int64_t sign_ms;

	int64_t vouched_ms; /* Another node last reported hearing it at this time; 0 if never. */
	int64_t apart_ms;   /* Since this time other nodes hear it, but this one does not; or 0. */

	/*
	 * This node places no new replica on the process until this time, because the process left
	 * a writer on this node without an answer for ack_timeout.
	 */
	int64_t shunned_ms;

	bool is_loss_reported; /* The process's HELLO_FOUND_LOSS has been reported as damage. */

	bool            is_in_map;    /* This is a temporary mark of roster_update(). */
	struct Contact *next_of_disk; /* This is the next contact with the same disk ID. */
} Contact;

/* Only roster.c changes these fields, except a Contact's `shunned_ms` and `is_loss_reported`. */
typedef struct {
	int64_t     ack_timeout_ms, takeover_after_ms;
	int64_t     now_ms;
	uint64_t    own_process;
	bool        is_minority;
	GPtrArray  *contacts;
	GHashTable *by_process;
	GHashTable *by_disk; /* This maps a disk ID to the first Contact that has reported it. */
} Roster;

void roster_init(Roster *roster, uint64_t own_process, int64_t ack_timeout_ms,
                 int64_t takeover_after_ms, int64_t now_ms);
void roster_clear(Roster *roster);

/* Sets the current time. A freeze of this process does not count as silence of the others. */
void roster_set_time(Roster *roster, int64_t now_ms);

/* Restarts the timeouts after which the other processes count as dead. */
void roster_forgive(Roster *roster);

/* Tracks the members of `map`, which may be NULL, and forgets dead processes outside it. */
void roster_update(Roster *roster, const Map *map);

/*
 * Notes a sign of life for each process that has become a writer between the maps `old`, which may
 * be NULL, and `map`. Otherwise two nodes that can change the map, but not reach each other, would
 * take a journal from each other without a pause.
 */
void roster_note_writers(Roster *roster, const Map *old, const Map *map);

void roster_set_link(Roster *roster, uint64_t process, bool is_up, bool has_ended);

void roster_put_hello(const Roster *roster, const Hello *own, GByteArray *out);

/*
 * Reads a hello, whose type byte the caller has consumed, and updates the roster. Returns the
 * sender's contact, or NULL if the hello is malformed.
 */
const Contact *roster_take_hello(Roster *roster, uint64_t process, Reader *in);

bool roster_is_heard(const Roster *roster, const Contact *contact); /* accepts NULL */
bool roster_is_slow(const Roster *roster, const Contact *contact);  /* accepts NULL */

Contact *roster_find(const Roster *roster, uint64_t process);

/* Returns the process that has this disk in this cluster and is heard, or NULL. */
Contact *roster_find_disk(const Roster *roster, uint64_t cluster, uint64_t disk);

/*
 * Works like roster_find_disk(). If two processes have the same disk ID, as after a data folder was
 * copied, it prefers the one that the map names.
 */
Contact *roster_find_member(const Roster *roster, const Map *map, uint64_t disk);

/*
 * Returns whether `process` duplicates a live member: the map gives `disk` to a different process,
 * which is heard or is this node.
 */
bool roster_is_double(const Roster *roster, const Map *map, uint64_t process, uint64_t disk);

/* Returns the process with this disk that was heard last, however long ago, or NULL. */
Contact *roster_find_last(const Roster *roster, uint64_t disk);

/* Returns whether, for at least `for_ms`, other nodes have heard a process and this one has not. */
bool roster_is_apart(const Roster *roster, uint64_t process, int64_t for_ms);

/* Returns whether a process has been dead for at least `for_ms`. */
bool roster_is_dead(const Roster *roster, uint64_t process, int64_t for_ms);

/* Returns whether a member's process is dead, and no restarted process with its disk is heard. */
bool roster_is_member_dead(const Roster *roster, const Map *map, const MapMember *member);
