/* SPDX-License-Identifier: Apache-2.0 */
/* careless.c - runs code when it is loaded, has odd counters, keeps a sink, and sends to tickets */
#include "tiny.h"

#include <pthread.h>
#include <signal.h>

static bool    was_hangup_blocked;
static VmqAddr sink;

/* A thread that began here would inherit this mask. */
__attribute__((constructor)) static void
on_load(void)
{
	sigset_t mask;

	pthread_sigmask(SIG_BLOCK, NULL, &mask);
	was_hangup_blocked = sigismember(&mask, SIGHUP) == 1;
}

/* The broker has series with these names. */
static const char *const taken[] = {"vibemq_clients",
                                    "vibemq_clients{a=\"1\"}",
                                    "vibemq_health",
                                    "vibemq_queue_bytes{a=\"1\"}",
                                    "vibemq_publishers_throttled_total{a=\"1\"}",
                                    "vibemq_journal_commit_seconds",
                                    "vibemq_journal_commit_seconds_count",
                                    "vibemq_delivery_seconds",
                                    "vibemq_delivery_seconds_bucket{le=\"1\"}"};

static void *
careless_init(VmqHost *host, const VmqConf *conf, GError **error)
{
	static const char *const names[] = {"odd_total{a=\"1\"}",
	                                    "odd-name",
	                                    "odd_gauge",
	                                    "odd_total{a=\"\\\"\",b=\"2\"}",
	                                    "odd{a=1}",
	                                    "odd{a=\"1\",a=\"2\"}",
	                                    "odd{a=\"\\x\"}",
	                                    "odd{__name__=\"x\"}",
	                                    "1odd"};
	Tiny                    *tiny = tiny_init(host, conf, error);

	for (size_t i = 0; i < G_N_ELEMENTS(names); i++)
		vmq_counter_register(names[i], "one\ntwo\\");
	for (size_t i = 0; i < G_N_ELEMENTS(taken); i++)
		vmq_counter_add(vmq_counter_register(taken[i], "of the plugin"), 777);
	for (unsigned i = 0; i < 2000; i++) {
		g_autofree char *name = g_strdup_printf("many_%u", i);

		vmq_counter_add(vmq_counter_register(name, NULL), 1);
	}
	tiny_say(tiny, "blocked", "%d", was_hangup_blocked);
	return tiny;
}

static VmqMsg *
get_message(G_GNUC_UNUSED void *unused, G_GNUC_UNUSED unsigned i, uint64_t *number)
{
	*number = 0;
	return NULL;
}

static void
on_started(G_GNUC_UNUSED void *state)
{
	static const VmqSinkOps ops = {.get_message = get_message};

	sink = vmq_sink_open(&ops, NULL);
	vmq_sink_keep(sink, "careless/queue");
}

static void
on_stopping(G_GNUC_UNUSED void *state)
{
	vmq_sink_close(sink);
}

static VmqVerdict
on_subscribed(void *state, const char *const *filters, VmqTicket ticket)
{
	VmqDraft draft = VMQ_DRAFT_INIT;

	draft.topic = vmq_bytes("t");

	g_autoptr(VmqMsg) msg = vmq_msg_new(&draft);

	tiny_say(state, "on_subscribed", "%s", filters[0]);
	vmq_sink_send(ticket.conn, msg);
	if (!g_str_equal(filters[0], "never"))
		vmq_ticket_answer(ticket, VMQ_ALLOW, VMQ_REASON_SUCCESS, NULL, NULL);
	return VMQ_PENDING;
}

static const VmqHooks hooks = {VMQ_HOOKS_INIT, .on_started = on_started, .on_stopping = on_stopping,
                               .on_subscribed = on_subscribed};

VMQ_PLUGIN_DEFINE(careless, "A tiny plugin", tiny_options, &hooks, careless_init, tiny_exit);
