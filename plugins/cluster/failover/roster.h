/* SPDX-License-Identifier: Apache-2.0 */
/*
 * roster.h - the other processes, and guesses about which of them are dead
 *
 * Processes greet each other a few times in ack_timeout. A hello also names those that its sender
 * hears, so one broken link makes nobody dead. All this only decides when a node tries something.
 *
 *	heard	its own hello has come within ack_timeout
 *	slow	its hellos have lately paused for longer than that, as on an overloaded machine
 *	dead	nobody has heard it for takeover_after; or for ack_timeout, if its port refuses
 *		connections. A node that hears fewer than half of the members waits twice as long, so
 *		that with an external store the larger side of a cut comes first.
 *
 * Pure.        Owner: the agent.        Threads: one.
 */
#pragma once

#include "store/founding.h"
#include "store/wire.h"

typedef enum {
	HELLO_STOPPING = 1,
	HELLO_HAS_ORPHAN = 2,      /* a copy of a journal whose listed disks are all gone */
	HELLO_STORE_IS_BEHIND = 4, /* it knows a later map than the store has */
	HELLO_GIVES_WAY = 8,       /* its active journal should fail over: see plan.h */
	HELLO_HAS_RIVAL = 16,      /* it cannot join, as it hears a member with its name */
	HELLO_ASKS_FOR_PROBE = 32, /* these three: see speed.h */
	HELLO_DISK_IS_SLOW = 64,
	HELLO_DISK_STAYS_SLOW = 128,
} HelloFlags;

#define HELLO_NOT_PROBED UINT32_MAX

typedef struct {
	uint64_t        disk;
	FoundingCluster cluster;
	uint64_t        version, saved_version; /* of the map */
	uint64_t        flags;
	uint32_t probe_ms; /* see speed.h; or HELLO_NOT_PROBED; 0: it cannot probe its disk */
} Hello;

typedef struct Contact {
	uint64_t process;
	Hello    hello; /* the last one; all 0 before the first */
	GBytes  *extents; /* what follows the lists of that hello (agent_compare.c); may be NULL */
	bool     is_linked;
	bool     has_ended, is_said_to_have_ended;
	int64_t  heard_ms;
	int64_t  resumed_ms; /* when it was last heard again after a pause; 0: never */
	int64_t  sign_ms;    /* when anybody last heard it, or it was new here, or a new writer */
	int64_t  vouched_ms; /* when another one last said that it hears it; 0: never */
	int64_t  apart_ms;   /* since when only others have heard it; 0: that is not so */
	int64_t shunned_ms; /* until then it gets no new replica, as it did not take the last one */

	bool            is_in_map;    /* only within roster_update() */
	struct Contact *next_of_disk; /* a later one in `contacts` */
} Contact;

/* Only the roster changes these fields, but for `shunned_ms`. */
typedef struct {
	int64_t    ack_timeout_ms, takeover_after_ms;
	int64_t    now_ms;
	uint64_t   own_process;
	bool       is_minority;
	GPtrArray *contacts;
	GHashTable *by_process;
	GHashTable *by_disk; /* the first of those whose hellos have it */
} Roster;

void roster_init(Roster *roster, uint64_t own_process, int64_t ack_timeout_ms,
                 int64_t takeover_after_ms, int64_t now_ms);
void roster_clear(Roster *roster);

/* Time in which this process has stood still does not count against the others. */
void roster_set_time(Roster *roster, int64_t now_ms);

/* The silence of the others counts from now on. */
void roster_forgive(Roster *roster);

/* Begins to watch the processes of the map, which may be NULL, and forgets others that are dead. */
void roster_update(Roster *roster, const Map *map);

/*
 * To become a writer is a sign of life. Otherwise two nodes that reach the store, but not each other, would
 * take a journal from each other as fast as the store answers. `old` may be NULL.
 */
void roster_note_writers(Roster *roster, const Map *old, const Map *map);

void roster_set_link(Roster *roster, uint64_t process, bool is_up, bool has_ended);

/* The second one begins behind the WireType, and returns NULL if the hello is malformed. */
void           roster_put_hello(const Roster *roster, const Hello *own, GByteArray *out);
const Contact *roster_take_hello(Roster *roster, uint64_t process, Reader *in);

bool roster_is_heard(const Roster *roster, const Contact *contact); /* accepts NULL */
bool roster_is_slow(const Roster *roster, const Contact *contact);  /* accepts NULL */

/* NULL: there is none. The second one finds only a process that is heard. */
Contact *roster_find(const Roster *roster, uint64_t process);
Contact *roster_find_disk(const Roster *roster, uint64_t cluster, uint64_t disk);

/* The same as roster_find_disk(), but of two processes with one folder the one that the map names. */
Contact *roster_find_member(const Roster *roster, const Map *map, uint64_t disk);

/* Whether a process has the disk of a member which is another process, and is heard or this one. */
bool roster_is_double(const Roster *roster, const Map *map, uint64_t process, uint64_t disk);

/* The process with this disk that was heard last, however long ago; NULL: none. */
Contact *roster_find_last(const Roster *roster, uint64_t disk);

/* Whether others have heard a process for `for_ms` at least, while this node has not. */
bool roster_is_apart(const Roster *roster, uint64_t process, int64_t for_ms);

/* Whether a process has been dead for `for_ms`. */
bool roster_is_dead(const Roster *roster, uint64_t process, int64_t for_ms);

/* Whether a member is dead, and no new process has its disk. */
bool roster_is_member_dead(const Roster *roster, const Map *map, const MapMember *member);
