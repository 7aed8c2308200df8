/* SPDX-License-Identifier: Apache-2.0 */
/* sorted.c - keeps the queue of a keyed group in the order of its jobs' stamps */
#include "queue/sorted.h"

#include "queue/records.h"
#include "queue/sealed.h"

/* ---- searching ---- */

/* Returns the first index in the range whose job has at least this rank. */
static uint32_t
find_rank(const Resident *resident, uint32_t low, uint32_t high, VmqStamp rank)
{
	while (low < high) {
		uint32_t middle = low + (high - low) / 2;

		if (delivery_rank(resident_at(resident, middle)) < rank)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

/* Returns the index of the first unplaced job. */
static uint32_t
count_placed(const Resident *resident)
{
	uint32_t low = 0, high = resident->n;

	while (low < high) {
		/* Most queues have none, so the last job is tried first. */
		uint32_t middle = high == resident->n ? high - 1 : low + (high - low) / 2;

		if (resident_at(resident, middle)->lag == DELIVERY_UNPLACED)
			high = middle;
		else
			low = middle + 1;
	}
	return low;
}

static uint32_t
count_before_segments(const QueueState *state)
{
	return state->sealed != NULL ? resident_count_before_tail(&state->resident)
	                             : state->resident.n;
}

bool
queue_is_sorted(const Queue *queue)
{
	return !queue_is_empty(queue) && queue->state->is_sorted;
}

/* Returns NULL unless the job is at hand. */
static const Delivery *
peek(const QueueState *state, uint64_t place)
{
	const Resident *resident = &state->resident;

	if (place < count_before_segments(state))
		return resident_at(resident, (uint32_t) place);
	if (place < count_before_segments(state) + state->sealed->n ||
	    count_placed(resident) < resident->n)
		return NULL;
	return resident_at(resident, (uint32_t) (place - state->sealed->n));
}

bool
queue_is_at_hand(const Queue *queue, uint64_t place)
{
	return peek(queue->state, place) != NULL;
}

VmqStamp
queue_get_lowest_stamp(const Queue *queue, uint64_t place)
{
	const Delivery *job = peek(queue->state, place);

	return job != NULL ? delivery_rank(job) : queue->state->horizon;
}

uint32_t
queue_count_older(const Queue *queue, VmqStamp stamp)
{
	if (queue_is_empty(queue))
		return 0;

	const Resident *resident = &queue->state->resident;
	uint32_t        n_placed = count_placed(resident);

	return find_rank(resident, 0, count_before_segments(queue->state), stamp) +
	       find_rank(resident, n_placed, resident->n, stamp) - n_placed;
}

/* ---- adding ---- */

/* Raises the job's rank to at least `least`. Returns false if the job has no stamp, or is over a minute too old. */
static bool
raise_rank(Delivery *job, VmqStamp least)
{
	VmqStamp stamp = msg_job_stamp(job->msg), lag = least - MIN(least, stamp);

	job->lag = lag < DELIVERY_UNPLACED ? (uint32_t) lag : 0;
	return stamp != 0 && lag < DELIVERY_UNPLACED;
}

static void
put(QueueState *state, Delivery *job, bool is_ahead, uint32_t i)
{
	if (job->is_ahead != is_ahead) /* its record has that flag, too */
		delivery_write_drop(state->queue, job);
	job->is_ahead = is_ahead;
	delivery_write(state->queue, job);
	resident_insert(&state->resident, is_ahead ? PART_AHEAD : PART_TAIL, i, job);
}

/* Of two jobs with one stamp, the earlier one stays first. */
static void
insert(QueueState *state, Delivery *job)
{
	const Resident *resident = &state->resident;
	VmqStamp        stamp = job->msg->stamp;
	uint64_t        place = QUEUE_NOWHERE;

	job->lag = stamp > state->horizon ? DELIVERY_UNPLACED : 0;
	if (job->lag == DELIVERY_UNPLACED) {
		put(state, job, false,
		    find_rank(resident, count_placed(resident), resident->n, stamp + 1));
	} else {
		place = find_rank(resident, 0, count_before_segments(state), stamp + 1);
		put(state, job,
		    state->sealed != NULL || place < resident_count_before_tail(resident),
		    (uint32_t) place);
	}
	state->queue->ops->on_insert(state->queue, place, job->msg);
}

bool
sorted_add(QueueState *state, Delivery *job, QueueEntrance entrance)
{
	uint32_t end = count_placed(&state->resident);
	bool     is_own = entrance == QUEUE_BACK && msg_origin(job->msg) == NULL && !job->is_ahead;

	if (!raise_rank(job, is_own && end > 0
	                             ? delivery_rank(resident_at(&state->resident, end - 1))
	                             : 0)) {
		queue_stop_sorting(state->queue);
		return false;
	}
	if (entrance == QUEUE_RETURNED && job->msg->stamp > state->horizon) {
		state->horizon =
			job->msg->stamp; /* it has had its turn, and waits for no segment */
		sorted_update(state);
	}
	if (is_own)
		put(state, job, false, end);
	else
		insert(state, job);
	return true;
}

/* ---- segments ---- */

void
sorted_note_read(QueueState *state, Delivery *job)
{
	if (raise_rank(job, state->horizon))
		state->horizon = delivery_rank(job);
	else
		queue_stop_sorting(state->queue);
}

void
sorted_update(QueueState *state)
{
	Resident *resident = &state->resident;
	uint32_t  n_placed = count_placed(resident);

	if (state->sealed == NULL && state->horizon != UINT64_MAX) {
		/* The tail now follows the jobs that were read. */
		for (uint32_t i = resident_count_before_tail(resident);
		     i < n_placed && state->is_sorted; i++)
			sorted_note_read(state, resident_at(resident, i));
		state->horizon = UINT64_MAX;
	}

	g_autoptr(GArray) due = g_array_new(FALSE, FALSE, sizeof(Delivery));

	for (Delivery job; state->is_sorted && n_placed < resident->n &&
	                   resident_at(resident, n_placed)->msg->stamp <= state->horizon;) {
		resident_remove(resident, n_placed, &job);
		g_array_append_val(due, job);
	}
	for (guint i = 0; i < due->len; i++)
		insert(state, &g_array_index(due, Delivery, i));
}

/* ---- beginning and end ---- */

static int
by_stamp(const void *a, const void *b)
{
	VmqStamp x = ((const Delivery *) a)->msg->stamp, y = ((const Delivery *) b)->msg->stamp;

	return (x > y) - (x < y);
}

bool
queue_sort(Queue *queue)
{
	QueueState *state = queue->state;
	Resident   *resident = &state->resident;

	if (state->sealed != NULL && state->sealed->n_merged > 0)
		return false;
	for (uint32_t i = 0; i < resident->n; i++)
		if (msg_job_stamp(resident_at(resident, i)->msg) == 0)
			return false;

	g_autoptr(GArray) all = resident_extract(resident, NULL, NULL, UINT32_MAX);
	guint n_ahead = all->len;

	g_array_sort(all, by_stamp);
	while (n_ahead > 0 && !g_array_index(all, Delivery, n_ahead - 1).is_ahead)
		n_ahead--;
	state->horizon = n_ahead > 0 ? g_array_index(all, Delivery, n_ahead - 1).msg->stamp : 0;
	if (state->sealed == NULL)
		state->horizon = UINT64_MAX;
	for (guint i = 0; i < all->len; i++) {
		Delivery *job = &g_array_index(all, Delivery, i);
		bool is_unplaced = job->msg->stamp > state->horizon && msg_origin(job->msg) != NULL;

		job->lag = is_unplaced ? DELIVERY_UNPLACED : 0;
		put(state, job, i < n_ahead, is_unplaced ? resident->n : count_placed(resident));
	}
	state->is_sorted = true;
	return true;
}

void
queue_stop_sorting(Queue *queue)
{
	if (!queue_is_sorted(queue))
		return;

	Resident *resident = &queue->state->resident;

	for (uint32_t i = count_placed(resident); i < resident->n; i++)
		resident_at(resident, i)->lag = 0;
	queue->state->is_sorted = false;
}
