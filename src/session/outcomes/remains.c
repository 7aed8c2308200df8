/* SPDX-License-Identifier: Apache-2.0 */
/*
 * remains.c - reports the messages of segments that a queue has dropped without reading them
 *
 * The queue of remains reads its segments as any queue does. They count as merged, so each message has to match a
 * subscription. Remains have none: session_fit_delivery() reports the message, and it never enters the journal.
 *
 * A file that several queues share is read once for all remains of a worker instead (queue/sift.h).
 */
#include "session/outcomes/remains.h"

#include "core/memory/memory.h"
#include "core/plugins/outcome.h"
#include "journal/journal.h"
#include "queue/sift.h"
#include "queue/totals.h"
#include "session/errand.h"
#include "session/outcomes/pace.h"

/*
 * So many remains of a worker read at a time. The others keep their place in the file, so that a queue which drops
 * one message after the other can go on adding to them.
 */
#define N_READING 16

/* All workers together keep watched messages of shared files in about this part of the memory. */
#define CACHE_DIVISOR 8

#define GATHER_MS    200
#define STEP_MS      2
#define THROTTLED_MS 10
#define RETRY_MS     1000

typedef struct {
	Errand    errand;
	GList     link;     /* in `line` while its `data` is set */
	QueueSize excluded; /* from the totals of all queues */
	Sift     *sift;     /* NULL until it has read for the first time */
} Remains;

/* Those of this worker that have something to read, in the order of their turns. */
static _Thread_local GQueue line;

/* What this worker knows of shared files. It lasts as long as any remains have a sift. */
static _Thread_local struct {
	Sifter  *sifter;
	unsigned n_sifts;
	unsigned
		n_filters; /* that plugins watched when it last forgot its files; there are never fewer */
} shared;

/* ---- the name ---- */

enum { PART_KIND, PART_WHY, PART_MOUNT, PART_CLIENT, N_PARTS };

static char *
make_rest(const SessionOwner *owner, VmqOutcomeKind kind, const char *why)
{
	g_autofree char *escaped_why = g_uri_escape_string(why, " ,", FALSE);
	g_autofree char *mount =
		g_uri_escape_string(owner->mount != NULL ? owner->mount : "", "$", FALSE);

	return g_strdup_printf("%d/%s/%s/%s", kind, escaped_why, mount, owner->client_id);
}

void
outcome_set_receiver(VmqOutcome *outcome, const SessionOwner *owner)
{
	if (g_strcmp0(owner->mount, GROUP_QUEUE_MOUNT) == 0) {
		outcome->group = owner->client_id;
		return;
	}
	outcome->client_id = *owner->client_id != '\0' ? owner->client_id : NULL;
	outcome->username = owner->username;
	outcome->mount = g_strcmp0(owner->mount, INSIDE_MOUNT) != 0 ? owner->mount : NULL;
}

/* Only a backup that somebody has altered can bring a name that lacks a part. */
void
remains_report(const Session *remains, VmqMsg *msg, uint64_t n_unread)
{
	if (msg != NULL && !outcomes_want(msg))
		return;

	g_auto(GStrv) parts = g_strsplit(errand_get_rest(remains), "/", N_PARTS);
	bool             is_whole = g_strv_length(parts) == N_PARTS;
	g_autofree char *why = is_whole ? g_uri_unescape_string(parts[PART_WHY], NULL) : NULL;
	g_autofree char *mount = is_whole && *parts[PART_MOUNT] != '\0'
	                                 ? g_uri_unescape_string(parts[PART_MOUNT], NULL)
	                                 : NULL;
	VmqOutcome       outcome = {VMQ_OUTCOME_DROPPED, msg, n_unread, .why = why};

	if (is_whole) {
		uint64_t kind = g_ascii_strtoull(parts[PART_KIND], NULL, 10);

		if (kind <= VMQ_OUTCOME_NO_SUBSCRIBERS) /* a later version may know more */
			outcome.kind = (VmqOutcomeKind) kind;
		outcome_set_receiver(&outcome, &(SessionOwner){parts[PART_CLIENT], mount,
		                                               remains->owner.username});
	}
	outcomes_add(&outcome);
}

/* ---- reading ---- */

/* These messages were dropped, so the limits for all queues must not make others pay for them. */
static void
exclude_from_totals(Remains *self, QueueSize size)
{
	totals_add_sealed((int64_t) (self->excluded.n - size.n),
	                  (int64_t) (self->excluded.bytes - size.bytes));
	self->excluded = size;
}

static void
leave_line(Remains *self)
{
	if (self->link.data == NULL)
		return;
	g_queue_unlink(&line, &self->link);
	self->link.data = NULL;
	if (line.length >= N_READING)
		errand_wake(g_queue_peek_nth(&line, N_READING - 1), 0);
}

static bool
has_turn(Remains *self)
{
	const GList *link = line.head;

	if (self->link.data == NULL) {
		self->link.data = self;
		g_queue_push_tail_link(&line, &self->link);
		link = line.head;
	}
	for (unsigned i = 0; i < N_READING - 1 && link != &self->link; i++)
		link = link->next;
	return link == &self->link;
}

/* Returns the milliseconds until the next step. */
static int64_t
read_first_segment(Remains *self)
{
	Queue   *queue = &self->errand.session->queue;
	unsigned n_filters = g_strv_length(outcome_filters);

	if (self->sift == NULL) {
		if (shared.n_sifts++ == 0)
			shared.sifter = sifter_new_for_outcomes(memory_get_size() / CACHE_DIVISOR /
			                                        vmq_workers());
		self->sift = sift_new(shared.sifter);
	}
	if (n_filters != shared.n_filters)
		sifter_forget_files(shared.sifter);
	shared.n_filters = n_filters;

	SiftResult result = sift_discard_shared(self->sift, queue, OUTCOMES_AT_ONCE);

	if (result == SIFT_DONE) {
		queue_fetch(queue);
		return RETRY_MS;
	}
	/* The others get to the same file before the next one displaces it from the cache. */
	if (result == SIFT_MORE)
		leave_line(self);
	return STEP_MS;
}

/* The queue wakes the errand when it has read a block. */
static int64_t
work(Errand *errand)
{
	Remains *self = (Remains *) errand;
	Session *session = errand->session;
	Queue   *queue = &session->queue;

	if (!outcomes_are_on()) /* the plugin was removed, or this node lacks it */
		queue_end(queue, "");
	exclude_from_totals(self, queue_size(queue));
	if (queue_is_empty(queue) || queue_inspect_segments(queue).obstacle != NULL) {
		leave_line(self); /* a queue that cannot read tries again by itself */
		return INT64_MAX;
	}
	if (!has_turn(self))
		return INT64_MAX;
	/* A journal that is only full is no reason to wait, as these files may be what fills its disk. */
	if (journal_is_stalled())
		return RETRY_MS;
	if (outcomes_must_wait())
		return THROTTLED_MS;
	if (!journal_is_safe(session->unit))
		return STEP_MS;
	if (queue_peek(queue, 0) == NULL)
		return read_first_segment(self);
	/* Messages in memory come from a backup. */
	for (unsigned i = 0; i < OUTCOMES_AT_ONCE && queue_peek(queue, 0) != NULL; i++) {
		Delivery delivery = queue_remove(queue, 0);

		remains_report(session, delivery.msg, 0);
		delivery_clear(&delivery);
	}
	return 0;
}

static void
forget(Errand *errand)
{
	Remains *self = (Remains *) errand;

	leave_line(self);
	exclude_from_totals(self, (QueueSize){0});
	if (self->sift == NULL)
		return;
	sift_free(self->sift);
	if (--shared.n_sifts == 0)
		g_clear_pointer(&shared.sifter, sifter_free);
}

void
remains_start(void)
{
	static const ErrandOps ops = {REMAINS_PREFIX, sizeof(Remains), work, forget};

	errands_add_kind(SESSION_REMAINS, &ops);
}

/* ---- taking segments over ---- */

/* Without room for the client identifier in the name, the outcomes lack it. */
static Errand *
make_remains(const SessionOwner *owner, VmqOutcomeKind kind, const char *why)
{
	g_autofree char *rest = make_rest(owner, kind, why);
	g_autofree char *nameless = make_rest(&(SessionOwner){.client_id = ""}, kind, why);
	Errand          *errand = errand_new(SESSION_REMAINS, rest, owner->username);

	return errand != NULL ? errand : errand_new(SESSION_REMAINS, nameless, owner->username);
}

static void
note_growth(Errand *errand)
{
	exclude_from_totals((Remains *) errand, queue_size(&errand->session->queue));
	errand_wake(errand, GATHER_MS);
}

void
remains_inherit(const SessionOwner *owner, const QueueLoss *loss)
{
	g_autofree char *rest = make_rest(owner, loss->reason.outcome, loss->reason.name);
	Errand          *errand = errand_find(SESSION_REMAINS, rest);

	if (errand == NULL || g_strcmp0(errand->session->owner.username, owner->username) != 0 ||
	    !queue_inherit(&errand->session->queue, loss->unread)) {
		errand = make_remains(owner, loss->reason.outcome, loss->reason.name);
		queue_inherit(&errand->session->queue, loss->unread);
	}
	note_growth(errand);
}

void
remains_inherit_stored(const SessionOwner *owner, const ImageSession *stored, const char *why)
{
	if (!outcomes_are_on() || stored->segments.length == 0)
		return;

	Errand *errand = make_remains(owner, VMQ_OUTCOME_SESSION_ENDED, why);

	queue_add_segments(&errand->session->queue, stored, SEGMENTS_INHERITED);
	note_growth(errand);
}
