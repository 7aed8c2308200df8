/* SPDX-License-Identifier: Apache-2.0 */
/* commits.c - the functions of run/commit.h without a thread */
#include "fake/commits.h"

#include "run/worker.h"

static GMutex    lock;              /* workers append at the same time */
static GArray   *pending, *writers; /* units, and for each one its worker */
static CommitOps ops;
static uint64_t  n_safe[WORKER_MAX];
static _Atomic Haste most_haste;

void
commit_start(const CommitOps *wanted)
{
	ops = *wanted;
	pending = g_array_new(FALSE, FALSE, sizeof(Buf));
	writers = g_array_new(FALSE, FALSE, sizeof(unsigned));
}

void
commit_append(Buf *unit)
{
	unsigned writer = vmq_worker_here();

	g_mutex_lock(&lock);
	g_array_append_val(pending, *unit);
	g_array_append_val(writers, writer);
	g_mutex_unlock(&lock);
	*unit = (Buf){0};
}

/* The test decides when units are written. */
void
commit_append_with(Buf *unit, Haste haste)
{
	most_haste = MAX(most_haste, haste);
	commit_append(unit);
}

void
commit_hurry(void)
{
	most_haste = HASTE_NOW;
}

Haste
fake_commits_take_haste(void)
{
	Haste haste = most_haste;

	most_haste = HASTE_SPARING;
	return haste;
}

const GArray *
fake_commits_pending(void)
{
	return pending;
}

/* Returns its worker. */
static unsigned
take_first(Buf *unit)
{
	g_mutex_lock(&lock);

	unsigned writer = g_array_index(writers, unsigned, 0);

	*unit = g_array_index(pending, Buf, 0);
	g_array_remove_index(pending, 0);
	g_array_remove_index(writers, 0);
	g_mutex_unlock(&lock);
	return writer;
}

static void
on_safe(void *n)
{
	ops.on_safe(GPOINTER_TO_SIZE(n));
}

bool
fake_commits_sync(unsigned n)
{
	g_autofree VmqBytes *units = g_new(VmqBytes, n);
	Buf                  unit;

	g_mutex_lock(&lock);
	for (unsigned i = 0; i < n; i++)
		units[i] = buf_bytes(&g_array_index(pending, Buf, i));
	g_mutex_unlock(&lock);

	size_t n_written = n;

	if (!ops.write(ops.data, units, &n_written))
		return false;
	for (; n_written > 0; n_written--) {
		unsigned writer = take_first(&unit);

		buf_free(&unit);
		vmq_invoke(writer, on_safe, GSIZE_TO_POINTER(++n_safe[writer]), NULL);
	}
	return true;
}

void
fake_commits_maintain(void)
{
	ops.maintain(ops.data);
}

/* The thread of control lives on, and so does its number of units. */
void
fake_commits_lose(void)
{
	Buf unit;

	while (pending->len > 0) {
		n_safe[take_first(&unit)]++;
		buf_free(&unit);
	}
	for (unsigned i = 1; i < WORKER_MAX; i++)
		n_safe[i] = 0;
}

void
commit_stop(void)
{
	if (pending->len > 0)
		fake_commits_sync(pending->len);
	g_array_unref(pending);
	g_array_unref(writers);
}

uint64_t
commit_safe_bytes(void)
{
	return 0;
}

uint64_t
commit_unsafe_bytes(void)
{
	return 0;
}

uint64_t
commit_get_budget(void)
{
	return 0;
}

uint64_t
commit_get_wanted_room(void)
{
	return 0;
}

/* No bytes are counted, so a round does not wait for this disk. */
uint64_t
commit_flush(void)
{
	return 0;
}

bool
commit_is_on_disk(uint64_t end)
{
	return end == 0;
}

/* There is no copy elsewhere. */
void
commit_set_copied(uint64_t end)
{
	(void) end;
}

void
commit_wake(void)
{
}

void
commit_skip_disk(void)
{
	g_assert_not_reached(); /* answers wait for this disk */
}

void
commit_set_watermark(G_GNUC_UNUSED uint8_t byte)
{
}
