/* SPDX-License-Identifier: Apache-2.0 */
/* conn_shed.c - load shedding: which connections are closed while memory is short */
#include "net/conn_priv.h"

#include "core/memory/memory.h"
#include "net/listener/admission.h"

/* What a connection needs before the handshakes below MQTT are over, mostly for TLS. */
#define HANDSHAKE_BYTES (40 * 1024)

/* Memory that the broker cannot free before the client does something. */
typedef enum {
	MEMORY_HELD,       /* packets that it has not acknowledged; subscriptions, will, aliases */
	MEMORY_INCOMPLETE, /* a packet that has arrived only in part, or waits for the disk */
	MEMORY_N_KINDS,
} MemoryKind;

static size_t
memory_of(const Conn *conn, MemoryKind kind)
{
	if (client_is_inside(&conn->client))
		return 0;
	if (kind == MEMORY_INCOMPLETE)
		return stream_get_incomplete(conn->stream) +
		       (conn->rare->disk_wait != NULL ? conn->rare->disk_wait->size : 0);

	size_t bytes = vmq_stream_get_unsent(conn->stream);

	if (conn->session != NULL) {
		/* What is unsent is mostly a part of what is unacknowledged. */
		bytes = MAX(bytes, session_transient_bytes(conn->session));
		bytes += session_held_bytes(conn->session);
	}
	for (unsigned i = 0; i < conn->rare->n_aliases; i++)
		bytes += conn->rare->aliases[i] != NULL ? strlen(conn->rare->aliases[i]) : 0;
	return bytes;
}

static size_t
find_largest(MemoryKind kind)
{
	size_t largest = 0;

	for (const Conn *conn = conn_list_newest(); conn != NULL; conn = conn->next)
		largest = MAX(largest, memory_of(conn, kind));
	return largest;
}

static void
shed(Conn *conn, OutageCause cause, const char *why)
{
	conn_set_outage(conn, cause);
	vmq_counter_add(core.counters.connections_shed, 1);
	conn_close(conn, VMQ_REASON_QUOTA_EXCEEDED, why);
}

/* Closes connections that hold at least `least` bytes until `bytes` are freed. Returns how many. */
static size_t
close_large(MemoryKind kind, size_t least, size_t bytes)
{
	size_t freed = 0;

	for (Conn *conn = conn_list_newest(), *next; conn != NULL && freed < bytes; conn = next) {
		size_t size = memory_of(conn, kind);

		next = conn->next;
		if (size < least)
			continue;
		freed += size;
		shed(conn, kind == MEMORY_HELD ? OUTAGE_NONE : OUTAGE_MEMORY,
		     "it holds much of the memory, and limits.memory_limit is reached");
	}
	return freed;
}

/* As close_large(), for clients that no plugin has let in yet: anybody can open many of these. */
static size_t
close_waiting(size_t bytes)
{
	size_t freed = 0;

	for (Conn *conn = conn_list_oldest(), *prev; conn != NULL && freed < bytes; conn = prev) {
		prev = conn->prev;
		if (conn->state >= CONN_MOVING || client_is_inside(&conn->client))
			continue;
		freed += sizeof(*conn) + stream_get_incomplete(conn->stream);
		if (!stream_is_open(conn->stream))
			freed += HANDSHAKE_BYTES;
		shed(conn, OUTAGE_MEMORY,
		     "it was not let in before limits.memory_limit was reached");
	}
	return freed;
}

void
conns_shed(void *bytes)
{
	size_t excess = GPOINTER_TO_SIZE(bytes), freed = close_waiting(excess), largest;
	size_t fair_share = core_limits()->memory_limit / 2 / MAX(admission_count(), 1);
	size_t least = MAX(fair_share, MEMORY_SHORT_BYTES);

	/* A client that is sending a large packet is closed only when no slow reader is left. */
	for (MemoryKind kind = 0; kind < MEMORY_N_KINDS; kind++)
		while (freed < excess && (largest = find_largest(kind)) >= least)
			freed += close_large(kind, MAX(largest / 2, least), excess - freed);
}
