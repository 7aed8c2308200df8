/* SPDX-License-Identifier: Apache-2.0 */
#include "asker.h"

#include "answers.h"
#include "http.h"
#include "http_rights.h"

#include <internal/bucket.h>
#include <vibemq/hash.h>
#include <vibemq/plugin.h>

/* A client that has been quiet may ask the questions of this time at once. */
#define BURST_MS 10000

/* A question that has not got a place by then fails. */
#define MAX_WAIT_MS 30000

/* Answers that have ended are freed at most this often. */
#define EXPIRE_MS 1000

/* Reference-counted: by its asker, by each call to another worker, and by worker 0 while it has `rights`. */
typedef struct {
	Guest          guest; /* the first member */
	RightsQuestion text;
	unsigned       worker;
	VmqAsker      *asker; /* NULL: it was freed. That worker only */

	/* Worker 0 only, until the question has ended. */
	HttpRights  *rights; /* NULL: it has */
	Checks      *checks;
	HttpAsk     *ask; /* NULL: it has no place */
	int64_t      added_ms;
	RightsAnswer answer;
	const char  *why;
} Query;

struct VmqAsker {
	Answers    *answers;
	VmqTimer   *timer;  /* sends `query` if it `is_delayed`; else frees old answers */
	TokenBucket bucket; /* for rights_rate, in microseconds */
	bool        is_delayed;

	Query        *query; /* NULL: none */
	VmqRulingFunc done;
	void         *data;
};

static struct {
	VmqCounter asked, delayed, late;
} counters;

void
askers_start(void)
{
	counters.asked =
		vmq_counter_register("vibemq_auth_rights_questions_total",
	                             "Questions about topics that were put to the HTTP service");
	counters.delayed =
		vmq_counter_register("vibemq_auth_rights_delayed_total",
	                             "Questions about topics that waited for rights_rate");
	counters.late = vmq_counter_register("vibemq_auth_rights_late_total",
	                                     "Questions about topics that failed because they "
	                                     "waited too long for max_connections");
}

static void
clear_query(void *data)
{
	Query *query = data;

	g_free((char *) query->text.client_id);
	g_free((char *) query->text.username);
	g_free((char *) query->text.address);
	g_free((char *) query->text.topic);
}

static void
query_unref(void *query)
{
	g_atomic_rc_box_release_full(query, clear_query);
}

/* ---- on worker 0 ---- */

static void on_ended(void *data);

static void
end_query(Query *query, RightsAnswer answer, const char *why)
{
	if (g_steal_pointer(&query->ask) != NULL)
		checks_end_guest(query->checks);
	g_clear_pointer(&query->rights, http_rights_unref);
	g_clear_pointer(&query->checks, checks_free);
	query->answer = answer;
	query->why = why;
	vmq_invoke(query->worker, on_ended, query, query_unref);
}

static void
on_answer(void *query, RightsAnswer answer, const char *why)
{
	end_query(query, answer, why);
}

static bool
start_query(Guest *guest)
{
	Query *query = (Query *) guest;

	if (vmq_now_ms() - query->added_ms < MAX_WAIT_MS) {
		vmq_counter_add(counters.asked, 1);
		query->ask = http_rights_ask(query->rights, &query->text, on_answer, query);
		return true;
	}
	vmq_counter_add(counters.late, 1);
	vmq_warn_limited(
		10000, "auth",
		"a question about client=%s fails, because it has waited %d s for the HTTP "
		"service at %s: make the service faster, or raise max_connections",
		query->text.client_id, MAX_WAIT_MS / 1000,
		http_rights_get_options(query->rights)->host);
	end_query(query, RIGHTS_UNUSABLE, "too many questions wait for the HTTP service");
	return false;
}

static void
on_new(void *data)
{
	Query *query = data;

	query->added_ms = vmq_now_ms();
	if (query->rights != NULL)
		checks_add_guest(query->checks,
		                 query->text.username != NULL ? query->text.username : "",
		                 &query->guest);
	else
		end_query(query, RIGHTS_UNUSABLE, "a reload has removed the HTTP service");
}

static void
on_abandoned(void *data)
{
	Query *query = data;

	if (query->rights != NULL && (query->ask == NULL || http_rights_cancel(query->ask))) {
		checks_remove_guest(query->checks, &query->guest);
		end_query(query, RIGHTS_UNUSABLE, NULL);
	}
	query_unref(query);
}

/* ---- on the client's worker ---- */

static void
expire_answers(VmqAsker *asker)
{
	int64_t next_ms = answers_expire(asker->answers, vmq_now_ms());

	if (next_ms != 0)
		vmq_timer_set(asker->timer, (unsigned) MAX(next_ms - vmq_now_ms(), EXPIRE_MS));
}

static void
on_ended(void *data)
{
	static const VmqRuling rulings[] = {[RIGHTS_ALLOW] = VMQ_RULING_ALLOW,
	                                    [RIGHTS_DENY] = VMQ_RULING_DENY,
	                                    [RIGHTS_UNUSABLE] = VMQ_RULING_FAILED};
	Query                 *query = data;
	VmqAsker              *asker = query->asker;
	const RightsQuestion  *text = &query->text;

	if (asker != NULL) {
		if (query->answer != RIGHTS_UNUSABLE)
			answers_add(asker->answers,
			            &(VmqAccess){.kind = text->kind,
			                         .topic = text->topic,
			                         .qos = text->qos,
			                         .retain = text->retain},
			            query->why, vmq_now_ms());
		expire_answers(asker);
		query_unref(g_steal_pointer(&asker->query));
		asker->done(asker->data, rulings[query->answer], query->why);
	}
	query_unref(query);
}

static void
on_timer(void *data)
{
	VmqAsker *asker = data;

	if (asker->is_delayed)
		vmq_invoke(0, on_new, asker->query, NULL);
	asker->is_delayed = false;
	expire_answers(asker);
}

/* What clients have used of their rate, for their next connection. A place keeps the client that has used more. */
static _Thread_local struct {
	guint       hash; /* of the client identifier and the user name */
	TokenBucket bucket;
} budgets[256];

/* Takes one question from the client's rate. Returns how long that has to wait. */
static int64_t
charge_question(VmqAsker *asker, const VmqClient *client, unsigned per_s)
{
	const char *username = vmq_client_get_username(client);
	guint       hash = vmq_str_hash(vmq_client_get_id(client)) * 31 +
	             (username != NULL ? vmq_str_hash(username) : 0);
	unsigned i = hash % G_N_ELEMENTS(budgets);
	int64_t  now_us = vmq_now_ms() * 1000;
	int64_t  kept_us = bucket_get_deficit(&budgets[i].bucket, now_us);
	int64_t  own_us = bucket_get_deficit(&asker->bucket, now_us);

	if (per_s == 0)
		return 0;
	/* A former connection counts with a burst at most, as it gave up the questions beyond. */
	if (budgets[i].hash == hash)
		bucket_charge(&asker->bucket, now_us,
		              MAX(MIN(kept_us, BURST_MS * INT64_C(1000)) - own_us, 0));
	bucket_charge(&asker->bucket, now_us, G_USEC_PER_SEC / per_s);
	own_us = bucket_get_deficit(&asker->bucket, now_us);
	if (own_us > kept_us) {
		budgets[i].hash = hash;
		budgets[i].bucket = asker->bucket;
	}
	return own_us / 1000 - BURST_MS;
}

static Query *
query_new(VmqAsker *asker, const Source *source, const VmqAccess *access)
{
	Query *query = g_atomic_rc_box_new0(Query);

	query->guest.start = start_query;
	query->text =
		(RightsQuestion){.client_id = g_strdup(vmq_client_get_id(access->client)),
	                         .username = g_strdup(vmq_client_get_username(access->client)),
	                         .address = g_strdup(vmq_client_get_address(access->client)),
	                         .mount = vmq_client_get_mount(access->client),
	                         .topic = g_strdup(access->topic),
	                         .kind = access->kind,
	                         .qos = access->qos,
	                         .retain = access->retain,
	                         .is_review = access->is_review};
	query->worker = vmq_worker_here();
	query->asker = asker;
	if (source != NULL) {
		query->rights = http_rights_ref(http_get_rights(source));
		query->checks = checks_ref(http_get_checks(source));
	}
	return g_atomic_rc_box_acquire(query); /* for worker 0 */
}

void
asker_ask(VmqAsker **own, const Source *source, const VmqAccess *access, VmqRulingFunc done,
          void *data)
{
	HttpRightsOptions options = source != NULL
	                                    ? *http_rights_get_options(http_get_rights(source))
	                                    : (HttpRightsOptions){0};

	if (*own == NULL) {
		*own = g_new0(VmqAsker, 1);
		(*own)->answers = answers_new(options.cache_ms, options.cache_size);
		(*own)->timer = vmq_timer_new(on_timer, *own);
	}

	VmqAsker *asker = *own;
	int64_t   wait_ms = charge_question(asker, access->client, options.rate);

	g_assert(asker->query == NULL);
	asker->query = query_new(asker, source, access);
	asker->done = done;
	asker->data = data;
	asker->is_delayed = wait_ms > 0;
	if (!asker->is_delayed) {
		vmq_invoke(0, on_new, asker->query, NULL);
		return;
	}
	vmq_timer_set(asker->timer, (unsigned) wait_ms);
	vmq_counter_add(counters.delayed, 1);
	vmq_warn_limited(
		10000, "auth",
		"slowed down: client=%s at %s causes more questions to the HTTP service than "
		"rights_rate allows; if it needs so many topics, raise that or "
		"rights_cache_size",
		vmq_client_get_id(access->client), vmq_client_get_address(access->client));
}

VmqRuling
asker_look_up(VmqAsker *asker, VmqAccess *access)
{
	const char *denial;

	if (asker == NULL || !answers_find(asker->answers, access, &denial, vmq_now_ms()))
		return VMQ_RULING_UNKNOWN;
	if (denial == NULL)
		return VMQ_RULING_ALLOW;
	access->why = denial;
	return VMQ_RULING_DENY;
}

void
asker_free(VmqAsker *asker)
{
	if (asker->query != NULL) {
		asker->query->asker = NULL;
		vmq_invoke(0, on_abandoned, asker->query, query_unref);
	}
	vmq_timer_free(asker->timer);
	answers_free(asker->answers);
	g_free(asker);
}
