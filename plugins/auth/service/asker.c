/* SPDX-License-Identifier: Apache-2.0 */
#include "service/asker.h"

#include "common/wipe.h"
#include "service/answers.h"
#include "service/service.h"

#include <internal/bucket.h>
#include <vibemq/hash.h>
#include <vibemq/plugin.h>

/* A client that has been quiet may ask the questions of this time at once. */
#define BURST_MS 10000

/* A question that has not got a place by then fails. */
#define MAX_WAIT_MS 30000

/* Answers that have ended are freed at most this often. */
#define EXPIRE_MS 1000

/*
 * The pause between two attempts grows from the first to the second, less a random part. It must end
 * within the 3 s for which a client's new connection waits for the packets of its former one.
 */
#define PAUSE_LEAST_MS 1000
#define PAUSE_MOST_MS  2500

/* Reference-counted: by its asker, by each call to another worker, and by worker 0 while it has `rights`. */
typedef struct {
	Guest               guest; /* the first member */
	RightsQuestion      text;
	const ServiceTexts *texts;
	unsigned            worker;
	bool                is_patient;   /* VMQ_ASK_PATIENTLY */
	bool                is_in_grace;  /* its failure would be a yes */
	bool                delays_grace; /* messages in rights_grace may wait behind it */
	VmqAsker           *asker;        /* NULL: it was freed. That worker only */

	/* With text.asks_superuser. `lease` is the client's, and valid as long as `asker`. */
	SuperuserLease   *lease;
	const HttpRights *service; /* only compared */
	unsigned          cache_ms;

	/* Worker 0 only, until the question has ended. */
	HttpRights  *rights; /* NULL: it has */
	Checks      *checks;
	HttpAsk     *ask; /* NULL: it has no place */
	int64_t      added_ms;
	bool         has_waited; /* for a place */
	RightsAnswer answer;
	const char  *why;
} Query;

typedef enum {
	TIMER_EXPIRES, /* it frees old answers */
	TIMER_SENDS,   /* `query` waits for rights_rate */
	TIMER_RETRIES, /* a question has failed, and the broker is not told yet */
} TimerJob;

struct VmqAsker {
	Answers    *answers;
	VmqTimer   *timer;
	TimerJob    timer_job;
	TokenBucket bucket; /* for rights_rate, in microseconds */

	int64_t  first_failed_ms, last_failed_ms; /* since the last useful answer; 0: never */
	int64_t  down_until_ms; /* rights_grace applies without a question until then */
	unsigned grace_ms;

	const ServiceTexts *texts;  /* of the last service that was asked */
	const char         *digest; /* of its options */

	Query        *query; /* NULL: none */
	VmqRulingFunc done;
	void         *data;
};

/* For an asker whose service was removed before its first question. */
static const ServiceTexts http_texts = HTTP_TEXTS;

static struct {
	VmqCounter asked, delayed, late, repeated, graced;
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
	counters.repeated =
		vmq_counter_register("vibemq_auth_rights_repeated_total",
	                             "Failed questions about topics that were asked again");
	counters.graced =
		vmq_counter_register("vibemq_auth_rights_graced_total",
	                             "Failed questions about topics that rights_grace allowed");
}

static void
clear_query(void *data)
{
	Query *query = data;

	g_free((char *) query->text.client_id);
	g_free((char *) query->text.username);
	wipe_free((char *) query->text.name_token);
	g_free((char *) query->text.address);
	g_free((char *) query->text.topic);
	g_free((char *) query->text.attributes);
	g_free((char *) query->text.subject);
	g_free((char *) query->text.common_name);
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
	else if (query->text.is_superuser) /* the service was not asked */
		answer = RIGHTS_SUPERUSER;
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

/* Only a question that finds a free place at once has to try whether the service is back. */
static bool
fail_into_grace(Query *query)
{
	if (!(query->is_in_grace || query->delays_grace) ||
	    !http_rights_is_down(query->rights, query->text.kind))
		return false;
	checks_remove_guest(query->checks, &query->guest);
	end_query(query, RIGHTS_UNUSABLE, query->texts->is_down);
	return true;
}

static bool
start_query(Guest *guest)
{
	Query *query = (Query *) guest;

	if (query->has_waited && fail_into_grace(query))
		return false;
	if (guest->is_background || vmq_now_ms() - query->added_ms < MAX_WAIT_MS) {
		vmq_counter_add(counters.asked, 1);
		query->ask = http_rights_ask(query->rights, &query->text, on_answer, query);
		return true;
	}
	vmq_counter_add(counters.late, 1);
	vmq_warn_limited(10000, "auth",
	                 "a question about client=%s fails, because it has waited %d s for %s "
	                 "at %s: make %s faster, or raise max_connections",
	                 query->text.client_id, MAX_WAIT_MS / 1000, query->texts->name,
	                 http_rights_get_options(query->rights)->host, query->texts->short_name);
	end_query(query, RIGHTS_UNUSABLE, query->texts->is_crowded);
	return false;
}

static void
on_new(void *data)
{
	Query *query = data;

	query->added_ms = vmq_now_ms();
	if (query->rights == NULL) {
		end_query(query, RIGHTS_UNUSABLE, query->texts->was_removed);
		return;
	}
	g_atomic_rc_box_acquire(query); /* it may end in there */
	checks_add_guest(query->checks, query->text.username != NULL ? query->text.username : "",
	                 &query->guest);
	query->has_waited = true;
	if (query->rights != NULL && query->ask == NULL)
		fail_into_grace(query);
	query_unref(query);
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

	asker->timer_job = TIMER_EXPIRES;
	if (next_ms != 0)
		vmq_timer_set(asker->timer, (unsigned) MAX(next_ms - vmq_now_ms(), EXPIRE_MS));
}

/* Not for subscriptions: a recheck has its own asker, so this one may not know the last answer. */
static bool
is_in_grace(const VmqAsker *asker, const VmqAccess *access)
{
	int64_t ends_ms;

	return access->kind == VMQ_ACCESS_PUBLISH &&
	       answers_find_last_yes(asker->answers, access, &ends_ms) &&
	       vmq_now_ms() < ends_ms + asker->grace_ms;
}

/* Clients whose questions have failed together must not return together. */
static int64_t
choose_pause_ms(int64_t failing_ms)
{
	gint32 most_ms = (gint32) MIN(PAUSE_LEAST_MS + failing_ms, PAUSE_MOST_MS);

	return g_random_int_range(most_ms / 2, most_ms);
}

static VmqRuling
retry_later(VmqAsker *asker, int64_t pause_ms)
{
	vmq_counter_add(counters.repeated, 1);
	asker->timer_job = TIMER_RETRIES;
	vmq_timer_set(asker->timer, (unsigned) pause_ms);
	return VMQ_RULING_UNKNOWN;
}

/* The question for a packet has failed. VMQ_RULING_UNKNOWN: the timer has it repeated. */
static VmqRuling
handle_failure(VmqAsker *asker, const Query *query, const VmqAccess *access)
{
	int64_t   now_ms = vmq_now_ms();
	bool      is_bad_topic = query->answer == RIGHTS_BAD_TOPIC;
	bool      waits = query->is_patient && !is_bad_topic;
	VmqRuling failure = is_bad_topic ? VMQ_RULING_BAD_TOPIC : VMQ_RULING_FAILED;

	if (!query->text.was_granted && !waits) {
		vmq_warn_limited(10000, "auth",
		                 "a packet of client=%s is refused, because a request to %s has "
		                 "failed, and no earlier answer applies",
		                 query->text.client_id, query->texts->name);
		return failure;
	}
	if (query->answer != RIGHTS_UNCLEAR && is_in_grace(asker, access)) {
		asker->down_until_ms = now_ms + choose_pause_ms(PAUSE_MOST_MS);
		vmq_counter_add(counters.graced, 1);
		vmq_warn_limited(10000, "auth",
		                 "%s is down, so client=%s publishes by its last "
		                 "answer until rights_grace ends",
		                 query->texts->name, query->text.client_id);
		return VMQ_RULING_ALLOW;
	}
	if (asker->last_failed_ms == 0 || query->added_ms - asker->last_failed_ms > RETRY_MS)
		asker->first_failed_ms = query->added_ms;
	asker->last_failed_ms = now_ms;

	int64_t failing_ms = MAX(now_ms - asker->first_failed_ms, 0);
	int64_t pause_ms = choose_pause_ms(failing_ms);

	if (failing_ms < RETRY_MS) {
		vmq_warn_limited(10000, "auth", "packets of client=%s wait while %s is asked again",
		                 query->text.client_id, query->texts->name);
		return retry_later(asker, MIN(pause_ms, RETRY_MS - failing_ms));
	}
	vmq_warn_limited(10000, "auth",
	                 "packets of client=%s %s, because %s has failed for %d s: "
	                 "repair it, or see rights_grace in %s",
	                 query->text.client_id, waits ? "keep waiting" : "are refused",
	                 query->texts->name, RETRY_MS / 1000, query->texts->manual);
	if (waits)
		return retry_later(asker, pause_ms);
	answers_remove(asker->answers, access);
	return failure;
}

static void
take_answer(VmqAsker *asker, const Query *query)
{
	const RightsQuestion *text = &query->text;
	const VmqAccess       access = {
		      .kind = text->kind, .topic = text->topic, .qos = text->qos, .retain = text->retain};
	VmqRuling ruling = VMQ_RULING_FAILED;

	if (text->asks_superuser)
		query->lease->is_revoked = true;
	if (query->answer == RIGHTS_SUPERUSER) {
		*query->lease = http_rights_make_lease(query->service, query->cache_ms);
		ruling = VMQ_RULING_ALLOW;
	} else if (query->answer == RIGHTS_ALLOW || query->answer == RIGHTS_DENY) {
		ruling = query->answer == RIGHTS_ALLOW ? VMQ_RULING_ALLOW : VMQ_RULING_DENY;
		answers_add(asker->answers, &access, query->why, vmq_now_ms());
		asker->last_failed_ms = asker->down_until_ms = 0;
	} else if (query->answer == RIGHTS_NOT_FOUND) {
		ruling = VMQ_RULING_NOT_FOUND;
	} else if (query->answer == RIGHTS_MAYBE_AWAY) {
		ruling = VMQ_RULING_MAYBE_AWAY;
	} else if (!text->is_review && !text->is_ahead) {
		ruling = handle_failure(asker, query, &access);
	}
	if (ruling == VMQ_RULING_UNKNOWN)
		return;
	expire_answers(asker);
	asker->done(asker->data, ruling, ruling != VMQ_RULING_ALLOW ? query->why : NULL);
}

static void
on_ended(void *data)
{
	Query    *query = data;
	VmqAsker *asker = query->asker;

	if (asker != NULL) {
		query_unref(g_steal_pointer(&asker->query));
		take_answer(asker, query);
	}
	query_unref(query);
}

static void
on_timer(void *data)
{
	VmqAsker *asker = data;
	TimerJob  job = asker->timer_job;

	expire_answers(asker);
	if (job == TIMER_SENDS)
		vmq_invoke(0, on_new, asker->query, NULL);
	else if (job == TIMER_RETRIES)
		asker->done(asker->data, VMQ_RULING_UNKNOWN, asker->texts->is_asked_again);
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

/* NULL: the client is no superuser, or is one for good. */
static SuperuserLease *
find_lease(const VmqAccess *access)
{
	if (!login_rights_is_superuser(source_get_login_rights(access)))
		return NULL;

	SuperuserLease *lease = login_rights_get_lease(access->client_data);

	return lease->service != NULL ? lease : NULL;
}

/* A reload makes a new service, and so ends the lease. An operator gets the last answer. */
bool
asker_is_superuser(const Source *source, const VmqAccess *access)
{
	const SuperuserLease *lease = find_lease(access);

	if (lease == NULL)
		return login_rights_is_superuser(source_get_login_rights(access));
	return !lease->is_revoked &&
	       (access->is_question ||
	        (lease->service == http_get_rights(source) && vmq_now_ms() < lease->ends_ms));
}

static void
add_lease(Query *query, const Source *source, const VmqAccess *access)
{
	query->lease = find_lease(access);
	if (query->lease == NULL || !service_get_backend(source)->leases_superusers)
		return;
	query->service = query->rights;
	query->cache_ms = http_rights_get_options(query->rights)->cache_ms;
	query->text.asks_superuser = true;
	query->text.is_superuser = !query->lease->is_revoked;
}

static Query *
query_new(VmqAsker *asker, const Source *source, const VmqAccess *access, VmqAskPurpose purpose)
{
	Query  *query = g_atomic_rc_box_new0(Query);
	bool    is_for_packet = purpose == VMQ_ASK_FOR_PACKET || purpose == VMQ_ASK_PATIENTLY;
	int64_t ends_ms;

	query->is_patient = purpose == VMQ_ASK_PATIENTLY;
	query->guest.start = start_query;
	query->guest.is_background =
		purpose == VMQ_ASK_STILL_GRANTED || purpose == VMQ_ASK_STILL_REFUSED;
	query->text =
		(RightsQuestion){.client_id = g_strdup(vmq_client_get_id(access->client)),
	                         .username = g_strdup(vmq_client_get_username(access->client)),
	                         .address = g_strdup(vmq_client_get_address(access->client)),
	                         .mount = vmq_client_get_mount(access->client),
	                         .topic = g_strdup(access->topic),
	                         .kind = access->kind,
	                         .qos = access->qos,
	                         .retain = access->retain,
	                         .is_review = !is_for_packet && purpose != VMQ_ASK_AHEAD,
	                         .is_ahead = purpose == VMQ_ASK_AHEAD,
	                         .is_recheck = purpose == VMQ_ASK_STILL_GRANTED};
	query->text.was_granted =
		is_for_packet ? answers_find_last_yes(asker->answers, access, &ends_ms)
			      : query->text.is_review && purpose != VMQ_ASK_STILL_REFUSED;
	query->is_in_grace = is_for_packet && is_in_grace(asker, access);
	query->delays_grace =
		(purpose == VMQ_ASK_FOR_REVIEW || purpose == VMQ_ASK_AHEAD) && asker->grace_ms > 0;
	/* Other failures are repeated for RETRY_MS, whatever their cause is. */
	query->text.needs_cause = query->is_patient || (is_for_packet && !query->text.was_granted);
	query->text.blocks_client = query->is_patient && !query->is_in_grace;
	query->text.attributes =
		g_strdup(login_rights_get_attributes(source_get_login_rights(access)));
	query->text.listener = vmq_client_get_listener(access->client);
	if (source != NULL && service_get_backend(source)->sends_certificate) {
		query->text.subject = vmq_client_format_subject(access->client);
		query->text.common_name = vmq_client_format_common_name(access->client);
	}
	if (vmq_client_get_checked_by(access->client) == CHECKED_BY_TOKEN)
		query->text.name_token = g_strdup(vmq_client_get_name_token(access->client));
	query->worker = vmq_worker_here();
	query->asker = asker;
	query->texts = asker->texts;
	if (source != NULL) {
		query->rights = http_rights_ref(http_get_rights(source));
		query->checks = checks_ref(http_get_checks(source));
		add_lease(query, source, access);
	}
	return g_atomic_rc_box_acquire(query); /* for worker 0 */
}

void
asker_ask(VmqAsker **own, const Source *source, const VmqAccess *access, VmqAskPurpose purpose,
          VmqRulingFunc done, void *data)
{
	HttpRightsOptions options = source != NULL
	                                    ? *http_rights_get_options(http_get_rights(source))
	                                    : (HttpRightsOptions){0};

	if (*own == NULL) {
		*own = g_new0(VmqAsker, 1);
		(*own)->answers = answers_new(options.cache_ms, options.cache_size);
		(*own)->texts = &http_texts;
		(*own)->timer = vmq_timer_new(on_timer, *own);
	}

	VmqAsker *asker = *own;

	g_assert(asker->query == NULL && asker->timer_job == TIMER_EXPIRES);
	if (asker->digest != options.digest)
		answers_end_all(asker->answers);
	asker->digest = options.digest;
	answers_set_limits(asker->answers, options.cache_ms, options.cache_size);
	answers_set_ignores_groups(asker->answers, options.ignores_groups);
	asker->grace_ms = options.grace_ms;
	if (source != NULL)
		asker->texts = options.texts;
	asker->query = query_new(asker, source, access, purpose);
	asker->done = done;
	asker->data = data;

	/* The broker paces its rechecks itself, and they must not slow the client down. */
	int64_t wait_ms = charge_question(asker, access->client,
	                                  asker->query->guest.is_background ? 0 : options.rate);

	if (wait_ms <= 0) {
		vmq_invoke(0, on_new, asker->query, NULL);
		return;
	}
	asker->timer_job = TIMER_SENDS;
	vmq_timer_set(asker->timer, (unsigned) wait_ms);
	vmq_counter_add(counters.delayed, 1);
	vmq_warn_limited(10000, "auth",
	                 "slowed down: client=%s at %s causes more questions to %s than "
	                 "rights_rate allows; if it needs so many topics, raise that or "
	                 "rights_cache_size",
	                 vmq_client_get_id(access->client), vmq_client_get_address(access->client),
	                 asker->texts->name);
}

VmqRuling
asker_look_up(VmqAsker *asker, VmqAccess *access)
{
	const char *denial;

	if (asker == NULL)
		return VMQ_RULING_UNKNOWN;
	if (!answers_find(asker->answers, access, &denial, vmq_now_ms()))
		return vmq_now_ms() < asker->down_until_ms && is_in_grace(asker, access)
		               ? VMQ_RULING_ALLOW
		               : VMQ_RULING_UNKNOWN;
	if (denial == NULL)
		return VMQ_RULING_ALLOW;
	access->why = denial;
	return VMQ_RULING_DENY;
}

static void
abandon_query(VmqAsker *asker)
{
	if (asker->query == NULL)
		return;
	asker->query->asker = NULL;
	vmq_invoke(0, on_abandoned, g_steal_pointer(&asker->query), query_unref);
}

void
asker_reset(VmqAsker *asker)
{
	abandon_query(asker);
	answers_end_at(asker->answers, vmq_now_ms());
	asker->down_until_ms = 0; /* asker_ask() must see the new options before any grace */
	expire_answers(asker);
	asker->bucket = (TokenBucket){0}; /* the rate may be another one now */
}

void
asker_free(VmqAsker *asker)
{
	abandon_query(asker);
	vmq_timer_free(asker->timer);
	answers_free(asker->answers);
	g_free(asker);
}
