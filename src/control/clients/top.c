/* SPDX-License-Identifier: Apache-2.0 */
/* top.c - the command top: how busy this node is, and which clients keep it so */
#include "control/clients/top.h"

#include "base/rate.h"
#include "control/clients/clients.h"
#include "core/sys.h"
#include "session/inspect.h"

#include <internal/control.h>
#include <vibemq/loop.h>

/* ---- this node ---- */

/* A rate is measured over at least this time: several operators may look at once. */
#define LEAST_MS 500

static int64_t last_ms;

static const char *const totals[] = {"publish/messages/received", "publish/messages/sent",
                                     "publish/messages/dropped"};
static const char *const members[] = {"received_per_s", "sent_per_s", "dropped_per_s"};

static void
put_rates(VmqAnswer *answer)
{
	static int64_t last[G_N_ELEMENTS(totals)], rates[G_N_ELEMENTS(totals)];
	int64_t        passed_ms = vmq_now_ms() - last_ms;

	vmq_answer_line(answer, "rates");
	for (unsigned i = 0; i < G_N_ELEMENTS(totals); i++) {
		int64_t now = sys_get_value(totals[i]);

		if (passed_ms >= LEAST_MS) {
			rates[i] = rate_per_second(now - last[i], passed_ms);
			last[i] = now;
		}
		vmq_answer_number(answer, members[i], rates[i]);
	}
	if (passed_ms >= LEAST_MS)
		last_ms = vmq_now_ms();
}

/* ---- its clients ---- */

/* The highest values come first; 0: there are no more. */
#define N_RANKS 20
typedef struct {
	uint64_t value;
	VmqAddr  session;
} Rank;

typedef struct {
	uint64_t position; /* of sessions_next() */
	Rank     queues[N_RANKS], rates[N_RANKS], volumes[N_RANKS];
} Top;

static void
rank(Rank *ranks, uint64_t value, VmqAddr session)
{
	unsigned i = N_RANKS - 1;

	if (value <= ranks[i].value)
		return;
	for (; i > 0 && value > ranks[i - 1].value; i--)
		ranks[i] = ranks[i - 1];
	ranks[i] = (Rank){value, session};
}

static void
put_ranks(VmqAnswer *answer, const char *type, const Rank *ranks)
{
	for (unsigned i = 0; i < N_RANKS && ranks[i].value > 0; i++) {
		Session *session = session_find_at(ranks[i].session);

		if (session == NULL)
			continue;

		SessionInfo    info = session_inspect(session);
		SessionTraffic rate = session_measure_rate(session);

		clients_put(answer, type, &info);
		vmq_answer_number(answer, "messages_per_s", (int64_t) rate.messages);
		vmq_answer_number(answer, "bytes_per_s", (int64_t) rate.bytes);
	}
}

static VmqAnswerState
run_top(void *unused, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	Top *top = vmq_request_get_state(request, sizeof(Top), NULL);

	(void) unused;
	if ((*position)++ == 0 && vmq_worker_here() == 0)
		put_rates(answer);
	for (; !vmq_answer_is_full(answer); vmq_answer_charge(answer, 1)) {
		Session *session = sessions_next(&top->position);

		if (session == NULL) {
			put_ranks(answer, "queue", top->queues);
			put_ranks(answer, "busy", top->rates);
			put_ranks(answer, "heavy", top->volumes);
			clients_put_flapping(answer);
			return VMQ_ANSWER_DONE;
		}

		SessionTraffic rate = session_measure_rate(session);

		rank(top->queues, session_inspect(session).n_queued, session_addr(session));
		rank(top->rates, rate.messages, session_addr(session));
		rank(top->volumes, rate.bytes, session_addr(session));
	}
	return VMQ_ANSWER_MORE;
}

static const VmqCommand commands[] = {
	{.name = "top",
         .help = "shows how busy the nodes are, the busiest clients and the longest queues",
         .flags = VMQ_COMMAND_EACH_WORKER,
         .run = run_top},
	{.name = NULL},
};

void
top_start(void)
{
	last_ms = vmq_now_ms();
	vmq_commands_add(NULL, commands, NULL);
}
