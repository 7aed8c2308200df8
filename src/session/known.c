/* SPDX-License-Identifier: Apache-2.0 */
/* known.c - lets control tell that no worker has a session of a client */
#include "session/known.h"

#include "run/worker.h"

#include <stdatomic.h>

#include <internal/workers.h>
#include <vibemq/hash.h>

/* With 100,000 sessions, five of six counters are zero. */
#define N_COUNTERS (1u << 19)

static _Atomic uint8_t counters[N_COUNTERS]; /* one that reaches its maximum stays there */
static _Atomic bool    is_started;

static _Thread_local GArray  *ended; /* of guint: the hashes of this turn; NULL: none */
static _Thread_local TurnTask send_task;

static void
count(guint hash, int step)
{
	_Atomic uint8_t *counter = &counters[hash % N_COUNTERS];
	uint8_t          n = *counter;

	do
		g_assert(n + step >= 0);
	while (n != UINT8_MAX && !atomic_compare_exchange_weak(counter, &n, (uint8_t) (n + step)));
}

void
known_add_session(const char *client_id)
{
	vmq_known_clients_count(client_id, 1);
}

static void
on_ended(void *data)
{
	g_autoptr(GArray) hashes = data;

	for (guint i = 0; i < hashes->len; i++)
		count(g_array_index(hashes, guint, i), -1);
}

/* Behind the messages of this turn: an answer about the client must not overtake its will. */
static void
send_ended(G_GNUC_UNUSED TurnTask *task)
{
	vmq_invoke(0, on_ended, g_steal_pointer(&ended), on_ended);
}

void
known_remove_session(const char *client_id)
{
	if (!is_started)
		return;

	guint hash = vmq_str_hash(client_id);

	if (ended == NULL)
		ended = g_array_new(FALSE, FALSE, sizeof(guint));
	g_array_append_val(ended, hash);
	send_task.run = send_ended;
	worker_at_turn_end(worker_here(), TURN_FREE, &send_task);
}

void
vmq_known_clients_start(void)
{
	is_started = true;
}

void
vmq_known_clients_count(const char *client_id, int step)
{
	if (is_started)
		count(vmq_str_hash(client_id), step);
}

bool
vmq_known_clients_may_have(const char *client_id)
{
	return !is_started || counters[vmq_str_hash(client_id) % N_COUNTERS] != 0;
}
