/* SPDX-License-Identifier: Apache-2.0 */
/* reload_queue.c - runs one reload at a time, and has another thread read its large files */
#include "daemon/reload_queue.h"

#include "base/text.h"
#include "daemon/in_use.h"
#include "daemon/reload_health.h"
#include "journal/journal.h"
#include "plugin/parsed_files.h"

#include <internal/threads.h>

static const ReloadSteps *steps;
static Reload            *last;    /* it has a reference */
static Reload            *running; /* it has one, too; if it is not `last`, that one waits */

/* Not vmq_offload(), whose threads can all wait for a name server. NULL until it is needed. */
static VmqSerial *reader;

static void run_last(void);

static void
clear_reload(void *reload)
{
	g_clear_error(&((Reload *) reload)->error);
}

void
reload_queue_unref(void *reload)
{
	g_rc_box_release_full(reload, clear_reload);
}

Reload *
reload_queue_ref_last(void)
{
	return last != NULL ? g_rc_box_acquire(last) : NULL;
}

/* A reload notes the files that it reads. Only the thread that now works for it may add to these notes. */
static void
set_noting(bool is_on)
{
	text_use_files(is_on ? in_use_get_pending_files() : NULL);
	text_list_replaced(is_on ? reload_health_get_replaced() : NULL);
}

static void
end_running(void)
{
	running->is_done = true;
	g_clear_pointer(&running, reload_queue_unref);
}

static void
finish_running(void)
{
	uint64_t n_written = journal_bytes();

	steps->finish(&running->error);
	parsed_files_end();
	running->has_written = journal_bytes() != n_written;
	end_running();
}

static void
read_files(G_GNUC_UNUSED void *unused)
{
	set_noting(true);
	parsed_files_read();
	set_noting(false);
}

static void
on_files_read(G_GNUC_UNUSED void *unused)
{
	set_noting(true);
	finish_running();
	if (!last->is_done)
		run_last();
}

static void
run_last(void)
{
	g_assert(running == NULL);
	running = reload_queue_ref_last();
	if (!steps->begin(&running->error)) {
		end_running();
	} else if (parsed_files_are_listed()) {
		set_noting(false);
		if (reader == NULL)
			reader = vmq_serial_new_named("reload");
		vmq_serial_add(reader, read_files, on_files_read, NULL);
	} else {
		finish_running();
	}
}

void
reload_queue_start(const ReloadSteps *steps_)
{
	steps = steps_;
}

void
reload_queue_stop(void)
{
	g_clear_pointer(&reader, vmq_serial_free);
}

void
reload_queue_request(void)
{
	if (running != NULL && running != last)
		return;
	g_clear_pointer(&last, reload_queue_unref);
	last = g_rc_box_new0(Reload);
	if (running == NULL)
		run_last();
}
