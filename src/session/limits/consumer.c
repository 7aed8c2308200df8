/* SPDX-License-Identifier: Apache-2.0 */
/* consumer.c - a session as the verdict sees it: its name, how long its messages wait, and its losses */
#include "session/limits/consumer.h"

#include "core/plugins/tap.h"
#include "core/watch/losses.h"
#include "journal/steady.h"
#include "session/dead_queue.h"
#include "session/session_priv.h"

#include <internal/timeline.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>

/* The shortest time between two warnings of consumer_note_end(). */
#define END_INTERVAL_MS 60000

VmqConsumer
consumer_of_service(const char *queue)
{
	if (g_str_has_prefix(queue, VMQ_TAP_PREFIX))
		return (VmqConsumer){"export", queue + strlen(VMQ_TAP_PREFIX), NULL};
	if (g_str_has_prefix(queue, BRIDGE_PREFIX))
		return (VmqConsumer){"bridge", queue + strlen(BRIDGE_PREFIX), NULL};
	return (VmqConsumer){g_str_has_prefix(queue, "$share/") ? "group" : "queue", queue, NULL};
}

VmqConsumer
consumer_of(const Session *session)
{
	if (session->kind == SESSION_CLIENT)
		return (VmqConsumer){"client", session->id, session->owner.mount};
	if (session->kind == SESSION_DEAD_LETTERS)
		return (VmqConsumer){LOSS_OF_LETTERS, dead_letters_get_owner(session), NULL};
	return consumer_of_service(session->id);
}

bool
consumer_is_important(const Session *session)
{
	return session->kind == SESSION_CLIENT && session_limits_fast(session)->is_important;
}

/* A client with a clean session has not asked the broker to keep anything for it. */
static bool
counts_now(const Session *session)
{
	return session_rules(session)->is_service || consumer_is_important(session) ||
	       (session->outlet != NULL && (session->expiry_s != 0 || session->is_member));
}

bool
consumer_is_watched(const Session *session)
{
	return session->is_member || counts_now(session);
}

void
consumer_note_loss(const Session *session, uint64_t n, const char *why, bool is_failure)
{
	VmqConsumer consumer = consumer_of(session);
	VmqLossKind kind = VMQ_LOSS_ROUTINE;

	if (session->kind == SESSION_DEAD_LETTERS && core_limits()->health_dead_letters != 0)
		kind = VMQ_LOSS_OF_SERVICE;
	else if (is_failure && counts_now(session))
		kind = session_rules(session)->is_service ? VMQ_LOSS_OF_SERVICE
		                                          : VMQ_LOSS_OF_CLIENT;
	vmq_losses_note(kind, &consumer, n, why);
}

void
consumer_note_discard(const Session *publisher, const char *why)
{
	vmq_losses_note(consumer_is_important(publisher) ? VMQ_LOSS_OF_CLIENT : VMQ_LOSS_ROUTINE,
	                &(VmqConsumer){LOSS_OF_PUBLISHER, publisher->id, publisher->owner.mount}, 1,
	                why);
}

void
consumer_note_end(const Session *session, const char *why)
{
	static VmqLogLimit limit;
	unsigned           n_suppressed;

	if (!consumer_is_important(session) || session_count_filters(session) == 0 ||
	    core.is_stopping || !vmq_log_limit_allows(&limit, END_INTERVAL_MS, &n_suppressed))
		return;

	g_autofree char *who = consumer_describe(consumer_of(session));
	g_autofree char *text = g_strdup_printf(
		"%s is important, but %s, so it misses all messages until it subscribes again. To "
		"keep them, let it connect without Clean Start, and with a longer Session Expiry "
		"Interval",
		who, why);

	vmq_warn("session", "%s", text);
	vmq_timeline_add(VMQ_EVENT_LOSS, VMQ_LOG_WARN, session->id, 0, "%s", text);
}

static uint32_t
get_group(const Delivery *delivery)
{
	return delivery != NULL && delivery->is_shared ? delivery->group : 0;
}

Unacknowledged
consumer_measure(const Session *session, uint32_t group)
{
	Unacknowledged  found = {.group = get_group(queue_peek(&session->queue, 0))};
	const InFlight *first = NULL;
	uint32_t        i = 0;

	if (group == 0 || group == found.group || group == session_get_group(session))
		found.oldest_s = queue_get_oldest_s(&session->queue);
	if (group == 0) {
		found.n_in_flight = session->window.n_in_flight;
		first = window_next(&session->window, &i);
	} else {
		for (const InFlight *flight; (flight = window_next(&session->window, &i)) != NULL;)
			if (get_group(&flight->delivery) == group && found.n_in_flight++ == 0)
				first = flight;
	}

	int64_t age_s = first != NULL ? delivery_get_age_s(&first->delivery, first->since_s) : -1;

	if (age_s >= found.oldest_s)
		return (Unacknowledged){found.n_in_flight, age_s, get_group(&first->delivery)};
	return found;
}

/* A job is late for its group wherever it waits, so a member cannot excuse it by connecting again. */
static void
excuse_device(const Session *session, ConsumerWait *wait)
{
	int64_t connected_ms =
		session->outlet != NULL ? vmq_now_ms() - session->client->connected_ms : 0;

	wait->is_catching_up = wait->waited_ms > connected_ms + 1000; /* ages are whole seconds */
	if (wait->group != 0)
		return;
	/* A device may sleep on its connection. It counts once it shows that it is awake. */
	if (session->outlet != NULL &&
	    session->outlet->get_silence_ms(session->conn) + 1000 > wait->waited_ms)
		wait->waited_ms = 0;
	wait->waited_ms = MIN(wait->waited_ms, connected_ms);
}

ConsumerWait
consumer_sample_wait(Session *session, int64_t passed_ms)
{
	if ((session->window.n_in_flight == 0 && queue_is_empty(&session->queue)) ||
	    !consumer_is_watched(session))
		return (ConsumerWait){0};

	Unacknowledged oldest = consumer_measure(session, 0);
	int64_t        now_ms = vmq_now_ms();
	ConsumerWait   wait = {oldest.oldest_s * 1000,
	                       .is_service = session_rules(session)->is_service};

	if (wait.is_service)
		return wait;
	wait.group = session->is_member ? oldest.group : 0;
	wait.is_away = session->outlet == NULL && consumer_is_important(session);
	if (wait.is_away) /* the ages of messages begin again when a session moves, but this time does not */
		wait.waited_ms = MAX(wait.waited_ms, steady_now_ms() - (int64_t) session->left_ms);
	else if (!consumer_is_important(session))
		excuse_device(session, &wait);
	if (session->rare->wait_begins_ms != 0)
		wait.waited_ms = MIN(wait.waited_ms, now_ms - session->rare->wait_begins_ms);
	if (wait.waited_ms > 0 && session->outlet != NULL &&
	    session->outlet->is_held_up(session->conn)) {
		wait.waited_ms = MAX(wait.waited_ms - passed_ms, 0);
		session_change_rare(session)->wait_begins_ms = now_ms - wait.waited_ms;
	}
	return wait;
}
