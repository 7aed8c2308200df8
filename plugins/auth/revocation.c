/* SPDX-License-Identifier: Apache-2.0 */
/* revocation.c - whether the password with which a client has connected would still log in */
#include "revocation.h"

#include "common/wipe.h"
#include "password/hash.h"
#include "password/verified.h"
#include "service/service.h"
#include "token/tokens.h"

#include <vibemq/loop.h>

#include <stdatomic.h>

#define LEAST_PERIOD_MS 1000u

typedef struct Job Job;

typedef struct {
	VmqKeptLogin     base;
	const VmqClient *client;
	char            *password;  /* NULL without disconnect_on_password_change */
	Job             *job;       /* NULL: none is under way */
	VmqTimer        *timer;     /* only for the database */
	unsigned         period_ms; /* for which it was spread */

	/* The digests of the last hash that the password has matched, and that it has not; 0: none yet. */
	uint32_t matched, refused;
	bool     is_removed;
} Kept;

/* Reference-counted: by its Kept, by each call to another worker, and by worker 0 until it ends. */
struct Job {
	Guest    guest; /* the first member */
	Kept    *kept;  /* NULL: the connection has ended. Only on `worker` */
	unsigned worker;

	/* Worker 0 has these until the job ends. */
	char    *username, *password, *hash;
	uint32_t digest; /* of `hash`; before a query, Kept.matched */
	Checks  *passwords, *database;
	Checks  *waits_in; /* one of these two, or NULL */
	HttpAsk *query;    /* NULL: it was sent, or is not needed */
	bool     is_abandoned;

	enum { RESULT_NONE, RESULT_MATCH, RESULT_MISMATCH, RESULT_NO_USER } result;
};

static _Atomic(Settings *) *present;

/* The LoginDigest.proof of recent mismatches, as thousands of clients may share one old password. Worker 0. */
static uint64_t mismatches[256];

void
revocation_start(_Atomic(Settings *) *settings)
{
	present = settings;
}

static void
job_unref(void *job)
{
	g_atomic_rc_box_release(job);
}

/* ---- on worker 0 ---- */

static void on_ended(void *data);

static void
end_job(Job *job)
{
	g_clear_pointer(&job->query, service_free_query);
	g_clear_pointer(&job->passwords, checks_free);
	g_clear_pointer(&job->database, checks_free);
	g_clear_pointer(&job->password, wipe_free);
	g_clear_pointer(&job->hash, wipe_free);
	g_clear_pointer(&job->username, g_free);
	vmq_invoke(job->worker, on_ended, job, job_unref);
}

static void
wait_in(Job *job, Checks *checks, bool (*start)(Guest *guest), uint64_t work_bytes)
{
	job->guest = (Guest){.start = start, .work_bytes = work_bytes, .is_background = true};
	job->waits_in = checks;
	checks_add_guest(checks, job->username, &job->guest);
}

static LoginDigest
digest_login(const Job *job)
{
	return verified_digest(job->username, job->hash, vmq_bytes(job->password));
}

static void
verify(void *data)
{
	Job *job = data;

	job->result = hash_verify(job->hash, job->password) ? RESULT_MATCH : RESULT_MISMATCH;
}

static void
on_verified(void *data)
{
	Job        *job = data;
	LoginDigest login = digest_login(job);

	if (job->result == RESULT_MATCH)
		verified_add(login);
	else
		mismatches[login.proof % G_N_ELEMENTS(mismatches)] = login.proof;
	checks_end_guest(job->passwords);
	end_job(job);
}

static bool
start_verifying(Guest *guest)
{
	Job        *job = (Job *) guest;
	LoginDigest login = digest_login(job);

	job->waits_in = NULL;
	if (mismatches[login.proof % G_N_ELEMENTS(mismatches)] == login.proof) {
		job->result = RESULT_MISMATCH;
	} else if (verified_try(login)) {
		job->result = RESULT_MATCH;
	} else {
		vmq_offload(verify, on_verified, job);
		return true;
	}
	end_job(job);
	return false;
}

static void
on_row(void *data, VerdictKind verdict, const char *hash)
{
	Job     *job = data;
	uint32_t matched = job->digest;

	checks_end_guest(job->database);
	if (verdict != VERDICT_YES) {
		job->result = verdict == VERDICT_NO ? RESULT_NO_USER : RESULT_NONE;
		end_job(job);
		return;
	}
	/* With a key, because the hash may be the password itself. */
	job->digest = (uint32_t) verified_digest(job->username, hash, vmq_bytes("")).user | 1;
	if (job->digest == matched || job->password == NULL || job->is_abandoned) {
		job->result =
			job->digest == matched || matched == 0 ? RESULT_MATCH : RESULT_MISMATCH;
		end_job(job);
		return;
	}
	job->hash = g_strdup(hash);
	wait_in(job, job->passwords, start_verifying, hash_get_cost(hash).bytes);
}

static bool
start_query(Guest *guest)
{
	Job *job = (Job *) guest;

	job->waits_in = NULL;
	service_send_query(g_steal_pointer(&job->query), on_row, job);
	return true;
}

static void
on_new(void *data)
{
	Job *job = data;

	if (job->query != NULL)
		wait_in(job, job->database, start_query, 0);
	else
		wait_in(job, job->passwords, start_verifying, hash_get_cost(job->hash).bytes);
}

static void
on_abandoned(void *data)
{
	Job *job = data;

	job->is_abandoned = true;
	if (job->waits_in != NULL) {
		checks_remove_guest(g_steal_pointer(&job->waits_in), &job->guest);
		end_job(job);
	}
	job_unref(job);
}

/* ---- on the client's worker ---- */

static void
on_ended(void *data)
{
	Job  *job = data;
	Kept *kept = job->kept;

	if (kept != NULL) {
		job_unref(g_steal_pointer(&kept->job));
		kept->is_removed = job->result == RESULT_NO_USER;
		if (job->result == RESULT_MATCH)
			kept->matched = job->digest;
		if (job->result != RESULT_NONE)
			kept->refused = job->result == RESULT_MISMATCH ? job->digest : 0;
		vmq_client_review(kept->client);
	}
	job_unref(job);
}

static void
begin_job(Kept *kept, const Settings *settings, Job given)
{
	given.kept = kept;
	given.worker = vmq_worker_here();
	given.username = g_strdup(vmq_client_get_username(kept->client));
	given.password = g_strdup(kept->password);
	given.passwords = checks_ref(settings->passwords);
	kept->job = g_atomic_rc_box_dup(sizeof(given), &given);
	vmq_invoke(0, on_new, g_atomic_rc_box_acquire(kept->job), NULL);
}

/* NULL: a reload has removed it, and the client is disconnected for that. */
static const Source *
find_database(const Settings *settings, const VmqClient *client)
{
	const Policy *policy = settings_get_policy(settings, client);
	const Source *source = policy != NULL ? policy->service : NULL;

	return source != NULL && source->kind == CHECKED_BY_DATABASE && source->find_hash == NULL
	               ? source
	               : NULL;
}

static unsigned
get_period_ms(const Source *database)
{
	return MAX(service_get_cache_ms(database), LEAST_PERIOD_MS);
}

static void
on_timer(void *data)
{
	Kept           *kept = data;
	const Settings *settings = atomic_load(present);
	const Source   *database = find_database(settings, kept->client);

	if (database == NULL)
		return;
	vmq_timer_set(kept->timer, get_period_ms(database));
	if (kept->job == NULL)
		begin_job(kept, settings,
		          (Job){.digest = kept->matched,
		                .database = checks_ref(http_get_checks(database)),
		                .query = service_make_query(database, kept->client)});
}

/* Clients that have connected together are spread over a whole period, and again when a reload changes that. */
void
revocation_watch(const VmqClient *client)
{
	if (vmq_client_get_checked_by(client) != CHECKED_BY_DATABASE)
		return;

	Kept         *kept = (Kept *) vmq_client_get_kept_login(client);
	const Source *database = find_database(atomic_load(present), client);

	if (kept == NULL || database == NULL || get_period_ms(database) == kept->period_ms)
		return;
	if (kept->timer == NULL)
		kept->timer = vmq_timer_new(on_timer, kept);
	kept->period_ms = get_period_ms(database);
	vmq_timer_set(kept->timer, (unsigned) (kept->period_ms * g_random_double_range(0.5, 1.5)));
}

static void
kept_free(VmqKeptLogin *base)
{
	Kept *kept = (Kept *) base;

	if (kept->job != NULL) {
		kept->job->kept = NULL;
		vmq_invoke(0, on_abandoned, kept->job, job_unref);
	}
	vmq_timer_free(kept->timer);
	wipe_free(kept->password);
	g_free(kept);
}

void
revocation_keep(const Settings *settings, VmqConnect *connect)
{
	bool has_password = settings->disconnects_on_change && connect->auth_method == NULL;

	if (connect->checked_by != CHECKED_BY_DATABASE &&
	    (connect->checked_by != CHECKED_BY_FILE || !has_password))
		return;

	Kept *kept = g_new(Kept, 1);

	*kept = (Kept){.base.free = kept_free, .client = connect->client};
	if (connect->checked_by == CHECKED_BY_FILE)
		kept->matched = vmq_client_get_hash_digest(connect->client);
	if (has_password)
		kept->password =
			g_strndup((const char *) connect->password.data, connect->password.size);
	vmq_client_keep_login(connect, &kept->base);
}

static bool
has_new_password(const Settings *settings, const Policy *policy, const VmqClient *client,
                 Kept *kept)
{
	const char   *username = vmq_client_get_username(client);
	const Source *source = NULL;
	uint32_t      digest = 0;

	for (unsigned i = 0; digest == 0 && i < policy->sources->len; i++) {
		source = policy->sources->pdata[i];
		digest = source->find_digest != NULL ? source->find_digest(source, username) : 0;
	}
	if (kept == NULL || digest == 0 || source->kind != CHECKED_BY_FILE)
		return digest != vmq_client_get_hash_digest(client);
	if (digest != kept->matched && digest != kept->refused && kept->job == NULL)
		begin_job(kept, settings,
		          (Job){.digest = digest,
		                .hash = g_strdup(source->find_hash(source, username))});
	return digest == kept->refused;
}

CredentialState
revocation_review(const Settings *settings, const Policy *policy, const VmqClient *client)
{
	CheckedBy kind = vmq_client_get_checked_by(client);
	Kept *kept = kind != CHECKED_BY_TOKEN ? (Kept *) vmq_client_get_kept_login(client) : NULL;
	bool  has_changed = false;

	revocation_watch(client);
	if (kept != NULL && kept->is_removed)
		return CREDENTIAL_REMOVED;
	if (!settings->disconnects_on_change)
		return CREDENTIAL_HOLDS;
	if (kind == CHECKED_BY_TOKEN)
		has_changed = !tokens_still_accept(policy->sources, client);
	else if (kind == CHECKED_BY_DATABASE)
		has_changed = kept != NULL && kept->refused != 0;
	else if (kind == CHECKED_BY_FILE || kind == CHECKED_BY_ACCOUNT)
		has_changed = has_new_password(settings, policy, client, kept);
	return has_changed ? CREDENTIAL_CHANGED : CREDENTIAL_HOLDS;
}
