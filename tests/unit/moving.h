/* SPDX-License-Identifier: Apache-2.0 */
/*
 * moving.h - a few nodes in one thread, between which clients move
 *
 * moving.c has the clients, the nodes and their links. moving_host.c has what a node offers to the
 * plugin: workers, messages and sessions.
 */
#pragma once

#include "migration/moves.h"
#include "ownership/takeover.h"

#include <vibemq/move.h>

#define N_NODES   3
#define N_WORKERS 2
#define N_CLIENTS 2

#define CLAIM_TIMEOUT_MS 60000

/* ---- for the test ---- */

/* How often something happens, of a thousand steps. */
typedef struct {
	unsigned connect, publish, cut, hand_over;
	unsigned retire; /* see moving_add_absent() */
} Chances;

/* Every client has subscribed, and nothing is under way. */
void     moving_begin(guint32 seed, bool has_slow_links, bool has_map);
void     moving_add_absent(void); /* a journal without links, until it retires at each node */
void     moving_act(const Chances *chances);
void     moving_heal(void);       /* links do not break any more */
bool     moving_step(void);       /* false: nothing is left to do */
char    *moving_find_fault(void); /* NULL: none */
void     moving_end(void);
unsigned moving_roll(unsigned below);

extern unsigned n_tacit; /* clients that were let in without asking anybody */

/* ---- moving_host.c ---- */

typedef struct Mail Mail; /* a call, or a message for a sink */

/* Something that gets messages: a session, a sink of the plugin, or a peer. */
typedef struct {
	unsigned          worker;
	const VmqSinkOps *ops; /* of the plugin; NULL: it is a session or a peer */
	void             *data;
	bool              is_closed;

	/* Of a session. */
	int               client; /* -1: it is none */
	int               visit;  /* the connection; -1: none */
	GArray           *queue;  /* of unsigned: numbers of messages */
	const VmqMoveOps *move;   /* NULL: it does not move */
	void             *move_data;
	bool              has_left;
	unsigned          n_pins;
	VmqStamp          used; /* by its last connection to this node */
} Sink;

typedef struct {
	unsigned   i;
	Cluster    cluster;
	GPtrArray *sinks;                         /* of Sink; the first ones are the peers */
	bool       interest[N_NODES][N_CLIENTS];  /* of the others, as this node knows it */
	GQueue     mail[N_WORKERS][N_WORKERS];    /* by sender and receiver */
	GQueue     batches[N_WORKERS][N_WORKERS]; /* is sent at the end of the sender's turn */
} Broker;

extern Broker   brokers[N_NODES];
extern Broker  *here;       /* the node that is running, */
extern unsigned worker_now; /* and its worker */
extern int64_t  now_ms;

void       host_begin(Broker *node);
void       host_finish(Broker *node); /* does what its workers still have to do */
void       host_end(Broker *node);
void       host_stop(void); /* ends the sessions here, and drops all that is under way */
void       host_open_mail(unsigned from); /* the first piece for this worker */
void       host_end_turn(void);
void       host_publish(unsigned client, unsigned number, const char *origin, unsigned worker);
Sink      *host_find_session(unsigned client); /* on this node; NULL: none */
Sink      *host_add_session(unsigned client);
bool       host_has_interest(const Broker *node, unsigned client);
VmqClient *host_client_new(unsigned client);
VmqClaim   host_make_claim(const VmqClient *about, unsigned client);
void       host_attach(Sink *session, unsigned visit, const VmqClaim *claim);

/* For MovesOps. */
void host_on_answers(Cluster *cluster);
void host_when_received(void *peer, uint64_t number, VmqInvokeFunc func, void *data);

/* Runs the first timer that is due until then. False: there is none. */
bool host_run_timer(int64_t until_ms);

/* ---- moving.c ---- */

void on_ticket(unsigned visit, bool is_allowed); /* on the worker of the client */
void on_take_over(unsigned visit);
void on_interest(unsigned client); /* on control: the interest of this node has changed */
void on_for_peer(unsigned peer, VmqMsg *msg);
void on_warning(const char *text);
