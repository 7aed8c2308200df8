/* SPDX-License-Identifier: Apache-2.0 */
/* recheck.c - asks the rights service again and again about the subscriptions of a connected client */
#include "net/recheck.h"

#include "base/container.h"
#include "core/hooks.h"
#include "run/worker.h"
#include "session/rights.h"

/* The shortest time from one pass to the next. */
#define PERIOD_LEAST_MS 1000

/* The longest time between two questions of a pass. */
#define GAP_MOST_MS 1000

/* A refusal may be a bad moment of the service, so the next pass is early. That time then doubles. */
#define REFUSED_FIRST_MS 4000
#define REFUSED_MOST_MS  60000

struct Recheck {
	const VmqClient *client;
	Session         *session;
	uint16_t         epoch;      /* of the last question */
	Timer            timer;      /* for the next question; it stands while one is on its way */
	unsigned         refused_ms; /* the longest period while a subscription is withdrawn */

	GQueue   filters;  /* what is left of the pass; the question is about the first one */
	int64_t  began_ms; /* of the pass */
	unsigned gap_ms;   /* between its questions */

	const VmqRightsService *service;
	VmqAsker               *asker; /* NULL: no question is on its way */
	VmqAccess               access;
};

static unsigned
get_period_ms(const Recheck *recheck)
{
	unsigned cache_ms = hooks_get_terms(recheck->client).cache_ms;
	bool     is_refused = rights_has_withdrawn(recheck->session, NULL);

	return CLAMP(cache_ms, PERIOD_LEAST_MS, is_refused ? recheck->refused_ms : INT32_MAX);
}

/* The period varies by a quarter, so that clients that have connected together drift apart. */
static void
plan_question(Recheck *recheck)
{
	int64_t at_ms = vmq_now_ms() + recheck->gap_ms;

	if (g_queue_is_empty(&recheck->filters)) {
		double period_ms = get_period_ms(recheck) * g_random_double_range(0.75, 1.25);

		at_ms = MAX(recheck->began_ms + (int64_t) period_ms,
		            vmq_now_ms() + PERIOD_LEAST_MS / 2);
	}
	worker_set_timer(worker_here(), &recheck->timer, at_ms);
}

/* The pass has its own list, or a client that keeps subscribing could keep it from ending. */
static void
begin_pass(Recheck *recheck)
{
	VmqRightsTerms terms = hooks_get_terms(recheck->client);

	rights_list_filters(recheck->session, terms.rechecks_granted, &recheck->filters);
	recheck->began_ms = vmq_now_ms();
	recheck->gap_ms = get_period_ms(recheck) / 2 / MAX(recheck->filters.length, 1) + 1;
	recheck->gap_ms = MIN(recheck->gap_ms, GAP_MOST_MS);
	if (terms.rate != 0)
		recheck->gap_ms = MAX(recheck->gap_ms, 1000 / terms.rate);
	recheck->refused_ms = MIN(2 * recheck->refused_ms, REFUSED_MOST_MS);
}

static void
on_ruling(void *data, VmqRuling ruling, const char *why)
{
	Recheck         *recheck = data;
	g_autofree char *filter = g_queue_pop_head(&recheck->filters);
	bool             is_denied = ruling == VMQ_RULING_DENY;

	g_assert(ruling != VMQ_RULING_UNKNOWN);
	if (recheck->asker != NULL)
		recheck->service->free(g_steal_pointer(&recheck->asker));
	if (ruling != VMQ_RULING_FAILED && !access_has_reloaded_since(recheck->epoch) &&
	    rights_settle_recheck(recheck->session, filter, !is_denied) && is_denied) {
		recheck->access.why = why;
		recheck->service->note_denial(&recheck->access);
		recheck->refused_ms = REFUSED_FIRST_MS;
	}
	plan_question(recheck);
}

static void
on_timer(Timer *timer)
{
	Recheck *recheck = container_of(timer, Recheck, timer);

	if (g_queue_is_empty(&recheck->filters))
		begin_pass(recheck);

	const char *filter = g_queue_peek_head(&recheck->filters);
	VmqRuling   ruling = VMQ_RULING_FAILED;

	recheck->epoch = access_get_epoch();
	recheck->service = hooks_get_service();
	if (recheck->service != NULL && filter != NULL &&
	    rights_describe_filter(recheck->session, filter, &recheck->access))
		ruling = hooks_look_up(NULL, &recheck->access);
	if (ruling != VMQ_RULING_UNKNOWN) {
		on_ruling(recheck, ruling, recheck->access.why);
		return;
	}

	VmqAskPurpose purpose = rights_has_withdrawn(recheck->session, filter)
	                                ? VMQ_ASK_STILL_REFUSED
	                                : VMQ_ASK_STILL_GRANTED;

	recheck->service->ask(recheck->service->state, &recheck->asker, &recheck->access, purpose,
	                      on_ruling, recheck);
}

Recheck *
recheck_new(const VmqClient *client, Session *session)
{
	if (!rights_has_withdrawn(session, NULL) && !hooks_get_terms(client).rechecks_granted)
		return NULL;

	Recheck *recheck = g_new(Recheck, 1);

	*recheck = (Recheck){.client = client,
	                     .session = session,
	                     .timer.func = on_timer,
	                     .refused_ms = REFUSED_FIRST_MS,
	                     .began_ms = vmq_now_ms()};
	plan_question(recheck);
	return recheck;
}

void
recheck_free(Recheck *recheck)
{
	if (recheck->asker != NULL)
		recheck->service->free(recheck->asker);
	worker_stop_timer(worker_here(), &recheck->timer);
	g_queue_clear_full(&recheck->filters, g_free);
	g_free(recheck);
}
