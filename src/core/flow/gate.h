/* SPDX-License-Identifier: Apache-2.0 */
/*
 * gate.h - admits the large messages of all clients against one budget of bytes
 *
 * A throttle stops a publisher only after a message, so many clients with one large message each
 * would overrun it. Therefore each large message has to pass the gate. The gate is open while the
 * journal and the backlogs of throttles, such as the spool for another node, all have room.
 * Otherwise the client waits in a fair queue (gate_queue.h), and the rest of its packet stays unread.
 *
 * Only whole packets take room, so a client that sends slowly or never holds up nobody. One whose turn has come
 * reads the rest of its packet, and passes the gate with it at its former place:
 *
 *	IDLE ──► WAITING ──► CALLED ──► READING ──it is whole──► WAITING ──► CALLED ──► PASSED ──► IDLE
 *
 * A client skips the wait if the gate is open and nobody waits, and READING if its packet is whole. Messages of
 * moderate size also trickle through a closed gate.
 *
 * The receivers of a message are unknown until it is read. But a message that closely follows another
 * of the same client probably has the same ones. So it does not wait for the budget of a backlog to
 * which this client has not published lately, such as that of a slow node.
 *
 * Threads: the worker that owns the ticket or the backlog.
 */
#pragma once

#include <vibemq/loop.h>

#include <stdatomic.h>

#define GATE_LARGE_BYTES  4096
#define GATE_FEEDER_SLOTS 256

/* ---- for clients ---- */

typedef struct GateTicket GateTicket;

/* Returns false if no backlog limits large messages now, and the journal cannot get this one. */
bool gate_is_needed(bool may_feed_journal);

/* on_turn(data) is called when the client has to ask again. */
GateTicket *gate_ticket_new(VmqAddr publisher, VmqInvokeFunc on_turn, void *data);
void        gate_ticket_free(GateTicket *ticket); /* accepts NULL */

/* For a packet of this size: whether the client may read on, or publish it if it is whole. False: it waits. */
bool gate_ask(GateTicket *ticket, uint32_t size, bool is_whole);

/* A PUBLISH of any size has been processed. */
void gate_finish(GateTicket *ticket, bool is_in_journal);

/* ---- for backlogs ---- */

/*
 * Returns the size of a backlog, in bytes, at which the gate closes. The limit is above the backlog's
 * budget (0: it has none), so the gate stays open if throttling a few busy publishers is enough.
 */
uint64_t gate_get_limit(uint64_t threshold, uint64_t budget);

/* What the gate knows of one backlog. Its owner initialises it with zeros. */
typedef struct {
	GList           link;                         /* its data is NULL until gate_set_room() */
	_Atomic int64_t room, feeders_room, until_ms; /* the last report, and when that expires */

	/* Until when a client counts as a publisher to this backlog, by a hash of its address. */
	_Atomic int64_t fed_ms[GATE_FEEDER_SLOTS];
} GateStage;

/*
 * Reports how many more bytes a backlog can take; with 0 or less it is full. `room` limits all
 * clients. `feeders_room` also limits the backlog's publishers, and clients whose receivers are
 * unknown. A report expires after a second, so an idle backlog limits nobody.
 */
void gate_set_room(GateStage *stage, int64_t room, int64_t feeders_room);

/* Records that the backlog has got a large message from this client. */
void gate_note_feeder(GateStage *stage, VmqAddr publisher);

void gate_remove_stage(GateStage *stage);
