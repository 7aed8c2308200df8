/* SPDX-License-Identifier: Apache-2.0 */
/* machine.c - the broker without its main program, on a machine whose power can fail */
#include "fake/machine.h"

#include "core/storage/durable.h"
#include "core_fixture.h"
#include "fake/commits.h"
#include "fake/listener.h"
#include "net/conn.h"
#include "net/listener/admission.h"
#include "net/stream/stream.h"
#include "session/storage/restore.h"
#include "session/storage/round.h"

#include <sched.h>
#include <sys/socket.h>

GPtrArray            *machine_disk;
const MachineJournal *machine_journal;

static struct {
	bool     is_due, has_begun;
	unsigned first; /* the first unit that is needed afterwards */
} cleaning;

static bool is_settled; /* the start is complete */

/*
 * Workers and TURN_UNTIL() yield after each turn, and these tests have many. Beside a busy process each
 * sched_yield() would cost a whole time slice; a thread that has slept runs at once.
 */
__attribute__((visibility("default"))) int
sched_yield(void)
{
	if (vmq_workers() > 1)
		g_usleep(1);
	return 0;
}

/* ---- the disk ---- */

static bool
on_commit(void *unused, const VmqBytes *units, size_t *n)
{
	(void) unused;
	for (size_t i = 0; i < *n; i++)
		g_ptr_array_add(machine_disk, g_bytes_new(units[i].data, units[i].size));
	return true;
}

static bool
on_round_is_due(void *unused)
{
	(void) unused;
	return cleaning.is_due;
}

static void
on_round_begin(void *unused)
{
	(void) unused;
	cleaning.is_due = false;
	cleaning.has_begun = true;
	cleaning.first = machine_disk->len;
}

static void
on_round_end(void *unused)
{
	(void) unused;
	cleaning.has_begun = false;
	if (cleaning.first > 0)
		g_ptr_array_remove_range(machine_disk, 0, cleaning.first);
}

static void
replay(void *unused)
{
	(void) unused;
	for (unsigned i = 0; i < machine_disk->len; i++) {
		gsize       size;
		const void *data = g_bytes_get_data(machine_disk->pdata[i], &size);

		g_assert(vmq_journal_replay(NULL, (VmqBytes){data, size}));
	}
}

static const MachineJournal in_memory = {.ops = {.commit = on_commit,
                                                 .round_is_due = on_round_is_due,
                                                 .round_begin = on_round_begin,
                                                 .round_end = on_round_end},
                                         .replay = replay};

void
machine_begin_round(void)
{
	cleaning.is_due = true;
	fake_commits_maintain();
}

bool
machine_is_in_round(void)
{
	return cleaning.has_begun;
}

/* ---- start and end ---- */

static void
restore_sessions(void *image)
{
	sessions_restore(image);
}

static void
restore_messages(void *image)
{
	sessions_restore_messages(image);
}

static void
restore_timers(void *unused)
{
	(void) unused;
	sessions_restore_timers();
}

static void
on_each_worker(VmqInvokeFunc step, void *data)
{
	for (unsigned worker = 0; worker < vmq_workers(); worker++)
		turn_on(worker, step, data);
}

/* As broker.c does it. */
static void
restore(Image *image)
{
	durable_restore(image);
	on_each_worker(restore_sessions, image);
	on_each_worker(restore_messages, image);
	durable_release(image);
	image_free(image);
}

static void
on_settled(void)
{
	is_settled = true;
}

/* Returns false if the disk fails before the journal has what it needs. */
static bool
settle(void)
{
	is_settled = false;
	journal_settle(round_begin, on_settled);
	while (!is_settled) {
		machine_turn();
		if (!fake_commits_sync(fake_commits_pending()->len))
			return false;
		fake_commits_maintain();
	}
	return true;
}

bool
machine_start(unsigned n_workers, const Limits *limits)
{
	const MachineJournal *journal = machine_journal != NULL ? machine_journal : &in_memory;
	Image                *image;

	fixture_start(n_workers);
	fixture_set_limits(limits);
	admission_start();
	hooks_open();
	journal->replay(journal->store);
	g_assert(vmq_journal_open(NULL, &journal->ops, journal->store, 0));
	image = journal_take_image();
	if (image != NULL)
		restore(image);
	if (!settle())
		return false;
	on_each_worker(restore_timers, NULL);
	journal_set_round(round_begin);
	machine_turn();
	return true;
}

static void
close_clients(void *unused)
{
	(void) unused;
	conns_close_all(VMQ_REASON_SUCCESS);
	streams_cut(0);
}

void
machine_cut(void)
{
	journal_stop();
	round_abandon();
	fixture_process_mail(); /* from now on no worker writes */
	fake_commits_lose();
	for (unsigned i = 0; i < vmq_workers(); i++)
		turn_on(i, close_clients, NULL);
	fixture_process_mail();
	journal_close();
	round_stop();
	cleaning.is_due = cleaning.has_begun = false;
	admission_stop();
	fixture_stop();
}

int
machine_connect(void)
{
	Address address;
	int     ends[2];

	g_assert(address_parse("192.0.2.1:49152", &address, NULL));
	g_assert(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends) == 0);

	VmqStream *stream = stream_new(ends[1], &address);

	stream_arrive(stream);
	conn_accept(stream, &fake_listener);
	return ends[0];
}

/* A message, what it causes, and what that causes in turn, may each be for another worker. */
void
machine_turn(void)
{
	for (unsigned i = 0; i < 4; i++)
		fixture_process_mail();
}
