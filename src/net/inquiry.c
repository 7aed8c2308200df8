/* SPDX-License-Identifier: Apache-2.0 */
/* inquiry.c - the questions of one connection to the rights service */
#include "net/inquiry.h"

#include "base/container.h"
#include "core/common/hooks.h"
#include "net/recheck.h"
#include "run/worker.h"
#include "session/rights/rights.h"

#include <vibemq/hash.h>
#include <vibemq/log.h>

/* A revalidation that has failed goes on after a pause, which doubles each time. */
#define PAUSE_LEAST_MS 250
#define PAUSE_MOST_MS  4000

#define JUST_MS 1000 /* see inquiry_has_just_failed() */

/* Its answer is used once, and only for the same access. */
typedef struct {
	char         *topic; /* NULL: there is no question */
	VmqAccessKind kind;
	uint8_t       qos;
	bool          retain;
	VmqRuling     ruling;
	const char   *why;
} Question;

struct LaterTopics {
	guint       failed_topic; /* as in Inquiry */
	GHashTable *seen;         /* the hashes of the other topics; NULL: the question was asked */
	Question    chosen;
	VmqAsker   *asker; /* its own, so that a wrong no of a failing service is not cached */
};

struct Inquiry {
	const VmqClient *client;
	void            *conn;
	InquiryWake      wake; /* NULL: the connection does not wait */

	const VmqRightsService *service; /* of `asker` */
	VmqAsker               *asker;   /* NULL: nothing was asked yet */
	uint16_t                epoch;   /* no reload has voided anything until this one */

	Question  of_packet, of_revalidation;
	Question *on_its_way; /* NULL: none is */
	int64_t   failed_ms;  /* 0: the last answer was a useful one */
	bool      is_retry;   /* the last question for a packet is to be asked again */

	/* Hashes of the last topic of a packet without a yes, and of the last with one; 0: none. */
	guint        failed_topic;
	guint        allowed_topics[2]; /* to subscribe, and to publish */
	LaterTopics *ahead;             /* NULL: no early question is on its way */

	Session *revalidated; /* NULL: no revalidation is going on */
	TurnTask revalidation;
	Timer    pause;
	unsigned pause_ms; /* 0: the revalidation has not failed */

	Recheck *recheck; /* NULL: none was needed since the last revalidation */
};

static void
schedule_revalidation(Inquiry *inquiry)
{
	if (inquiry->revalidated != NULL && inquiry->pause.place == 0)
		worker_at_turn_end(worker_here(), TURN_WORK, &inquiry->revalidation);
}

static void
forget_all(Inquiry *inquiry)
{
	if (inquiry->asker != NULL)
		inquiry->service->reset(inquiry->asker);
	g_clear_pointer(&inquiry->of_packet.topic, g_free);
	g_clear_pointer(&inquiry->of_revalidation.topic, g_free);
	inquiry->on_its_way = NULL;
	memset(inquiry->allowed_topics, 0, sizeof(inquiry->allowed_topics));
}

static void
enter_epoch(Inquiry *inquiry)
{
	uint16_t epoch = access_get_epoch();

	if (G_LIKELY(inquiry->epoch == epoch))
		return;
	if (access_has_reloaded_since(inquiry->epoch)) {
		forget_all(inquiry);
		schedule_revalidation(inquiry);
	}
	inquiry->epoch = epoch;
}

/* ---- one question ---- */

static void continue_revalidation(Inquiry *inquiry);

/* The connection may free the inquiry. */
static void
wake_connection(Inquiry *inquiry)
{
	InquiryWake wake = inquiry->wake;

	inquiry->wake = NULL;
	if (wake != NULL)
		wake(inquiry->conn);
}

static guint
hash_topic(const char *topic)
{
	return vmq_str_hash(topic) | 1;
}

static void
note_yes(Inquiry *inquiry, const Question *question)
{
	inquiry->allowed_topics[question->kind == VMQ_ACCESS_PUBLISH] = hash_topic(question->topic);
}

/* The revalidation comes first, since it ends, and the client's packets may not. */
static void
on_ruling(void *data, VmqRuling ruling, const char *why)
{
	Inquiry *inquiry = data;

	g_assert(inquiry->on_its_way != NULL);
	if (ruling == VMQ_RULING_ALLOW)
		note_yes(inquiry, inquiry->on_its_way);
	else if (inquiry->on_its_way == &inquiry->of_packet)
		inquiry->failed_topic = hash_topic(inquiry->of_packet.topic);
	if (inquiry->on_its_way == &inquiry->of_packet)
		inquiry->is_retry = ruling == VMQ_RULING_UNKNOWN;
	if (ruling == VMQ_RULING_UNKNOWN) /* the connection asks again when it wakes */
		g_clear_pointer(&inquiry->on_its_way->topic, g_free);
	inquiry->on_its_way->ruling = ruling;
	inquiry->on_its_way->why = why;
	inquiry->on_its_way = NULL;
	inquiry->failed_ms =
		ruling_is_failure(ruling) || ruling == VMQ_RULING_UNKNOWN ? vmq_now_ms() : 0;
	continue_revalidation(inquiry);
	wake_connection(inquiry);
}

static VmqRuling
look_up(Inquiry *inquiry, Question *question, VmqAccess *access)
{
	enter_epoch(inquiry);
	access->client = inquiry->client;
	if (G_UNLIKELY(question->topic != NULL) && question != inquiry->on_its_way) {
		g_autofree char *topic = g_steal_pointer(&question->topic);

		if (question->kind == access->kind && question->qos == access->qos &&
		    question->retain == access->retain && g_str_equal(topic, access->topic)) {
			access->why = question->why;
			return question->ruling;
		}
	}

	VmqRuling ruling = hooks_look_up(inquiry->asker, access);

	/* A cached no must not confirm itself, so a revalidation asks again. */
	if (G_UNLIKELY(ruling == VMQ_RULING_DENY) && question == &inquiry->of_revalidation)
		return hooks_look_up(NULL, access);
	return ruling;
}

/* If another question is on its way, its answer lets the caller try again. */
static void
ask(Inquiry *inquiry, Question *question, VmqAccess *access, VmqAskPurpose purpose)
{
	const VmqRightsService *service = hooks_get_service();

	if (inquiry->on_its_way != NULL)
		return;
	if (service == NULL) { /* a reload has just removed it */
		worker_at_turn_end(worker_here(), TURN_WORK, &inquiry->revalidation);
		return;
	}
	*question = (Question){g_strdup(access->topic), access->kind,       access->qos,
	                       access->retain,          VMQ_RULING_UNKNOWN, NULL};
	inquiry->on_its_way = question;
	inquiry->service = service;
	service->ask(service->state, &inquiry->asker, access, purpose, on_ruling, inquiry);
}

static void
note_denial(const Inquiry *inquiry, const VmqAccess *access)
{
	const VmqRightsService *service =
		inquiry->service != NULL ? inquiry->service : hooks_get_service();

	if (service != NULL)
		service->note_denial(access);
}

/* A subscription that is only tolerated delivers messages, too. */
static bool
is_refused_anyway(VmqAccess access)
{
	return hooks_authorize(&access) == VMQ_DENY &&
	       !(access.is_tolerated && access.kind == VMQ_ACCESS_SUBSCRIBE);
}

VmqRuling
inquiry_decide(Inquiry *inquiry, VmqAccess *access, VmqAskPurpose purpose, InquiryWake wake)
{
	VmqRuling ruling = look_up(inquiry, &inquiry->of_packet, access);

	if (G_LIKELY(ruling == VMQ_RULING_ALLOW))
		return ruling;
	if (is_refused_anyway(rights_strip_group(*access))) {
		access->why = NULL;
		return VMQ_RULING_DENY;
	}
	if (ruling == VMQ_RULING_DENY)
		note_denial(inquiry, access);
	if (ruling != VMQ_RULING_UNKNOWN)
		return ruling;
	if (wake == NULL)
		return VMQ_RULING_FAILED;
	inquiry->wake = wake;
	ask(inquiry, &inquiry->of_packet, access, purpose);
	return ruling;
}

VmqRuling
inquiry_peek(const Inquiry *inquiry, VmqAccess *access)
{
	bool is_valid = inquiry != NULL && !access_has_reloaded_since(inquiry->epoch);

	return hooks_look_up(is_valid ? inquiry->asker : NULL, access);
}

bool
inquiry_has_just_failed(const Inquiry *inquiry)
{
	return inquiry->failed_ms != 0 && vmq_now_ms() - inquiry->failed_ms < JUST_MS;
}

bool
inquiry_is_retry(const Inquiry *inquiry)
{
	return inquiry->is_retry;
}

/* ---- an early question about a later packet ---- */

LaterTopics *
inquiry_begin_ahead(Inquiry *inquiry, VmqAccessKind kind)
{
	guint allowed = inquiry->allowed_topics[kind == VMQ_ACCESS_PUBLISH];

	if (inquiry->ahead != NULL || inquiry->service == NULL ||
	    (allowed != 0 && allowed != inquiry->failed_topic))
		return NULL;

	LaterTopics later = {.failed_topic = inquiry->failed_topic,
	                     .seen = g_hash_table_new(NULL, NULL),
	                     .chosen.kind = kind};

	return g_memdup2(&later, sizeof(later));
}

/* Later topics may fail or be denied, too. So each attempt chooses one of them at random. */
void
later_topics_add(LaterTopics *later, char *topic, uint8_t qos, bool retain)
{
	guint hash = hash_topic(topic);

	if (hash == later->failed_topic || !g_hash_table_add(later->seen, GUINT_TO_POINTER(hash)) ||
	    g_random_int_range(0, (gint32) g_hash_table_size(later->seen)) != 0) {
		g_free(topic);
		return;
	}
	g_free(later->chosen.topic);
	later->chosen.topic = topic;
	later->chosen.qos = qos;
	later->chosen.retain = retain;
}

static void
end_ahead(Inquiry *inquiry)
{
	g_autofree LaterTopics *later = g_steal_pointer(&inquiry->ahead);

	if (later == NULL)
		return;
	if (later->asker != NULL)
		inquiry->service->free(later->asker);
	g_free(later->chosen.topic);
}

static void
on_ruling_ahead(void *data, VmqRuling ruling, G_GNUC_UNUSED const char *why)
{
	Inquiry *inquiry = data;

	if (ruling == VMQ_RULING_ALLOW)
		note_yes(inquiry, &inquiry->ahead->chosen);
	end_ahead(inquiry);
	if (inquiry->on_its_way == NULL)
		wake_connection(inquiry);
}

bool
inquiry_ask_ahead(Inquiry *inquiry, LaterTopics *later, InquiryWake wake)
{
	const VmqRightsService *service = inquiry->service;
	VmqAccess               access = {.client = inquiry->client,
	                                  .kind = later->chosen.kind,
	                                  .topic = later->chosen.topic,
	                                  .qos = later->chosen.qos,
	                                  .retain = later->chosen.retain};

	g_assert(inquiry->ahead == NULL);
	g_clear_pointer(&later->seen, g_hash_table_unref);
	inquiry->ahead = later;
	if (access.topic == NULL || hooks_look_up(NULL, &access) != VMQ_RULING_UNKNOWN ||
	    is_refused_anyway(rights_strip_group(access))) {
		end_ahead(inquiry);
		return false;
	}
	if (wake != NULL)
		inquiry->wake = wake;
	service->ask(service->state, &later->asker, &access, VMQ_ASK_AHEAD, on_ruling_ahead,
	             inquiry);
	return true;
}

/* ---- the revalidation of the session ---- */

static void
pause_revalidation(Inquiry *inquiry, const char *why)
{
	inquiry->pause_ms = CLAMP(2 * inquiry->pause_ms, PAUSE_LEAST_MS, PAUSE_MOST_MS);
	worker_set_timer(worker_here(), &inquiry->pause,
	                 vmq_now_ms() + g_random_int_range((gint32) inquiry->pause_ms / 2,
	                                                   (gint32) inquiry->pause_ms));
	vmq_warn_limited(10000, "conn",
	                 "messages for client=%s are queued until its subscriptions are confirmed, "
	                 "which is tried again: %s",
	                 inquiry->client->id, why);
}

/* False: the revalidation has ended, or has to wait. */
static bool
revalidate_next(Inquiry *inquiry)
{
	VmqAccess        access;
	g_autofree char *topic = rights_next_revalidation(inquiry->revalidated, &access);

	if (topic == NULL) {
		inquiry_plan_recheck(inquiry, g_steal_pointer(&inquiry->revalidated));
		return false;
	}

	VmqRuling ruling = look_up(inquiry, &inquiry->of_revalidation, &access);

	if (ruling == VMQ_RULING_UNKNOWN) {
		ask(inquiry, &inquiry->of_revalidation, &access, VMQ_ASK_FOR_REVIEW);
		return false;
	}
	if (ruling_is_failure(ruling) ||
	    (ruling == VMQ_RULING_MAYBE_AWAY && access.kind == VMQ_ACCESS_PUBLISH)) {
		pause_revalidation(inquiry, access.why);
		return false;
	}
	if (ruling == VMQ_RULING_DENY || ruling == VMQ_RULING_NOT_FOUND)
		note_denial(inquiry, &access);
	inquiry->pause_ms = 0;
	rights_settle_revalidation(inquiry->revalidated, ruling);
	return true;
}

static void
continue_revalidation(Inquiry *inquiry)
{
	while (inquiry->revalidated != NULL && inquiry->pause.place == 0 &&
	       revalidate_next(inquiry)) {
		worker_take_steps(worker_here(), ACCESS_STEPS);
		if (worker_steps_left(worker_here()) == 0) {
			schedule_revalidation(inquiry);
			return;
		}
	}
}

static void
on_revalidation(TurnTask *task)
{
	Inquiry *inquiry = container_of(task, Inquiry, revalidation);

	continue_revalidation(inquiry);
	if (inquiry->on_its_way == NULL)
		wake_connection(inquiry);
}

static void
on_pause_over(Timer *timer)
{
	schedule_revalidation(container_of(timer, Inquiry, pause));
}

void
inquiry_revalidate(Inquiry *inquiry, Session *session)
{
	g_clear_pointer(&inquiry->recheck, recheck_free);
	inquiry->revalidated = session;
	inquiry->pause_ms = 0;
	worker_stop_timer(worker_here(), &inquiry->pause);
	schedule_revalidation(inquiry);
}

void
inquiry_plan_recheck(Inquiry *inquiry, Session *session)
{
	if (inquiry->recheck == NULL && inquiry->revalidated == NULL)
		inquiry->recheck = recheck_new(inquiry->client, session);
}

bool
inquiry_await_revalidation(Inquiry *inquiry, InquiryWake wake)
{
	if (inquiry->revalidated == NULL || inquiry->pause_ms != 0)
		return false;
	inquiry->wake = wake;
	return true;
}

Inquiry *
inquiry_new(const VmqClient *client, void *conn)
{
	Inquiry inquiry = {.client = client,
	                   .conn = conn,
	                   .epoch = access_get_epoch(),
	                   .revalidation.run = on_revalidation,
	                   .pause.func = on_pause_over};

	return g_memdup2(&inquiry, sizeof(inquiry));
}

void
inquiry_free(Inquiry *inquiry)
{
	if (inquiry->asker != NULL)
		inquiry->service->free(g_steal_pointer(&inquiry->asker));
	end_ahead(inquiry);
	g_clear_pointer(&inquiry->recheck, recheck_free);
	forget_all(inquiry);
	worker_cancel(worker_here(), &inquiry->revalidation);
	worker_stop_timer(worker_here(), &inquiry->pause);
	g_free(inquiry);
}
