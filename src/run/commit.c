/* SPDX-License-Identifier: Apache-2.0 */
/* commit.c - a thread that writes what the workers append */
#include "run/commit.h"

#include "base/clock.h"
#include "base/metrics.h"
#include "run/delay_budget.h"
#include "run/group_commit.h"
#include "run/worker.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>

#include <vibemq/log.h>

#define SPACE_RETRY_MS 1000

/* For one commit. A unit may wait for two, and a message with QoS 2 for several units. */
#define FIRST_BUDGET ((DelayBudget){.least_ms = 150, .n_bases = 2, DELAY_BUDGET_FIRST_BYTES})

/* Units with HASTE_NORMAL and HASTE_SOON are written after these times, or at so many bytes. */
#define NORMAL_MS    50
#define NORMAL_BYTES (UINT64_C(1024) * 1024)
#define LAZY_MS      1000
#define LAZY_BYTES   (UINT64_C(32) * 1024)

/* Those with HASTE_SPARING get one such block in LAZY_MS, and are written after this time at last. */
#define SPARING_BLOCK_BYTES 4096
#define SPARING_MOST_MS     60000

/* They ask for no more room. Topics that fill half of it write twice their share in any case. */
#define SPARING_MOST_ROOM (UINT64_C(1024) * 1024)

/* What is appended while the thread writes. The thread has another one, and swaps them. */
typedef struct {
	GArray  *units;         /* of Buf */
	uint64_t bytes;         /* of the units */
	uint64_t sparing_bytes; /* of those with HASTE_SPARING */
	uint64_t thinned_bytes; /* the part of `bytes` that was removed while they waited */
	unsigned n_lazy;        /* so many of the first units are lazy */
	int64_t  due_ms;        /* they may wait until then; 0: not at all */
	uint64_t n[WORKER_MAX]; /* how many units each worker has appended since the start */
} Pending;

/* What is on the disk, but perhaps not in the copy. */
typedef struct {
	uint64_t end; /* in bytes, of all units since the start */
	uint64_t n[WORKER_MAX];
} Written;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* protects what follows */
static pthread_cond_t  changed;                          /* waits for monotonic times */
static Pending         pending;
static bool            is_stopping, is_woken;
static GQueue          written = G_QUEUE_INIT; /* of Written; workers have not been told of them */
static uint64_t        copied = COMMIT_NO_COPY;
static uint64_t        told_end, disk_end; /* n_safe has reached the lower one */
static uint64_t        flush_end;          /* up to here the disk gets units without a delay */
static int64_t         spared_ms;          /* until then HASTE_SPARING causes no commit */
static uint64_t        told[WORKER_MAX]; /* how many of its units each worker knows to be safe */
static uint64_t        taken_end;        /* of the units that the thread has taken */
static DelayBudget     delays;
static GroupCommit     group;

static uint8_t  watermark;     /* commit_set_watermark(); 0: none are written */
static uint64_t watermark_end; /* the position of the last one */

static CommitOps        ops;
static VmqCounter       times; /* a histogram */
static pthread_t        thread;
static _Atomic bool     skips_disk;
static _Atomic uint64_t n_appended, n_safe; /* bytes, counted since the start */
static _Atomic uint64_t unsafe_budget;      /* commit_get_budget() */

/* Only the thread uses these. */
static uint64_t on_disk[WORKER_MAX]; /* how many units of each worker */
static bool     has_given_up;        /* some units are lost, so no later one may be written */
static uint64_t wanted_room;         /* commit_get_wanted_room() */
static int64_t  paid_ms;             /* then all lazy bytes so far have had their time */

static uint64_t
get_sparing_room(void)
{
	return MAX(ops.get_room(), LAZY_BYTES);
}

/* Whether more waits to spare the disk than is sure to fit on it, and no commit is near. */
static bool
is_crowded(void)
{
	return pending.sparing_bytes > 0 && pending.due_ms != 0 &&
	       pending.n_lazy == pending.units->len &&
	       pending.bytes - pending.thinned_bytes > get_sparing_room();
}

/* Units that wait to spare the disk are no sign that it is slow. With the lock held. */
static void
update_budget(void)
{
	uint64_t sparing =
		pending.sparing_bytes - MIN(pending.sparing_bytes, pending.thinned_bytes);

	atomic_store_explicit(&unsafe_budget,
	                      ops.interval_ms == 0 ? delay_budget_get(&delays) + sparing : 0,
	                      memory_order_relaxed);
}

uint64_t
commit_get_budget(void)
{
	return atomic_load_explicit(&unsafe_budget, memory_order_relaxed);
}

/* Publishers must not come to wait for a budget that is filled with what nobody hurries. */
static uint64_t
get_most_waiting(Haste haste)
{
	return haste >= HASTE_NORMAL ? MIN(delay_budget_get(&delays) / 2, NORMAL_BYTES)
	                             : LAZY_BYTES;
}

/* Returns until when a new unit may wait; 0: not at all. With the lock held. */
static int64_t
choose_due_ms(Haste haste, int64_t now_ms)
{
	switch (haste) {
	case HASTE_SPARING:
		return MAX(now_ms + LAZY_MS, spared_ms);
	case HASTE_SOON:
		return now_ms + LAZY_MS;
	case HASTE_NORMAL:
		return now_ms + NORMAL_MS;
	case HASTE_GROUP:
		return group_commit_add(&group, now_ms) ? now_ms + GROUP_COMMIT_MS : 0;
	case HASTE_NOW:
		break;
	}
	return 0;
}

void
commit_append_with(Buf *unit, Haste haste)
{
	size_t  size = buf_size(unit);
	bool    is_lazy = haste < HASTE_NORMAL;
	int64_t now_ms = haste == HASTE_NOW ? 0 : clock_monotonic_ms();

	atomic_fetch_add_explicit(&n_appended, size, memory_order_relaxed);
	pthread_mutex_lock(&lock);

	int64_t due_ms = choose_due_ms(haste, now_ms);

	pending.bytes += size;
	if (haste == HASTE_SPARING) {
		pending.sparing_bytes += size;
		update_budget();
	} else if (pending.bytes - pending.sparing_bytes >= get_most_waiting(haste)) {
		due_ms = 0;
	}
	if (is_lazy && pending.n_lazy == pending.units->len)
		pending.n_lazy++;

	bool is_earlier = pending.units->len == 0 || due_ms < pending.due_ms;

	if (is_earlier)
		pending.due_ms = due_ms;
	g_array_append_val(pending.units, *unit);
	pending.n[vmq_worker_here()]++;

	bool needs_thread = is_earlier || is_crowded();

	pthread_mutex_unlock(&lock);
	*unit = (Buf){0};
	if (needs_thread)
		pthread_cond_signal(&changed);
}

void
commit_append(Buf *unit)
{
	commit_append_with(unit, HASTE_NOW);
}

void
commit_hurry(void)
{
	pthread_mutex_lock(&lock);
	pending.due_ms = 0;
	pthread_mutex_unlock(&lock);
	pthread_cond_signal(&changed);
}

uint64_t
commit_flush(void)
{
	uint64_t end = atomic_load_explicit(&n_appended, memory_order_relaxed);

	pthread_mutex_lock(&lock);
	flush_end = MAX(flush_end, end);
	pthread_mutex_unlock(&lock);
	commit_wake();
	return end;
}

bool
commit_is_on_disk(uint64_t end)
{
	pthread_mutex_lock(&lock);

	bool is_there = disk_end >= end;

	pthread_mutex_unlock(&lock);
	return is_there;
}

uint64_t
commit_safe_bytes(void)
{
	return atomic_load_explicit(&n_safe, memory_order_acquire);
}

uint64_t
commit_unsafe_bytes(void)
{
	uint64_t safe = commit_safe_bytes(); /* first: it may pass an earlier reading of the other */

	return atomic_load_explicit(&n_appended, memory_order_relaxed) - safe;
}

static void
on_safe(void *data)
{
	g_autofree uint64_t *n = data;

	ops.on_safe(*n);
}

/* Tells the workers what is at both places. */
static void
tell_workers(void)
{
	uint64_t            news[WORKER_MAX] = {0};
	g_autofree Written *last = NULL;

	pthread_mutex_lock(&lock);
	while (written.head != NULL && ((Written *) written.head->data)->end <= copied) {
		g_free(last);
		last = g_queue_pop_head(&written);
	}
	for (unsigned i = 0; last != NULL && i < vmq_workers(); i++)
		if (last->n[i] > told[i])
			news[i] = told[i] = last->n[i];
	if (last != NULL)
		told_end = last->end;
	delay_budget_note(&delays, MIN(told_end, disk_end), commit_unsafe_bytes(),
	                  clock_monotonic_ms());
	update_budget();
	if (MIN(told_end, disk_end) > commit_safe_bytes())
		atomic_store_explicit(&n_safe, MIN(told_end, disk_end), memory_order_release);
	pthread_mutex_unlock(&lock);
	for (unsigned i = 0; i < vmq_workers(); i++)
		if (news[i] != 0)
			vmq_invoke(i, on_safe, g_memdup2(&news[i], sizeof(news[i])), g_free);
}

void
commit_set_copied(uint64_t end)
{
	pthread_mutex_lock(&lock);
	copied = end;
	pthread_mutex_unlock(&lock);
	tell_workers();
}

void
commit_skip_disk(void)
{
	skips_disk = true;
	commit_wake();
}

void
commit_wake(void)
{
	pthread_mutex_lock(&lock);
	is_woken = true;
	pthread_mutex_unlock(&lock);
	pthread_cond_signal(&changed);
}

static void
wait_for_change(int64_t until_ms)
{
	struct timespec until = {until_ms / 1000, until_ms % 1000 * 1000000};

	if (until_ms == INT64_MAX)
		pthread_cond_wait(&changed, &lock);
	else
		pthread_cond_timedwait(&changed, &lock, &until);
}

/* Returns false if the thread has to stop. */
static bool
wait_for_space(void)
{
	int64_t until_ms = clock_monotonic_ms() + SPACE_RETRY_MS;

	pthread_mutex_lock(&lock);
	while (!is_stopping && clock_monotonic_ms() < until_ms)
		wait_for_change(until_ms);

	bool goes_on = !is_stopping;

	pthread_mutex_unlock(&lock);
	return goes_on;
}

static VmqBytes *
get_bytes(const GArray *bufs)
{
	VmqBytes *units = g_new(VmqBytes, bufs->len);

	for (size_t i = 0; i < bufs->len; i++)
		units[i] = buf_bytes(&g_array_index(bufs, Buf, i));
	return units;
}

/* Returns false if the thread has to stop, and there is no space even at a last attempt. */
static bool
write_all(const GArray *bufs)
{
	size_t               n_units = bufs->len;
	g_autofree VmqBytes *units = get_bytes(bufs);
	bool                 may_wait = true;

	for (size_t done = 0, n; done < n_units; done += n) {
		int64_t began_ns = clock_monotonic_ns();

		n = n_units - done;
		if (!ops.write(ops.data, units + done, &n))
			_Exit(EXIT_FAILURE);
		if (n > 0)
			metrics_add_time(times, clock_monotonic_ns() - began_ns);
		else if (!may_wait)
			return false;
		else
			may_wait = wait_for_space();
	}
	return true;
}

/* To lose what nobody relies on is no failure: the next start finds what it would after a crash. */
static void
give_up(void)
{
	for (unsigned i = 0; ops.get_promised != NULL && i < vmq_workers(); i++)
		if (ops.get_promised(i) > on_disk[i]) {
			vmq_error(
				"journal",
				"the broker stops, and the disk has no space for what was "
				"acknowledged in the last second before it was full: that is lost");
			_Exit(EXIT_FAILURE);
		}
	vmq_warn("journal",
	         "the broker stops, and the disk has no space for the last changes. What "
	         "was acknowledged is safe, but messages and wills may be delivered again");
	has_given_up = true;
}

/* When what is pending may be taken. */
static int64_t
get_due_ms(int64_t not_before_ms)
{
	return disk_end < flush_end ? 0 : MAX(not_before_ms, pending.due_ms);
}

static bool
is_flushing(void)
{
	pthread_mutex_lock(&lock);

	bool is_wanted = disk_end < flush_end;

	pthread_mutex_unlock(&lock);
	return is_wanted;
}

static uint64_t
count_bytes(const Buf *units, unsigned n)
{
	uint64_t bytes = 0;

	for (unsigned i = 0; i < n; i++)
		bytes += buf_size(&units[i]);
	return bytes;
}

/* Replaces the first `n` lazy units by those of `thinned` that are not empty. */
static void
keep_thinned(Pending *all, const Buf *thinned, unsigned n)
{
	unsigned n_kept = 0;

	for (unsigned i = 0; i < n; i++)
		if (buf_size(&thinned[i]) > 0)
			g_array_index(all->units, Buf, n_kept++) = thinned[i];
	g_array_remove_range(all->units, n_kept, n - n_kept);
	all->n_lazy -= n - n_kept;
}

uint64_t
commit_get_wanted_room(void)
{
	return wanted_room;
}

/* Lets `maintain` look for room, and for as much again. False: it has had its chance. */
static bool
ask_for_room(uint64_t n_bytes)
{
	if (wanted_room >= MIN(n_bytes, SPARING_MOST_ROOM))
		return false;
	wanted_room = MIN(2 * n_bytes, SPARING_MOST_ROOM);
	is_woken = true;
	return true;
}

/*
 * Thins out what waits. If that does not free half of the room, and no more is to be had, it is
 * written. The lock is given up meanwhile: workers only append.
 */
static void
make_room(void)
{
	unsigned        n = pending.n_lazy;
	g_autofree Buf *units = g_memdup2(pending.units->data, n * sizeof(Buf));

	pthread_mutex_unlock(&lock);

	uint64_t before = count_bytes(units, n);

	ops.thin_out(units, n);

	uint64_t left = count_bytes(units, n);

	pthread_mutex_lock(&lock);
	keep_thinned(&pending, units, n);
	pending.thinned_bytes += before - left;
	atomic_fetch_add_explicit(&n_safe, before - left, memory_order_release);
	if (left > get_sparing_room() / 2 && !ask_for_room(2 * left))
		pending.due_ms = 0;
}

/* Waits until something may be written, or it is `work_ms`, or the thread has to stop. */
static void
wait_for_units(int64_t not_before_ms, int64_t work_ms)
{
	while (!is_stopping && !is_woken) {
		int64_t due_ms = get_due_ms(not_before_ms);
		int64_t until_ms = pending.units->len > 0 ? MIN(due_ms, work_ms) : work_ms;

		if (clock_monotonic_ms() >= until_ms)
			break;
		if (is_crowded())
			make_room();
		else
			wait_for_change(until_ms);
	}
}

/* Takes what was appended, if it may be written. Returns false if nothing will follow. */
static bool
take(Pending *taken, int64_t not_before_ms, int64_t work_ms)
{
	GArray *empty = taken->units;

	pthread_mutex_lock(&lock);
	wait_for_units(not_before_ms, work_ms);

	bool goes_on = pending.units->len > 0 || !is_stopping;

	is_woken = false;
	if (is_stopping || clock_monotonic_ms() >= get_due_ms(not_before_ms)) {
		*taken = pending;
		taken_end += pending.bytes;
		if (pending.bytes > 0)
			delay_budget_begin(&delays, taken_end, clock_monotonic_ms());
		pending.units = empty;
		pending.bytes = pending.sparing_bytes = pending.thinned_bytes = 0;
		pending.n_lazy = 0;
	}
	pthread_mutex_unlock(&lock);
	return goes_on;
}

/* Workers are told when the copy has it, too. */
static void
add_written(const Pending *taken, uint64_t end)
{
	Written *news = g_new(Written, 1);

	news->end = end;
	memcpy(news->n, taken->n, sizeof(news->n));
	pthread_mutex_lock(&lock);
	g_queue_push_tail(&written, news);
	pthread_mutex_unlock(&lock);
}

/* Removes what need not be written of the lazy units, and lets the next ones pay for the rest. */
static void
spare_disk(Pending *taken)
{
	Buf *units = &g_array_index(taken->units, Buf, 0);

	if (taken->sparing_bytes > 0)
		ops.thin_out(units, taken->n_lazy);
	keep_thinned(taken, units, taken->n_lazy);

	uint64_t bytes = count_bytes(units, taken->n_lazy);
	uint64_t n_blocks = (bytes + SPARING_BLOCK_BYTES - 1) / SPARING_BLOCK_BYTES;
	int64_t  now_ms = clock_monotonic_ms();

	/* Bytes add up, not blocks: a small unit costs none in a commit that others have caused. */
	paid_ms = MAX(paid_ms, now_ms) + (int64_t) (bytes * LAZY_MS / SPARING_BLOCK_BYTES);
	paid_ms = MIN(paid_ms, now_ms + SPARING_MOST_MS);
	pthread_mutex_lock(&lock);
	spared_ms = MAX(paid_ms, now_ms + (int64_t) MIN(n_blocks * LAZY_MS, SPARING_MOST_MS));
	pthread_mutex_unlock(&lock);
}

void
commit_set_watermark(uint8_t byte)
{
	pthread_mutex_lock(&lock);
	watermark = byte;
	pthread_mutex_unlock(&lock);
}

static void
add_watermark(Pending *taken, uint64_t end)
{
	pthread_mutex_lock(&lock);
	if (watermark != 0 && taken->units->len > 0 && told_end >= watermark_end) {
		Buf unit = {0};

		buf_append_u8(&unit, watermark);
		g_array_append_val(taken->units, unit);
		watermark_end = end;
	}
	pthread_mutex_unlock(&lock);
}

/* Gives the units to the copy, and moves them to those that the disk does not have yet. */
static void
pass_on(Pending *taken, uint64_t end, GArray *unwritten)
{
	if (ops.copy != NULL) {
		g_autofree VmqBytes *units = get_bytes(taken->units);

		ops.copy(units, taken->units->len, end);
	}
	g_array_append_vals(unwritten, taken->units->data, taken->units->len);
	g_array_set_size(taken->units, 0);
	taken->bytes = 0;
}

/* `taken` is the last of what the units came with. */
static void
write_out(GArray *unwritten, const Pending *taken, uint64_t end)
{
	if (!has_given_up && !write_all(unwritten))
		give_up();
	if (!has_given_up) {
		memcpy(on_disk, taken->n, sizeof(on_disk));
		pthread_mutex_lock(&lock);
		disk_end = end;
		pthread_mutex_unlock(&lock);
		add_written(taken, end);
		tell_workers();
	}
	for (guint i = 0; i < unwritten->len; i++)
		buf_free(&g_array_index(unwritten, Buf, i));
	g_array_set_size(unwritten, 0);
}

static void *
run_thread(void *unused)
{
	Pending taken = {.units = g_array_new(FALSE, FALSE, sizeof(Buf))};
	g_autoptr(GArray) unwritten = g_array_new(FALSE, FALSE, sizeof(Buf));
	uint64_t end = 0;
	int64_t  next_ms = 0, work_ms = INT64_MAX;

	(void) unused;
	pthread_setname_np(pthread_self(), "journal");
	while (take(&taken, skips_disk ? 0 : next_ms,
	            unwritten->len > 0 ? MIN(work_ms, next_ms) : work_ms)) {
		if (taken.units->len > 0) {
			end += taken.bytes;
			if (taken.n_lazy > 0)
				spare_disk(&taken);
			add_watermark(&taken, end);
			pass_on(&taken, end, unwritten);
			if (skips_disk) {
				add_written(&taken, end);
				tell_workers();
			}
		}
		if (unwritten->len > 0 &&
		    (!skips_disk || clock_monotonic_ms() >= next_ms || is_flushing())) {
			next_ms = clock_monotonic_ms() + ops.interval_ms;
			write_out(unwritten, &taken, end);
		}
		work_ms = INT64_MAX;
		if (ops.maintain != NULL && !has_given_up) {
			unsigned in_ms = ops.maintain(ops.data);

			if (in_ms != COMMIT_IDLE)
				work_ms = clock_monotonic_ms() + in_ms;
		}
	}
	if (unwritten->len > 0)
		write_out(unwritten, &taken, end);
	g_array_unref(taken.units);
	return NULL;
}

void
commit_start(const CommitOps *wanted)
{
	pthread_condattr_t attributes;

	pthread_condattr_init(&attributes);
	pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
	pthread_cond_init(&changed, &attributes);
	pthread_condattr_destroy(&attributes);
	ops = *wanted;
	times = metrics_register_histogram("vibemq_journal_commit_seconds",
	                                   "The time to write a part of the journal to the disk");
	pending = (Pending){.units = g_array_new(FALSE, FALSE, sizeof(Buf))};
	delays = FIRST_BUDGET;
	group = (GroupCommit){0};
	update_budget();
	if (pthread_create(&thread, NULL, run_thread, NULL) != 0)
		g_error("pthread_create failed");
}

void
commit_stop(void)
{
	pthread_mutex_lock(&lock);
	is_stopping = true;
	pthread_cond_signal(&changed);
	pthread_mutex_unlock(&lock);
	pthread_join(thread, NULL);
	pthread_cond_destroy(&changed);
	is_stopping = is_woken = false;
	g_array_unref(pending.units);
	pending = (Pending){0};
	g_queue_clear_full(&written, g_free);
	memset(told, 0, sizeof(told));
	copied = COMMIT_NO_COPY;
	spared_ms = paid_ms = 0;
	watermark_end = watermark = 0;
	unsafe_budget = taken_end = 0;
	n_appended = n_safe = told_end = disk_end = flush_end = wanted_room = 0;
	memset(on_disk, 0, sizeof(on_disk));
	skips_disk = has_given_up = false;
}
