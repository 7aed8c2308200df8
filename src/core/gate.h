/* SPDX-License-Identifier: Apache-2.0 */
/*
 * gate.h - admits the large messages of all clients against one budget of bytes
 *
 * A throttle stops a publisher only after a message, so a crowd with one large message each would overrun it.
 * Therefore each large message passes the gate. The gate is open while the journal and each *stage* have room. A
 * stage is the backlog of a throttle, such as the spool for another node. Otherwise the client waits in a fair queue
 * (gate_queue.h), and the rest of its packet stays unread.
 *
 * Only whole packets take room, so a client that sends slowly or never holds up nobody. One whose turn has come
 * reads the rest of its packet, and passes the gate with it at its former place:
 *
 *	IDLE ──► WAITING ──► CALLED ──► READING ──it is whole──► WAITING ──► CALLED ──► PASSED ──► IDLE
 *
 * A client skips the wait if the gate is open and nobody waits, and READING if its packet is whole. Messages of
 * moderate size also trickle through a closed gate.
 *
 * Nobody knows where a message goes before it is read. But one that closely follows another of its client probably
 * goes the same way. It does not wait for a short backlog that this client does not *feed*, as for a slow node.
 *
 * Threads: the worker of the ticket or stage.
 */
#pragma once

#include <vibemq/loop.h>

#include <stdatomic.h>

#define GATE_LARGE_BYTES 4096
#define GATE_FEEDER_SLOTS 256

/* ---- for clients ---- */

typedef struct GateTicket GateTicket;

bool gate_is_needed(bool may_feed_journal); /* false: nothing could close it now */

/* on_turn(data) is called when the client has to ask again. */
GateTicket *gate_ticket_new(VmqAddr publisher, VmqInvokeFunc on_turn, void *data);
void        gate_ticket_free(GateTicket *ticket); /* accepts NULL */

/* For a packet of this size: whether the client may read on, or publish it if it is whole. False: it waits. */
bool gate_ask(GateTicket *ticket, uint32_t size, bool is_whole);

/* A PUBLISH of any size has been processed. */
void gate_finish(GateTicket *ticket, bool is_in_journal);

/* ---- for backlogs ---- */

/* The backlog from which large messages wait. It is above the budget (0: none), which a few busy publishers keep to. */
uint64_t gate_get_limit(uint64_t threshold, uint64_t budget);

/* It begins with all fields 0. */
typedef struct {
	GList           link; /* data NULL: the gate does not know it */
	_Atomic int64_t room, feeders_room, until_ms;
	_Atomic int64_t fed_ms
		[GATE_FEEDER_SLOTS]; /* by a hash of the publisher: it feeds the stage until then */
} GateStage;

/*
 * The bytes that it can take from anybody, and from clients that feed it or may do so; 0 or less: none. This holds
 * for a second, so an idle stage limits nothing.
 */
void gate_set_room(GateStage *stage, int64_t room, int64_t feeders_room);
void gate_note_feeder(GateStage *stage,
                      VmqAddr    publisher); /* it has got a large message of this client */
void gate_remove_stage(GateStage *stage);
