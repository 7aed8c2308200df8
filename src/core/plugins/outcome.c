/* SPDX-License-Identifier: Apache-2.0 */
/* outcome.c - collects the outcomes of a worker, and calls the hooks before their unit ends */
#include "core/plugins/outcome.h"

#include "core/common/hooks.h"
#include "core/flow/throttle.h"
#include "core/message/message.h"
#include "run/worker.h"

#include <internal/outcome.h>

#define N_GONE      1024
#define TEXT_BYTES  4096
#define KEEP_LENGTH 4096 /* a longer list is freed after use */

char **_Atomic outcome_filters;

typedef struct {
	enum { PENDING_OUTCOME, PENDING_END, PENDING_LOAD } type;
	union {
		VmqOutcome    outcome;
		VmqSessionEnd session;
	};
} Pending;

typedef struct {
	VmqAddr     addr;
	char       *client_id, *username;
	const char *mount;
	const char *why; /* NULL: it has moved */
} Gone;

static _Thread_local struct {
	GArray       *pending; /* NULL: there is none */
	GStringChunk *texts;   /* of those */
	TurnTask      settle;
	bool          is_settling;
	Gone         *gone; /* a ring of N_GONE; NULL: empty */
	unsigned      n_gone;
} mine;

/* ---- the watched topics ---- */

void
vmq_outcomes_watch(G_GNUC_UNUSED VmqHost *host, const char *filter)
{
	char **old = outcome_filters;
	guint  n = old != NULL ? g_strv_length(old) : 0;

	g_return_if_fail(vmq_filter_is_valid(filter));
	if (old != NULL && g_strv_contains((const char *const *) old, filter))
		return;

	char **more = g_new0(char *, n + 2);

	for (guint i = 0; i < n; i++)
		more[i] = old[i];
	more[n] = g_strdup(filter);
	outcome_filters = more;
	if (hooks_are_open())
		vmq_retire(old, g_free);
	else
		g_free(old);
}

bool
outcomes_want(const VmqMsg *msg)
{
	/* What a hook has published has no outcome, as that could repeat for ever. */
	if (throttle_is_of_outcomes(msg->publisher))
		return false;
	for (char **filter = outcome_filters; filter != NULL && *filter != NULL; filter++)
		if (vmq_filter_matches(*filter, msg_topic(msg)))
			return true;
	return false;
}

void
outcomes_reset(void)
{
	g_strfreev(atomic_exchange(&outcome_filters, NULL));
}

/* ---- calling the hooks ---- */

static void
clear_pending(void *data)
{
	Pending *one = data;

	if (one->type == PENDING_OUTCOME)
		vmq_msg_unref(one->outcome.msg);
	else
		g_free((void *) one->session.filters);
}

static void
free_pending(void)
{
	g_clear_pointer(&mine.pending, g_array_unref);
	g_clear_pointer(&mine.texts, g_string_chunk_free);
}

/* A hook can add more: what it publishes may displace a watched message from a queue. */
static void
on_settle(G_GNUC_UNUSED TurnTask *task)
{
	mine.is_settling = true;
	for (guint i = 0; i < mine.pending->len; i++) {
		Pending one = g_array_index(mine.pending, Pending, i);

		if (one.type == PENDING_OUTCOME)
			hooks_outcome(&one.outcome);
		else if (one.type == PENDING_END)
			hooks_session_end(&one.session);
		else
			hooks_session_load(&one.session);
	}
	mine.is_settling = false;
	if (mine.pending->len > KEEP_LENGTH) {
		free_pending();
		return;
	}
	g_array_set_size(mine.pending, 0);
	g_string_chunk_clear(mine.texts);
}

bool
outcomes_are_settling(void)
{
	return mine.is_settling;
}

unsigned
outcomes_count_pending(void)
{
	return mine.pending != NULL ? mine.pending->len : 0;
}

static Pending *
add(Pending one)
{
	if (mine.pending == NULL) {
		mine.pending = g_array_new(FALSE, FALSE, sizeof(Pending));
		g_array_set_clear_func(mine.pending, clear_pending);
		mine.texts = g_string_chunk_new(TEXT_BYTES);
		mine.settle.run = on_settle;
	}
	if (mine.pending->len == 0)
		worker_at_turn_end(worker_here(), TURN_SETTLE, &mine.settle);
	g_array_append_val(mine.pending, one);
	return &g_array_index(mine.pending, Pending, mine.pending->len - 1);
}

static const char *
copy(const char *text)
{
	return text != NULL ? g_string_chunk_insert(mine.texts, text) : NULL;
}

void
outcomes_add(const VmqOutcome *outcome)
{
	if (outcome->msg != NULL ? !outcomes_want(outcome->msg) : !outcomes_are_on())
		return;

	VmqOutcome *own = &add((Pending){PENDING_OUTCOME, .outcome = *outcome})->outcome;

	if (own->msg != NULL)
		vmq_msg_ref(own->msg);
	own->client_id = copy(own->client_id);
	own->username = copy(own->username);
	own->mount = copy(own->mount);
	own->group = copy(own->group);
	own->why = copy(own->why);
}

void
vmq_outcome_report(const VmqMsg *msg, VmqOutcomeKind kind, const char *group, const char *why)
{
	outcomes_add(&(VmqOutcome){kind, (VmqMsg *) msg, .group = group, .why = why});
}

static void
add_session(Pending one)
{
	VmqSessionEnd *own = &add(one)->session;
	guint          n = g_strv_length((char **) own->filters);
	const char   **filters = g_new0(const char *, n + 1);

	for (guint i = 0; i < n; i++)
		filters[i] = copy(own->filters[i]);
	own->filters = filters;
	own->client_id = copy(own->client_id);
	own->username = copy(own->username);
	own->mount = copy(own->mount);
}

void
outcomes_add_end(const VmqSessionEnd *end)
{
	add_session((Pending){PENDING_END, .session = *end});
}

void
outcomes_add_load(const VmqSessionLoad *load)
{
	add_session((Pending){PENDING_LOAD, .session = *load});
}

/* ---- messages that arrive after the end of their session ---- */

static void
clear_gone(Gone *gone)
{
	g_free(gone->client_id);
	g_free(gone->username);
}

void
outcomes_note_gone(VmqAddr session, const VmqOutcome *ending)
{
	if (!outcomes_are_on())
		return;
	if (mine.gone == NULL)
		mine.gone = g_new0(Gone, N_GONE);

	Gone *gone = &mine.gone[mine.n_gone++ % N_GONE];

	clear_gone(gone);
	*gone = (Gone){session};
	if (ending != NULL)
		*gone = (Gone){session, g_strdup(ending->client_id), g_strdup(ending->username),
		               ending->mount, ending->why};
}

bool
outcomes_find_gone(VmqAddr session, VmqOutcome *outcome)
{
	for (unsigned i = 1; mine.gone != NULL && !vmq_addr_is_none(session) && i <= N_GONE; i++) {
		const Gone *gone = &mine.gone[(mine.n_gone - i) % N_GONE];

		if (!vmq_addr_equal(gone->addr, session))
			continue;
		outcome->client_id = gone->client_id;
		outcome->username = gone->username;
		outcome->mount = gone->mount;
		outcome->why = gone->why;
		return gone->why != NULL;
	}
	return true;
}

void
outcomes_add_late(VmqAddr session, VmqMsg *msg)
{
	VmqOutcome outcome = {VMQ_OUTCOME_SESSION_ENDED, msg};

	if (outcomes_want(msg) && outcomes_find_gone(session, &outcome))
		outcomes_add(&outcome);
}

void
outcomes_stop_worker(void)
{
	worker_cancel(worker_here(), &mine.settle);
	free_pending();
	for (unsigned i = 0; mine.gone != NULL && i < N_GONE; i++)
		clear_gone(&mine.gone[i]);
	g_clear_pointer(&mine.gone, g_free);
}
