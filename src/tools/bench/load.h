/* SPDX-License-Identifier: Apache-2.0 */
/*
 * load.h - a running load: its threads, and the clients that they serve
 *
 * A run has one loop for each thread: an epoll set with a share of the clients. A client is a
 * publisher, a subscriber, or idle. All threads go through the same phases, such as connecting or
 * measuring. Between two phases only the main thread runs, and may read and change everything.
 *
 *     client.c       connects, sends, receives and disconnects
 *     publisher.c    publishes as much as its window or its rate allows
 *     subscriber.c   subscribes, acknowledges, and verifies what it receives
 *     run.c          the loops, which read packets, and the phases
 *
 * Threads: a client belongs to one loop, and during a phase a loop belongs to its thread; the loop
 *          of the main thread is loops[0]. What other threads may touch is marked as atomic.
 * Fails:   run_fail() ends the current phase and those that follow; run->failure has the reason.
 */
#pragma once

#include "base/buf.h"
#include "tools/bench/measure.h"
#include "tools/bench/plan.h"
#include "tools/bench/scan.h"
#include "tools/bench/topics.h"
#include "tools/bench/transport.h"
#include "tools/bench/verify.h"

typedef struct Run        Run;
typedef struct Loop       Loop;
typedef struct Publisher  Publisher;
typedef struct Subscriber Subscriber;

/* ---- clients ---- */

typedef enum {
	CLIENT_CLOSED,
	CLIENT_OPENING, /* handshakes of TLS and WebSocket */
	CLIENT_CONNECTING,
	CLIENT_SUBSCRIBING,
	CLIENT_READY,
} ClientState;

typedef struct {
	int             fd;
	ClientState     state;
	bool            is_blocked; /* the socket accepts no more bytes at present */
	bool            has_persistent_session;
	uint16_t        n_subacks_expected;
	unsigned        number; /* part of the client identifier */
	int64_t         connect_ns;
	Loop           *loop;
	const Endpoint *endpoint;
	Transport      *transport;  /* NULL: packets are sent as they are */
	Publisher      *publisher;  /* the publisher or subscriber that this client is part of; */
	Subscriber     *subscriber; /* an idle client has neither */
	Buf             in;         /* the start of a packet whose rest has not arrived yet */
	Buf             out;        /* what the socket did not accept */
} Client;

void client_init(Client *client, unsigned number, const Endpoint *endpoint);

/* Starts to connect. The loop then subscribes if necessary, until the client is CLIENT_READY. */
void client_connect(Client *client);

/* Sends the bytes in loop->out, and keeps in client->out what the socket does not accept. */
void client_send(Client *client);

/*
 * Reads once, and writes packets, or parts of them, to `into`. Returns their size; 0: none, or the
 * connection has failed.
 */
size_t client_receive(Client *client, uint8_t *into);

/* Sends the bytes in client->out, after epoll has reported that the socket accepts more. */
void client_send_rest(Client *client);

void client_disconnect(Client *client);
void client_close(Client *client);

/* Ends the run with a message that names the client, and closes its connection. */
void client_fail(Client *client, const char *event, const char *reason);

/* May be called in any thread. Only the first failure is kept. */
void run_fail(Run *run, const char *format, ...) G_GNUC_PRINTF(2, 3);

/* ---- publishers ---- */

typedef enum { ACK_NONE, ACK_PUBACK, ACK_PUBREC, ACK_PUBCOMP } ExpectedAck;

/*
 * A message occupies a slot of its publisher's window until it is complete: delivered to all
 * receivers, acknowledged, or both (see Pace). Slot number: `seq` modulo the number of slots.
 */
typedef struct {
	uint32_t seq;       /* atomic */
	uint32_t n_pending; /* atomic: deliveries and acknowledgements; 0 if the slot is free */
	uint32_t sent_ms;
	uint32_t due_us;       /* when its latency began to count */
	uint32_t expected_ack; /* an ExpectedAck */
} WindowSlot;

struct Publisher {
	Client   client;
	uint32_t id;
	uint32_t index;       /* in loop->publishers; staggers publishers with a rate */
	uint32_t topic;       /* unless its messages have random topics */
	uint32_t source;      /* its number among the publishers that its subscribers receive */
	uint32_t n_receivers; /* of each message to `topic` */
	uint64_t seq;         /* of the next message */
	uint64_t n_messages;  /* to publish in total */

	/* A PUBLISH packet up to the payload, as a template, and offsets in it. */
	uint8_t *head;
	size_t   head_size, packet_size;
	size_t   packet_id_at; /* 0: QoS 0 has no packet identifier */
	size_t   topic_at;

	uint64_t    window, in_flight;
	WindowSlot *slots;     /* NULL if there is no window */
	uint32_t    slot_mask; /* the number of slots, a power of two, minus one */
	bool        waits_for_delivery;

	/* The loop has a queue of publishers that may publish, and an inbox of those whose
	 * messages were completed in other threads. */
	bool       is_queued;
	bool       is_in_inbox; /* atomic */
	Publisher *next_in_queue, *next_in_inbox;
	uint32_t   n_done_elsewhere; /* atomic: messages that other threads have completed */

	uint32_t n_probe_receivers;
	uint32_t probe;            /* atomic: number of the last probe */
	uint32_t n_probe_received; /* atomic: subscribers that have received it */
	int64_t  next_probe_ns, probe_interval_ns;
};

void publisher_init(Publisher *publisher, Run *run, unsigned id);
void publisher_clear(Publisher *publisher);

/* How many publishers a subscriber of the topic receives messages from. */
unsigned publishers_count_sources(const Run *run, unsigned topic);

/* Lets the publishers of a loop publish that may. Called in each turn of the loop. */
void publishers_turn(Loop *loop, int64_t now_ns);

/* The publisher may publish in the next call of publishers_turn(). */
void publisher_queue(Publisher *publisher);

/* With a rate: when message `n` of all publishers of this loop together is due. */
int64_t publishers_due_ns(const Loop *loop, uint64_t n);

/* A subscriber of loop `here` has received message `seq`, or a later one instead. */
void publisher_on_delivered(Publisher *publisher, Loop *here, uint32_t seq);

/* Handles PUBACK, PUBREC and PUBCOMP; appends the answer to loop->out. */
void publisher_on_ack(Publisher *publisher, const Frame *frame, int64_t now_ns);

/* Frees the slots of messages that were sent `patience_ns` ago and are still not delivered. */
void publisher_give_up(Publisher *publisher, int64_t patience_ns);

/* Makes it publish to all its topics once more, with empty payloads that delete what is retained. */
void publisher_start_clearing(Publisher *publisher);

/* Sends a probe, unless one has already reached all subscribers or the last one is recent. */
void publisher_probe(Publisher *publisher);
void publisher_on_probe_received(Publisher *publisher, Run *run, uint32_t probe);

/* ---- subscribers ---- */

struct Subscriber {
	Client   client;
	uint32_t index;
	uint32_t topic;        /* TOPICS_FIXED */
	Tracker  tracker;      /* unless messages are retained */
	uint8_t *has_retained; /* one bit for each topic whose retained message has arrived */
};

void subscriber_init(Subscriber *subscriber, Run *run, unsigned index);
void subscriber_clear(Subscriber *subscriber);

/* Appends SUBSCRIBE packets to loop->out and returns how many. */
uint16_t subscriber_subscribe(Subscriber *subscriber);

/* Handle PUBLISH and PUBREL; append the answer to loop->out. */
void subscriber_on_publish(Subscriber *subscriber, const Frame *frame, int64_t now_ns);
void subscriber_on_pubrel(Subscriber *subscriber, const Frame *frame);

/* ---- loops ---- */

#define LOOP_BURST (256u << 10) /* bytes that a publisher writes before others have their turn */

struct Loop {
	Run      *run;
	unsigned  index;
	int       epoll_fd, wake_fd;
	int64_t   tick_ns;
	bool      is_measuring; /* latencies are recorded */
	Counters  counters;
	Counters  shared; /* atomic: a copy of `counters` for other threads */
	Histogram latency;

	uint8_t *scratch;  /* for received bytes */
	size_t   headroom; /* in front of them, for the start of a packet in client->in */
	size_t   read_size;
	Buf      out;         /* packets that one client is about to send */
	uint8_t *carried_in;  /* received bytes, before a transport has converted them; */
	Buf      carried_out; /* bytes to send, after it has */

	GPtrArray *to_connect;        /* all clients that were told to connect; */
	unsigned   n_connect_started; /* the first so many of them have begun, */
	unsigned   n_connecting;      /* and so many are not ready yet */

	Publisher **publishers;
	unsigned    n_publishers;
	uint64_t    n_due; /* messages that the rate has allowed so far */
	Publisher  *queue_first, *queue_last;
	Publisher  *inbox;   /* atomic */
	bool       *to_wake; /* for each loop: this one has put something into its inbox */
};

/* ---- phases ---- */

typedef struct {
	const char *name;            /* for the progress line */
	double      most_s;          /* its duration; 0: until it is done, or makes no progress */
	bool (*is_done)(Run *run);   /* may be NULL */
	void (*on_tick)(Loop *loop); /* called every 20 ms in each loop; may be NULL */
} Phase;

/* PHASE_STALLED: there was no progress for as long as the plan's patience. */
typedef enum { PHASE_DONE, PHASE_TIME_UP, PHASE_STALLED, PHASE_FAILED } PhaseEnd;

struct Run {
	const Plan *plan;
	Pattern     pattern;
	Topics      topics;
	bool        times_acks;  /* latencies are those of acknowledgements */
	bool        is_sparse;   /* subscribers receive only some of the messages of a publisher */
	char       *probe_topic; /* NULL: probes are sent to the topic of the publisher */
	char        name[8];     /* random; part of client identifiers and topics */

	Loop       *loops;
	unsigned    n_loops;
	Publisher  *publishers;
	Subscriber *subscribers;
	Client     *idle;
	unsigned    n_publishers, n_subscribers, n_idle;

	uint64_t n_ready_expected; /* counters.ready when all clients are ready */
	uint64_t n_pongs_expected;
	unsigned n_probed; /* atomic: publishers whose probe has reached all subscribers */
	bool     is_publishing;
	int64_t  publishing_since_ns;

	const Phase *phase;
	bool         is_over; /* atomic: the phase */
	PhaseEnd     end;
	int64_t      phase_started_ns;
	uint64_t     progress;    /* a sum of counters, */
	int64_t      progress_ns; /* and when it last changed */
	int64_t      shown_ns;    /* the progress line */
	uint64_t     shown_published, shown_received;
	char        *failure; /* atomic; NULL: none */
};

void run_init(Run *run, const Plan *plan);
void run_clear(Run *run);

/* Create the clients of the plan. They connect in the next phase. */
void run_add_subscribers(Run *run);
void run_add_publishers(Run *run);
void run_add_idle(Run *run, unsigned n);

/* Lets a disconnected client connect in the next phase. */
void run_reconnect(Run *run, Client *client);

void run_disconnect_all(Run *run);

PhaseEnd run_phase(Run *run, const Phase *phase);

/* Publishers publish in this phase and those that follow, until run->is_publishing is cleared. */
void run_start_publishing(Run *run);

/* The sum of all threads' counters; exact between phases. */
Counters run_counters(Run *run);

/* How many messages did not arrive at a subscriber that should have received them. */
uint64_t run_count_lost(Run *run);

/* Call these between phases. The end replaces the state at the start by the difference. */
Measurement run_start_measurement(Run *run);
void        run_end_measurement(Run *run, Measurement *measurement);

/* Clears the line on the terminal that shows the progress. */
void run_end_progress(Run *run);
