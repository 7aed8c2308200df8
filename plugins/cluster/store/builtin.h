/* SPDX-License-Identifier: Apache-2.0 */
/*
 * builtin.h - the built-in store: the nodes themselves agree on each version of the map
 *
 * Version n + 1 is chosen by single-decree Paxos among the voters that version n names (voters.h).
 * There is no log and no leader. A node takes part only in the choice that follows its *base*, the
 * latest map that it knows; its owner passes chosen maps between the nodes. Version 1 is not chosen,
 * but founded (founding.h).
 *
 * A quorum is a majority of the voters, which are known by their disks. Two voters may have a
 * tiebreaker (voters.h), which counts as a third one. If most voters have lost their memory, there is
 * no majority any more. So *all* members are a quorum as well, each by itself
 * or through another process of its name. For that, every node answers, also if it does not vote. This
 * second quorum has everybody who can still remember anything; it misses a map only if all members
 * that knew it have lost their memory. One that has joined with that map may still know it: see
 * map_set_parent().
 *
 * A proposer is IDLE, PREPARING or PROPOSING. It has no timer: each swap begins a new round. read()
 * is never answered, as the owner has the base already.
 *
 * Pure.        Owner: the agent (agent/agent.h).        Threads: one.
 */
#pragma once

#include "store/store.h"
#include "store/wire.h"

typedef struct Builtin Builtin;

typedef struct {
	/* builtin_pack() has another result now, which must be saved. */
	void (*changed)(void *data);

	/*
	 * Sends a message, but only when all changes so far are saved. `process` may be that of this
	 * node; 0 means all, with this one. It may be lost, but must not arrive during this call.
	 */
	void (*send)(void *data, uint64_t process, VmqBytes message);
} BuiltinOps;

Builtin *builtin_new(const char *name, uint64_t disk, uint64_t process, const BuiltinOps *ops,
                     void *data);
void     builtin_free(Builtin *builtin); /* accepts NULL */
Store   *builtin_get_store(Builtin *builtin);

/* A later map is known. The owner saves it in one piece with the result of builtin_pack(). */
void builtin_set_base(Builtin *builtin, const Map *base);

/* A message of the type WIRE_VOTE, behind that byte. False if it is malformed. */
bool builtin_receive(Builtin *builtin, uint64_t process, Reader *in);

/* Ends this node's ballot, unless it has sent its map to the voters already. */
void builtin_withdraw(Builtin *builtin);

/* Whether this node has accepted a map of which it does not know yet whether it is chosen. */
bool builtin_has_accepted(const Builtin *builtin);

/*
 * An operator says that these members are gone for good, so the quorum of all members does without
 * them. If that is wrong, the cluster can split. `disks` has uint64_t, and is used until the end.
 */
void builtin_do_without(Builtin *builtin, const GArray *disks);

/* What this node has promised and accepted; and back, after builtin_set_base(). */
void builtin_pack(const Builtin *builtin, GByteArray *out);
bool builtin_unpack(Builtin *builtin, VmqBytes packed, GError **error);
