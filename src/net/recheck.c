/* SPDX-License-Identifier: Apache-2.0 */
/* recheck.c - asks the rights service again and again about the subscriptions of a connected client */
#include "net/recheck.h"

#include "base/container.h"
#include "core/common/hooks.h"
#include "run/worker.h"
#include "session/rights/rights.h"

/* The shortest time from one pass to the next. */
#define PERIOD_LEAST_MS 1000

/* The period if the service's answers are not cached at all. */
#define PERIOD_UNCACHED_MS 5000

/* The longest time between two questions of a pass. */
#define GAP_MOST_MS 1000

/* After a subscription is withdrawn, the next pass is early. That time then doubles. */
#define REFUSED_FIRST_MS 4000
#define REFUSED_MOST_MS  60000

struct Recheck {
	const VmqClient *client;
	Session         *session;
	uint16_t         epoch;      /* of the last question */
	Timer            timer;      /* for the next question; it stands while one is on its way */
	unsigned         refused_ms; /* the longest period while a subscription is withdrawn */

	GQueue   filters;   /* what is left of the pass; the question is about the first one */
	unsigned n_filters; /* of the whole pass; at least 1 */
	int64_t  began_ms;  /* of the pass, or of its last new refusal */

	const VmqRightsService *service;
	VmqAsker               *asker; /* NULL: no question is on its way */
	VmqAccess               access;
};

static const VmqAskPurpose purposes[N_CONSENT_STATES] = {
	[CONSENT_GRANTED] = VMQ_ASK_STILL_GRANTED,
	[CONSENT_CHALLENGED] = VMQ_ASK_STILL_GRANTED,
	[CONSENT_SUSPENDED] = VMQ_ASK_FOR_REVIEW,
	[CONSENT_WITHDRAWN] = VMQ_ASK_STILL_REFUSED,
};

static bool
has(const Session *session, ConsentState state)
{
	return consent_has(rights_get_consent(session), state);
}

/* Whether a refusal waits for its confirmation. */
static bool
is_unsettled(const Session *session)
{
	return has(session, CONSENT_CHALLENGED) || has(session, CONSENT_SUSPENDED);
}

static unsigned
get_period_ms(const Recheck *recheck)
{
	unsigned cache_ms = hooks_get_terms(recheck->client).cache_ms;

	if (is_unsettled(recheck->session))
		return CONSENT_CONFIRM_MS;
	return CLAMP(cache_ms != 0 ? cache_ms : PERIOD_UNCACHED_MS, PERIOD_LEAST_MS,
	             has(recheck->session, CONSENT_WITHDRAWN) ? recheck->refused_ms : INT32_MAX);
}

static unsigned
get_gap_ms(const Recheck *recheck)
{
	unsigned rate = hooks_get_terms(recheck->client).rate;
	unsigned gap_ms = MIN(get_period_ms(recheck) / 2 / recheck->n_filters + 1, GAP_MOST_MS);

	return rate != 0 ? MAX(gap_ms, 1000 / rate) : gap_ms;
}

/*
 * The period varies by a quarter, so that clients that have connected together drift apart. A
 * confirmation must not come early.
 */
static void
plan_question(Recheck *recheck)
{
	double  factor = g_random_double_range(is_unsettled(recheck->session) ? 1 : 0.75, 1.25);
	int64_t next_pass_ms = recheck->began_ms + (int64_t) (get_period_ms(recheck) * factor);

	worker_set_timer(worker_here(), &recheck->timer,
	                 g_queue_is_empty(&recheck->filters)
	                         ? MAX(next_pass_ms, vmq_now_ms() + PERIOD_LEAST_MS / 2)
	                         : vmq_now_ms() + get_gap_ms(recheck));
}

/* The pass has its own list, or a client that keeps subscribing could keep it from ending. */
static void
begin_pass(Recheck *recheck)
{
	bool with_granted = hooks_get_terms(recheck->client).rechecks_granted;

	if (with_granted || is_unsettled(recheck->session) ||
	    has(recheck->session, CONSENT_WITHDRAWN))
		rights_list_filters(recheck->session, with_granted, &recheck->filters);
	recheck->n_filters = MAX(recheck->filters.length, 1);
	recheck->began_ms = vmq_now_ms();
	recheck->refused_ms = MIN(2 * recheck->refused_ms, REFUSED_MOST_MS);
}

static void
settle(Recheck *recheck, const char *filter, VmqRuling ruling, const char *why)
{
	if (ruling != VMQ_RULING_ALLOW &&
	    consent_get(rights_get_consent(recheck->session), filter) == CONSENT_GRANTED)
		recheck->began_ms = vmq_now_ms();
	if (!rights_settle_recheck(recheck->session, filter, ruling))
		return;
	recheck->access.why = why;
	recheck->service->note_denial(&recheck->access);
	recheck->refused_ms = REFUSED_FIRST_MS;
}

static void
on_ruling(void *data, VmqRuling ruling, const char *why)
{
	Recheck         *recheck = data;
	g_autofree char *filter = g_queue_pop_head(&recheck->filters);

	g_assert(ruling != VMQ_RULING_UNKNOWN);
	if (recheck->asker != NULL)
		recheck->service->free(g_steal_pointer(&recheck->asker));
	if (!ruling_is_failure(ruling) && !access_has_reloaded_since(recheck->epoch))
		settle(recheck, filter, ruling, why);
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

	VmqAskPurpose purpose = purposes[consent_get(rights_get_consent(recheck->session), filter)];

	recheck->service->ask(recheck->service->state, &recheck->asker, &recheck->access, purpose,
	                      on_ruling, recheck);
}

Recheck *
recheck_new(const VmqClient *client, Session *session)
{
	if (!is_unsettled(session) && !has(session, CONSENT_WITHDRAWN) &&
	    !hooks_get_terms(client).rechecks_granted)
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
