/* SPDX-License-Identifier: Apache-2.0 */
/*
 * spool.h - messages that a peer has not acknowledged yet
 *
 * A queue of numbered messages. Some at its end may still have to be sent. Those that have been
 * sent stay until the peer acknowledges them; if the link breaks before that, they are sent again.
 * A message with QoS 0 only waits for its turn: it is in no journal, and its owner removes it once it is sent.
 * The number of messages and their size are limited, and the oldest are dropped first; but one that
 * was acknowledged only when none with QoS 0 is left. What moves
 * sessions does not count, and is never dropped: move.c limits it.
 *
 * If the broker has a journal, the spool survives a restart. A QoS 2 message must then have the
 * same number as before, because the peer may have got it already. So it is not sent before the
 * journal has its number.
 *
 * A long spool can have messages in a queue on disk (overflow.h). They have their numbers already. Those in memory
 * that have higher numbers wait for them, so the order is the same. The limits count only what is in memory.
 *
 * Owner:   a peer, or early.c.        Threads: control.
 * Memory:  holds a reference to each message.
 */
#pragma once

#include <internal/sink_queue.h>
#include <vibemq/sink.h>

/* The memory that a message takes besides its topic, properties and payload. */
#define SPOOL_OVERHEAD_BYTES 128

typedef struct Spool Spool;

Spool *spool_new(unsigned max_messages, size_t max_bytes);
void   spool_free(Spool *spool); /* accepts NULL */
void   spool_lower_limit(Spool *spool, uint64_t max_bytes);

/*
 * Numbers go on with this one or a higher one. For a peer that was forgotten and comes back: it may
 * still acknowledge older numbers.
 */
void spool_number_from(Spool *spool, uint64_t number);

/*
 * The journal keeps the messages as those of `sink`, for which vmq_sink_keep() was called. Numbers
 * go on with `first_number`, which must be higher than all numbers before a restart.
 */
void spool_keep(Spool *spool, VmqAddr sink, uint64_t first_number);

/* Puts a message back that the journal has. The lowest numbers come first, then those without. */
void spool_restore(Spool *spool, VmqMsg *msg, uint64_t number);

/*
 * Appends a message to be sent later. Returns how many unsent messages were dropped for it. `grant`
 * is that of deliver(); NULL: the message comes from another spool.
 */
unsigned spool_add(Spool *spool, VmqMsg *msg, const VmqGrant *grant);

/* Frees its queue, and takes over this one, which is empty, restored or NULL. */
void spool_set_queue(Spool *spool, VmqSinkQueue *queue);
void spool_add_to_queue(Spool *spool, VmqMsg *msg, const VmqGrant *grant); /* as spool_add() */

const VmqSinkQueue *spool_get_queue(const Spool *spool);
bool                spool_has_overflow(const Spool *spool); /* that queue has messages */

/* Whether spool_add() is sure to drop no message that has still to be sent. */
bool spool_has_room(const Spool *spool, const VmqMsg *msg);

/*
 * Whether a message could be sent at once, because none has to be sent before it, and the journal
 * needs not have it first.
 */
bool spool_can_pass(const Spool *spool, const VmqMsg *msg);

/* Appends such a message, which the caller sends now, with the number of spool_next_number(). */
void     spool_add_sent(Spool *spool, VmqMsg *msg, const VmqGrant *grant);
uint64_t spool_oldest_number(const Spool *spool); /* the next one if it is empty */
uint64_t spool_next_number(const Spool *spool); /* numbers begin with 1 */

/*
 * Returns the next message that must be sent, and counts it as sent. NULL: there is none, or it has
 * to wait for the journal.
 */
VmqMsg *spool_send(Spool *spool, uint64_t *number);

/*
 * For what must follow the messages that are here now, but need not wait for later ones. Returns whether
 * all before the number `*end` are sent. If that is 0, it becomes the next number.
 */
bool spool_has_sent(const Spool *spool, uint64_t *end);

/*
 * Removes the message that spool_send() returned last, as it needs no acknowledgement: it has QoS 0, has
 * expired, or the peer takes none as large.
 */
void spool_remove_last_sent(Spool *spool);

bool spool_sends_qos0(const Spool *spool); /* the next one to be sent has it */

/* Drops the messages for shared groups that have QoS 0, as other members get them. */
void spool_drop_qos0_jobs(Spool *spool);

/* The peer has processed all messages up to `number`. Ignored if fewer have been sent. */
void spool_acknowledge(Spool *spool, uint64_t number);

/*
 * The link is new, and the peer has processed all messages up to `number`: the others must be sent
 * again. Returns how many of those had been dropped. If fewer messages than `number` have been
 * sent, it was the number of another sender, and all messages that are still here must be sent
 * again.
 */
uint64_t spool_resume(Spool *spool, uint64_t number);

/*
 * How many messages were dropped after they had been sent, and are not acknowledged. spool_resume()
 * does not count these again.
 */
uint64_t spool_take_dropped(Spool *spool);

/* Drops the messages that have been sent, because the process that got them has ended. */
void spool_drop_sent(Spool *spool);
void spool_clear(Spool *spool);

/* Whether a message from before the start of this process is not acknowledged yet. */
bool spool_has_restored(const Spool *spool);
bool spool_sends_restored(const Spool *spool); /* the next one to be sent is one of these */

/* For VmqSinkOps.get_message. Like spool_foreach(), it knows only the messages in memory. */
VmqMsg *spool_get_message(const Spool *spool, unsigned i, uint64_t *number);

/* Calls `func` for each message that has been sent, or for all. It must not change the spool. */
typedef void (*SpoolFunc)(VmqMsg *msg, uint64_t number, bool is_sent, void *data);
void spool_foreach(const Spool *spool, bool only_sent, SpoolFunc func, void *data);

/*
 * How much waits here of sessions that move, for other threads, which add to `n_coming` what they are
 * sending. Both in KiB. An atomic reference-counted box.
 */
typedef struct {
	gint n_here, n_coming;
} SpoolLoad;

SpoolLoad *spool_get_load(const Spool *spool); /* a new reference */

typedef struct {
	uint64_t n, bytes;
} SpoolSize;

/*
 * The load that publishers are throttled by: what counts towards the limits, without QoS 0. An overflow may take minutes to send.
 * Meanwhile the load is only what was added beyond half of what the peer has taken, since spool_forgive(). While
 * a mark waits, it is all that was added: the new node of that move holds it in memory (marks.h).
 */
SpoolSize spool_get_size(const Spool *spool);
void      spool_forgive(Spool *spool);

bool     spool_has_marks(const Spool *spool);
uint64_t spool_get_passed(const Spool *spool); /* bytes for sessions that have moved to the peer */

size_t   spool_get_expendable_bytes(const Spool *spool); /* of the messages with QoS 0 */
size_t   spool_get_in_flight(const Spool *spool);    /* bytes that were sent */
unsigned spool_get_length(const Spool *spool);       /* messages, also on disk */
unsigned spool_get_awaited(const Spool *spool);      /* those of them with QoS 1 and 2 */
uint64_t spool_get_unsent(const Spool *spool);       /* bytes that must be sent; 0: no message */
uint64_t spool_get_acknowledged(const Spool *spool); /* messages, ever */
