/* SPDX-License-Identifier: Apache-2.0 */
/*
 * members.h - the agent of a node in a cluster of many, for the operations of map.c and peers.c
 *
 * The node is member 0. Member i writes journal i, of which the next member has a replica. The last
 * five vote, so whoever searches them from the beginning has the longest way.
 *
 * Threads: one.
 */
#pragma once

#include "agent/agent_priv.h"

/* Four times as many are the most that a map can have. */
#define FEW_MEMBERS (MAP_MAX_MEMBERS / 4)

#define MEMBERS_ACK_TIMEOUT_MS 1000

#define DISK(i_)    (UINT64_C(0x9e3779b97f4a7c15) * (1000 + (i_)))
#define PROCESS(i_) (UINT64_C(0x9e3779b97f4a7c15) * (2000 + (i_)))
#define JOURNAL(i_) (UINT64_C(0x9e3779b97f4a7c15) * (3000 + (i_)))

typedef struct {
	Agent   *agent;
	unsigned n;
	int64_t  now_ms;
	bool     is_saving;
	unsigned n_sent, n_logged;

	bool (*send)(uint64_t process, VmqBytes message); /* NULL: messages are only counted */
} Members;

extern Members members;

Map *members_draft(unsigned n);

/* The agent learns this map, and hears all its members. Takes the draft. */
void members_start(Map *draft);
void members_stop(void);

/* The message that tells a map. Takes the draft. */
GByteArray *members_pack_map(Map *draft);

/* A hello of member i, which hears those from `first_heard` on. */
GByteArray *members_pack_hello(unsigned i, unsigned first_heard, HelloFlags flags);

/* Gives the agent a message of member i, and saves what it wants to save. */
void members_receive(unsigned i, const GByteArray *message);
void members_finish_saving(void);

/* Members 1 to `end` - 1 end, and enough time passes for them to be dead. The agent has no tick. */
void members_kill(unsigned end);
