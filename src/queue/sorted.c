/* SPDX-License-Identifier: Apache-2.0 */
/* sorted.c - keeps the queue of a keyed group in the order of its jobs' stamps */
#include "queue/sorted.h"

#include "queue/records.h"
#include "queue/sealed.h"

/* ---- searching ---- */

/* Returns the first index whose job has at least this rank. The tail behind segments is only searched past. */
static uint32_t
find_rank(const QueueState *state, VmqStamp rank)
{
	const Resident *resident = &state->resident;
	bool            is_ahead = state->sealed != NULL && rank < RANK_UNPLACED;
	uint32_t low = 0, high = is_ahead ? resident_count_before_tail(resident) : resident->n;

	/* Most searches end at the back, so the last job is tried first. */
	for (uint32_t middle = high - 1; low < high; middle = low + (high - low) / 2)
		if (delivery_rank(resident_at(resident, middle)) < rank)
			low = middle + 1;
		else
			high = middle;
	return low;
}

bool
queue_is_sorted(const Queue *queue)
{
	return queue->state != NULL && queue->state->is_sorted;
}

uint32_t
queue_count_older(const Queue *queue, VmqStamp stamp)
{
	if (!queue_is_sorted(queue))
		return 0;
	stamp = MIN(stamp, RANK_UNPLACED - 1);
	return find_rank(queue->state, stamp) + find_rank(queue->state, RANK_UNPLACED + stamp) -
	       find_rank(queue->state, RANK_UNPLACED);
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
	job->lag = job->msg->stamp > state->horizon ? DELIVERY_UNPLACED : 0;

	uint32_t i = find_rank(state, delivery_rank(job) + 1);
	bool is_ahead = state->sealed != NULL || i < resident_count_before_tail(&state->resident);

	put(state, job, job->lag == 0 && is_ahead, i);
	state->queue->ops->on_insert(state->queue, job->lag == 0 ? i : QUEUE_NOWHERE, job->msg);
}

bool
sorted_add(QueueState *state, Delivery *job, QueueEntrance entrance)
{
	uint32_t end = find_rank(state, RANK_UNPLACED);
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
	uint32_t  n_placed = find_rank(state, RANK_UNPLACED);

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
		put(state, job, i < n_ahead,
		    is_unplaced ? resident->n : find_rank(state, RANK_UNPLACED));
	}
	state->is_sorted = true;
	return true;
}

void
queue_stop_sorting(Queue *queue)
{
	if (!queue_is_sorted(queue))
		return;
	for (uint32_t i = find_rank(queue->state, RANK_UNPLACED); i < queue->state->resident.n; i++)
		resident_at(&queue->state->resident, i)->lag = 0;
	queue->state->is_sorted = false;
}
