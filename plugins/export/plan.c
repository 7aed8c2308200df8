/* SPDX-License-Identifier: Apache-2.0 */
/*
 * plan.c - decides which messages of an export are sent next, and which are given up
 *
 * Messages that keep their order share a lane, which has one batch running at a time, and pauses on its
 * own. A lane's batch size halves with each refusal until the bad message is alone, and doubles with each
 * success. All lanes pause when the target is away. Each hundred failures without a success only defer the
 * failing lanes: a message that has not been tried may be the one that shows that the target works.
 */
#include "plan.h"

#define GATHER_MS        20
#define GATHER_BYTES     ((size_t) 1024 * 1024)
#define MAX_BATCH_BYTES  ((size_t) 4 * 1024 * 1024)
#define ITEM_BYTES       64 /* what a message weighs besides its topic and payload */
#define FIRST_PAUSE_MS   100u
#define LONGEST_PAUSE_MS 10000u
#define UNCLEAR_PAUSE_MS 1000u /* the longest pause while an unclear error holds up a lane */
#define LEAST_FAILURES   5
#define FAILURES_AT_ONCE 100

/* If a webhook recovers while messages pass, one comes early. So they pass only briefly after a pause. */
#define PASSING_MS 100

typedef struct {
	GList    in_plan, in_lane;
	Item    *item;
	int64_t  added_ms, old_ms; /* at `old_ms`, its `retry_for` is over */
	uint64_t added_at;         /* the latest batch at that time */
	uint64_t failed_at; /* get_suspected_at() when it first failed alone; 0: it has not */
	bool     is_aside;  /* later ones may pass it; such entries are the first of a lane */
} Entry;

typedef enum {
	LANE_NEW,
	LANE_GATHERING,
	LANE_READY,
	LANE_RUNNING,
	LANE_PAUSING,
	LANE_DEFERRED, /* until the plan's `repeat_ms` */
} LaneState;

typedef struct {
	GList     link; /* in `ready`, in `deferred`, or in `waiting` while it gathers or pauses */
	LaneState state;
	GQueue    entries;
	GList    *last_aside; /* NULL: none is */
	bool      is_refused; /* its last failure was definite */
	size_t    bytes;
	unsigned  key, batch_size, pause_ms;
	unsigned  n_failures; /* since its last success */
	uint64_t  failed_at;  /* the latest batch at the first of these */
	int64_t   due_ms;
	int64_t   passing_ms; /* when its first entry has failed, so that another is next; else 0 */
} Lane;

typedef struct {
	Batch    batch;
	Lane    *lane; /* NULL: it has no items */
	GList   *first;
	uint64_t number;
	size_t   bytes;
	int64_t  begun_ms;
	bool     is_to_blame; /* if its first item fails alone */
	Item    *items[];
} Running;

struct Plan {
	const Settings *settings;
	unsigned        max_running, max_batch_size;
	GQueue          entries, ready, waiting, deferred;
	GHashTable     *lanes;
	unsigned        n_running, n_stuck; /* stuck lanes have LEAST_FAILURES */
	TargetState    *target_state;
	unsigned        thread;
	unsigned        n_failures;          /* since the last success */
	uint64_t        taken_at, paused_at; /* numbers of batches */
	TargetStatus    target;
	unsigned        pause_ms;
	/* the ends of pauses: of all lanes, of failing ones */
	int64_t         resume_ms, repeat_ms;
	/* Retries do not pause until then, as an unclear error was just traced to a message. */
	int64_t         hurry_ms;
	size_t          bytes, max_bytes; /* of all entries; of a batch */
	int64_t         too_long_ms;      /* how long the last batch took that was too much */
};

static bool
keeps_keys_apart(const Settings *settings)
{
	return settings->driver->start != NULL;
}

Plan *
plan_new(const Settings *settings, TargetState *target_state, unsigned thread)
{
	Plan    *plan = g_new0(Plan, 1);
	bool     has_lanes = keeps_keys_apart(settings);
	unsigned n_connections = (settings->n_connections + thread) / settings->n_threads;

	plan->settings = settings;
	plan->max_running = has_lanes ? n_connections : 1;
	plan->max_batch_size = has_lanes && !settings->sends_arrays ? 1 : settings->batch_size;
	plan->lanes = g_hash_table_new_full(NULL, NULL, NULL, g_free);
	plan->max_bytes = MAX_BATCH_BYTES;
	plan->target_state = g_atomic_rc_box_acquire(target_state);
	plan->thread = thread;
	return plan;
}

void
plan_free(Plan *plan, GPtrArray *rest)
{
	g_assert(plan->n_running == 0);
	for (GList *link; (link = g_queue_pop_head_link(&plan->entries)) != NULL;) {
		g_ptr_array_add(rest, ((Entry *) link->data)->item);
		g_free(link->data);
	}
	g_hash_table_unref(plan->lanes);
	target_state_unref(plan->target_state);
	g_free(plan);
}

/* ---- lanes ---- */

static void
make_ready(Plan *plan, Lane *lane)
{
	g_assert(lane->state != LANE_READY);
	if (lane->state == LANE_GATHERING || lane->state == LANE_PAUSING)
		g_queue_unlink(&plan->waiting, &lane->link);
	else if (lane->state == LANE_DEFERRED)
		g_queue_unlink(&plan->deferred, &lane->link);
	lane->state = LANE_READY;
	if (lane->passing_ms != 0)
		g_queue_push_head_link(&plan->ready, &lane->link);
	else
		g_queue_push_tail_link(&plan->ready, &lane->link);
}

static void
make_wait(Plan *plan, Lane *lane, LaneState state, int64_t due_ms)
{
	GList *before = plan->waiting.tail;

	g_assert(lane->state == LANE_NEW || lane->state == LANE_RUNNING);
	while (before != NULL && ((Lane *) before->data)->due_ms > due_ms)
		before = before->prev;
	lane->state = state;
	lane->due_ms = due_ms;
	g_queue_insert_after_link(&plan->waiting, before, &lane->link);
}

static void
set_failures(Plan *plan, Lane *lane, unsigned n)
{
	plan->n_stuck -= lane->n_failures >= LEAST_FAILURES;
	lane->n_failures = n;
	if (n == 1)
		lane->failed_at = target_state_get_begun(plan->target_state);
	plan->n_stuck += lane->n_failures >= LEAST_FAILURES;
}

static size_t
weigh(const Item *item)
{
	return ITEM_BYTES + item->topic.size + item->payload.size;
}

static bool
has_gathered(const Lane *lane)
{
	return lane->entries.length >= lane->batch_size || lane->bytes >= GATHER_BYTES;
}

static GList *
skip_aside(const Lane *lane)
{
	return lane->last_aside != NULL ? lane->last_aside->next : lane->entries.head;
}

/*
 * An unclear error may be an outage, so its lane waits to keep the order.
 * A refusal holds up nothing.
 */
static bool
has_untried(const Lane *lane)
{
	return lane->n_failures == 0 || (lane->is_refused && skip_aside(lane) != NULL);
}

/* An empty lane ends. */
static void
go_on(Plan *plan, Lane *lane)
{
	const Entry *first = g_queue_peek_head(&lane->entries);

	if (first == NULL) {
		set_failures(plan, lane, 0);
		g_hash_table_remove(plan->lanes, GUINT_TO_POINTER(lane->key));
	} else if (!has_gathered(lane)) {
		make_wait(plan, lane, LANE_GATHERING, first->added_ms + GATHER_MS);
	} else {
		make_ready(plan, lane);
	}
}

/* Arrays only fill up if keys share a lane. */
static Lane *
need_lane(Plan *plan, const Item *item)
{
	unsigned key = 0;

	if (keeps_keys_apart(plan->settings) && plan->settings->n_connections > 1)
		key = item_hash_key(item, plan->settings->is_keyed_by_topic);
	if (plan->max_batch_size > 1)
		key %= plan->max_running;

	Lane *lane = g_hash_table_lookup(plan->lanes, GUINT_TO_POINTER(key));

	if (lane == NULL) {
		lane = g_new(Lane, 1);
		*lane = (Lane){.link.data = lane, .key = key, .batch_size = plan->max_batch_size};
		g_hash_table_insert(plan->lanes, GUINT_TO_POINTER(key), lane);
	}
	return lane;
}

void
plan_add(Plan *plan, Item *item, int64_t age_ms, int64_t now_ms)
{
	Lane  *lane = need_lane(plan, item);
	Entry *entry = g_new(Entry, 1);

	g_assert(item->fate == FATE_OPEN);
	*entry = (Entry){.in_plan.data = entry,
	                 .in_lane.data = entry,
	                 .item = item,
	                 .added_ms = now_ms,
	                 .added_at = target_state_get_begun(plan->target_state),
	                 .old_ms = now_ms - MAX(age_ms, 0) + plan->settings->retry_for_ms};
	g_queue_push_tail_link(&plan->entries, &entry->in_plan);
	g_queue_push_tail_link(&lane->entries, &entry->in_lane);
	lane->bytes += weigh(item);
	plan->bytes += weigh(item);
	if (lane->state == LANE_NEW)
		go_on(plan, lane);
	else if (lane->state == LANE_GATHERING ? has_gathered(lane)
	                                       : lane->state >= LANE_PAUSING && lane->is_refused)
		make_ready(plan, lane);
}

static void
remove_entry(Plan *plan, Lane *lane, Entry *entry)
{
	if (lane->last_aside == &entry->in_lane)
		lane->last_aside = entry->in_lane.prev;
	g_queue_unlink(&plan->entries, &entry->in_plan);
	g_queue_unlink(&lane->entries, &entry->in_lane);
	lane->bytes -= weigh(entry->item);
	plan->bytes -= weigh(entry->item);
	g_free(entry);
	lane->pause_ms = 0;
}

/* ---- making batches ---- */

/* If all are aside, some may only have met an outage. */
static GList *
choose_first(const Plan *plan, Lane *lane, int64_t now_ms)
{
	if (lane->passing_ms < plan->resume_ms || now_ms > lane->due_ms ||
	    (lane->passing_ms < plan->repeat_ms && !has_untried(lane)))
		lane->passing_ms = 0;
	if (lane->passing_ms == 0)
		return lane->entries.head;

	GList *link = skip_aside(lane);

	return link != NULL
	               ? link
	               : g_queue_peek_nth_link(&lane->entries,
	                                       1 + g_random_int() % (lane->entries.length - 1));
}

/*
 * A success of a later batch speaks against the entry. That includes one while it has only waited in a
 * failing lane: such entries can fill the window, and then nothing else could succeed.
 */
static uint64_t
get_suspected_at(const Lane *lane, const Entry *entry)
{
	if (entry->failed_at != 0)
		return entry->failed_at;
	return lane->n_failures > 0 ? MAX(lane->failed_at, entry->added_at) : UINT64_MAX;
}

static Running *
fill(Plan *plan, Lane *lane, int64_t now_ms)
{
	GList       *link = choose_first(plan, lane, now_ms);
	const Entry *first = link->data;
	unsigned     most = first->failed_at != 0 ? 1 : MIN(lane->batch_size, lane->entries.length);
	Running     *running = g_malloc(sizeof(Running) + most * sizeof(Item *));

	g_assert(lane->state == LANE_READY);
	lane->state = LANE_RUNNING;
	*running = (Running){
		.lane = lane,
		.first = link,
		.is_to_blame = target_state_blames(plan->target_state, plan->thread,
	                                           get_suspected_at(lane, first), first->item),
	};
	for (; link != NULL && running->batch.n < most; link = link->next) {
		Item  *item = ((Entry *) link->data)->item;
		size_t bytes = weigh(item);

		if (running->batch.n > 0 && running->bytes + bytes > plan->max_bytes)
			break;
		running->items[running->batch.n++] = item;
		running->bytes += bytes;
	}
	return running;
}

int64_t
plan_get_due_ms(const Plan *plan)
{
	bool tests = plan->target != TARGET_WORKS && plan->entries.length + plan->n_running == 0;

	if (plan->n_running == plan->max_running)
		return INT64_MAX;
	if (tests || plan->ready.length > 0)
		return plan->resume_ms;

	int64_t due_ms = plan->deferred.length > 0 ? plan->repeat_ms : INT64_MAX;

	if (plan->waiting.head != NULL)
		due_ms = MIN(due_ms, ((Lane *) plan->waiting.head->data)->due_ms);
	return MAX(due_ms, plan->resume_ms);
}

/* The deferred ones take turns with each other, but let no untried message wait. */
static Lane *
take_lane(Plan *plan, int64_t now_ms)
{
	bool   may_repeat = now_ms >= plan->repeat_ms;
	GList *link;

	if (may_repeat && plan->deferred.length > 0 &&
	    (plan->ready.length == 0 || plan->n_failures == 0))
		make_ready(plan, plan->deferred.head->data);
	while ((link = g_queue_pop_head_link(&plan->ready)) != NULL) {
		Lane *lane = link->data;

		if (may_repeat || has_untried(lane))
			return lane;
		lane->state = LANE_DEFERRED;
		lane->passing_ms = 0;
		g_queue_push_tail_link(&plan->deferred, link);
	}
	return NULL;
}

/* Another thread's success ends no pause after an outage, which may be that of one connection. */
static void
follow_other_threads(Plan *plan)
{
	uint64_t taken_at = target_state_get_taken(plan->target_state);
	int64_t  resume_ms = target_state_get_resume_ms(plan->target_state);

	plan->resume_ms = MAX(plan->resume_ms, resume_ms);
	if (taken_at == plan->taken_at)
		return;
	plan->taken_at = taken_at;
	if (target_state_has_refusals(plan->target_state, plan->thread))
		return;
	plan->n_failures = 0;
	plan->repeat_ms = 0;
	if (plan->target == TARGET_REFUSES)
		plan->target = TARGET_WORKS;
}

Batch *
plan_begin(Plan *plan, int64_t now_ms)
{
	follow_other_threads(plan);
	if (now_ms < plan_get_due_ms(plan))
		return NULL;
	for (Lane *lane;
	     (lane = g_queue_peek_head(&plan->waiting)) != NULL && lane->due_ms <= now_ms;)
		make_ready(plan, lane);

	Lane *lane = take_lane(plan, now_ms);

	if (lane == NULL && plan->entries.length > 0)
		return NULL;

	Running *running = lane != NULL ? fill(plan, lane, now_ms) : g_new0(Running, 1);

	running->batch.attempt.settings = plan->settings;
	running->batch.items = running->items;
	running->number = target_state_begin_batch(plan->target_state);
	running->begun_ms = now_ms;
	plan->n_running++;
	return &running->batch;
}

void
batch_free(Batch *batch)
{
	g_free(batch->attempt.error);
	g_free(batch);
}

/* ---- results ---- */

static unsigned
lengthen(unsigned *pause_ms)
{
	*pause_ms = CLAMP(2 * *pause_ms, FIRST_PAUSE_MS, LONGEST_PAUSE_MS);
	return *pause_ms - g_random_int() % (*pause_ms / 2);
}

/* Sets `resume_ms` or `repeat_ms`. Batches that ran together cause one pause. */
static void
pause_until(Plan *plan, int64_t *end_ms, const Running *running, int64_t now_ms)
{
	unsigned pause_ms = 0;

	if (running->number > plan->paused_at) {
		plan->paused_at = target_state_get_begun(plan->target_state);
		pause_ms = lengthen(&plan->pause_ms);
	}
	pause_ms = MAX(pause_ms, running->batch.attempt.retry_after_ms);
	*end_ms = MAX(*end_ms, now_ms + pause_ms);
}

/* If a single message is too much, size was not the cause. */
static void
adapt_size(Plan *plan, const Running *running, int64_t now_ms)
{
	int64_t took_ms = now_ms - running->begun_ms;

	if (running->batch.attempt.was_too_much) {
		plan->too_long_ms = running->batch.n > 1 ? took_ms : INT64_MAX;
		if (running->batch.n > 1)
			plan->max_bytes = MIN(plan->max_bytes, running->bytes / 2);
	} else if (running->batch.result == SEND_TAKEN && 2 * running->bytes >= plan->max_bytes) {
		plan->max_bytes += plan->max_bytes / (3 * took_ms < plan->too_long_ms ? 1 : 8);
		plan->max_bytes = MIN(plan->max_bytes, MAX_BATCH_BYTES);
	}
}

/* The target has taken the first after all, so the others have also failed by its fault. */
static void
acquit(Lane *lane)
{
	lane->last_aside = NULL;
	for (GList *link = lane->entries.head; link != NULL; link = link->next) {
		Entry *entry = link->data;

		if (entry->failed_at == 0)
			break;
		entry->failed_at = 0;
		entry->is_aside = false;
	}
}

/* Returns how many of the batch are still open. */
static unsigned
remove_settled(Plan *plan, const Running *running)
{
	Lane       *lane = running->lane;
	GList      *link = running->first;
	unsigned    n_open = 0;
	const Item *taken = NULL;

	if (link == lane->entries.head && running->items[0]->fate == FATE_TAKEN)
		acquit(lane);
	for (unsigned i = 0; i < running->batch.n; i++) {
		Entry *entry = link->data;

		link = link->next;
		if (entry->item->fate == FATE_TAKEN)
			taken = entry->item;
		if (entry->item->fate == FATE_OPEN)
			n_open++;
		else
			remove_entry(plan, lane, entry);
	}
	if (taken != NULL) {
		plan->taken_at = MAX(plan->taken_at, running->number);
		target_state_add_success(plan->target_state, plan->thread, running->number, taken);
		plan->n_failures = plan->pause_ms = 0;
		plan->repeat_ms = 0;
		plan->target = TARGET_WORKS;
		set_failures(plan, lane, 0);
	}
	return n_open;
}

/* Whether another message of the lane is tried at once, now that `entry` is aside. */
static bool
lets_next_pass(const Plan *plan, Lane *lane, const Entry *entry, bool is_definite, int64_t now_ms)
{
	if (&entry->in_lane != lane->entries.head)
		return now_ms < lane->due_ms && skip_aside(lane) != NULL;
	lane->passing_ms = now_ms;
	lane->due_ms =
		keeps_keys_apart(plan->settings) && !is_definite ? now_ms + PASSING_MS : INT64_MAX;
	return lane->entries.length > 1;
}

/* A message has failed alone. Dead letters that are sent again come in a row, and say nothing of the target. */
static Outcome
judge(Plan *plan, const Running *running, int64_t now_ms)
{
	Lane  *lane = running->lane;
	Entry *entry = running->first->data;
	bool   is_definite = running->batch.result == SEND_REFUSED;
	bool   is_believed =
		entry->item->is_resent ||
		(is_definite && (running->is_to_blame || running->batch.attempt.is_conflict ||
	                         target_state_add_refusal(plan->target_state, plan->thread,
	                                                  entry->added_at, entry->item)));

	if (!is_believed)
		set_failures(plan, lane, lane->n_failures + 1);
	if (!entry->is_aside &&
	    (is_definite || (lane->n_failures >= LEAST_FAILURES && now_ms >= entry->old_ms))) {
		entry->is_aside = true;
		lane->last_aside = &entry->in_lane;
	}
	lane->is_refused = is_definite;
	if (is_believed || (entry->is_aside && running->is_to_blame)) {
		if (!is_believed)
			plan->hurry_ms = now_ms + LONGEST_PAUSE_MS;
		if (plan->target != TARGET_REFUSES)
			plan->target = TARGET_WORKS;
		remove_entry(plan, lane, entry);
		lane->passing_ms = 0;
		return OUTCOME_GIVES_UP;
	}
	if (!entry->is_aside)
		lane->pause_ms = MIN(lane->pause_ms, UNCLEAR_PAUSE_MS / 2);
	entry->failed_at = get_suspected_at(lane, entry);
	plan->target = is_definite ? TARGET_REFUSES : TARGET_FAILS;
	if (!has_untried(lane) && ++plan->n_failures % FAILURES_AT_ONCE == 0)
		pause_until(plan, &plan->repeat_ms, running, now_ms);
	else if (entry->is_aside ? lets_next_pass(plan, lane, entry, is_definite, now_ms)
	                         : entry->old_ms <= now_ms && now_ms < plan->hurry_ms)
		return OUTCOME_GOES_ON;
	return OUTCOME_PAUSES;
}

Outcome
plan_end(Plan *plan, const Batch *batch, int64_t now_ms)
{
	const Running *running = (const Running *) batch;
	Lane          *lane = running->lane;
	unsigned       n_open = lane != NULL ? remove_settled(plan, running) : 0;
	bool           is_bad = batch->result == SEND_REFUSED || batch->result == SEND_UNCLEAR;
	Outcome        outcome = OUTCOME_GOES_ON;

	plan->n_running--;
	adapt_size(plan, running, now_ms);
	if (batch->result == SEND_FAILED || (lane == NULL && is_bad)) {
		plan->target = TARGET_FAILS;
		pause_until(plan, &plan->resume_ms, running, now_ms);
		if (batch->attempt.retry_after_ms > 0)
			target_state_add_pause(plan->target_state,
			                       now_ms + batch->attempt.retry_after_ms);
		outcome = OUTCOME_PAUSES;
	} else if (lane == NULL && batch->result == SEND_TAKEN && plan->entries.length == 0) {
		plan->target = TARGET_WORKS;
		plan->pause_ms = 0;
	}
	if (lane == NULL)
		return outcome;
	g_assert(lane->state == LANE_RUNNING);
	if (n_open < batch->n)
		lane->passing_ms = 0;
	lane->is_refused &= is_bad;
	if (is_bad)
		lane->batch_size = MAX(batch->n / 2, 1);
	else if (batch->result == SEND_TAKEN)
		lane->batch_size = CLAMP(2 * batch->n, lane->batch_size, plan->max_batch_size);
	if (is_bad && batch->n == 1 && n_open == 1)
		outcome = judge(plan, running, now_ms);
	if (outcome == OUTCOME_PAUSES && lane->entries.length > 0) {
		lane->passing_ms = 0;
		make_wait(plan, lane, LANE_PAUSING, now_ms + lengthen(&lane->pause_ms));
	} else {
		go_on(plan, lane);
	}
	return outcome;
}

bool
plan_is_blocked(const Plan *plan, int64_t now_ms)
{
	return (plan->target == TARGET_REFUSES || plan->n_stuck > 0) && now_ms >= plan->resume_ms &&
	       plan->n_running + plan->ready.length == 0;
}

bool
plan_wants_more(const Plan *plan, int64_t now_ms)
{
	return plan->bytes < GATHER_BYTES || plan_is_blocked(plan, now_ms);
}

/* ---- for operators ---- */

unsigned
plan_count_running(const Plan *plan)
{
	return plan->n_running;
}

TargetStatus
plan_get_target(const Plan *plan)
{
	return plan->target == TARGET_WORKS && plan->n_stuck > 0 ? TARGET_FAILS : plan->target;
}

const Item *
plan_get_oldest(const Plan *plan)
{
	return plan->entries.head != NULL ? ((Entry *) plan->entries.head->data)->item : NULL;
}
