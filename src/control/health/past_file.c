/* SPDX-License-Identifier: Apache-2.0 */
/* past_file.c - reads the file "history", decides when it is written, and does that on a thread */
#include "control/health/past_file.h"

#include <errno.h>
#include <glib/gstdio.h>
#include <internal/bucket.h>
#include <internal/threads.h>
#include <stdatomic.h>
#include <vibemq/loop.h>
#include <vibemq/metrics.h>

/* More than twice of what the broker writes at most. */
#define MAX_BYTES (8 * 1024 * 1024)

/* The file is written this often. In the same time, one early write is earned for a new event. */
#define PERIOD_MS (15 * MINUTE_MS)

/* An event is written early if fewer writes than these are spent: commands leave some to a death. */
static const unsigned early_writes[VMQ_N_EVENT_KINDS] = {
	[VMQ_EVENT_CHANGE] = 6,    [VMQ_EVENT_RELOAD] = 6, [VMQ_EVENT_HEALTH] = 9,
	[VMQ_EVENT_LOSS] = 12,     [VMQ_EVENT_RUN] = 12,   [VMQ_EVENT_NODE] = 16,
	[VMQ_EVENT_FAILOVER] = 18, [VMQ_EVENT_DENIAL] = 3,
};

static struct {
	char       *path;
	VmqSerial  *thread; /* NULL: no file is open */
	VmqCounter  writes;
	unsigned    news; /* that are not written */
	int64_t     written_ms;
	TokenBucket bucket; /* of early writes */
	atomic_bool is_writing;
} file;

Past *
past_file_open(const char *folder, int64_t now_ms)
{
	g_autofree char *text = NULL;
	gsize            size = 0;
	GStatBuf         status;

	g_assert(file.thread == NULL);
	file.path = g_build_filename(folder, "history", NULL);
	file.written_ms = now_ms;
	file.thread = vmq_serial_new_named("history");
	file.writes = vmq_counter_register("vibemq_history_writes_total",
	                                   "Times that the timeline and the charts were saved");

	bool  is_read = g_stat(file.path, &status) != 0
	                        ? errno == ENOENT
	                        : S_ISREG(status.st_mode) && status.st_size <= MAX_BYTES &&
                                         g_file_get_contents(file.path, &text, &size, NULL);
	Past *past = past_parse((VmqBytes){(const uint8_t *) text, size});

	if (!is_read || past->n_damaged > 0) {
		vmq_warn("control",
		         "%s is damaged or unreadable, and is replaced: earlier events and charts "
		         "may be missing; check the disk",
		         file.path);
		vmq_timeline_add(VMQ_EVENT_RUN, VMQ_LOG_WARN, "damage", 0,
		                 "the saved history was damaged, so earlier events may be missing");
	}
	return past;
}

static bool
spend_early_write(int64_t now_ms)
{
	for (unsigned i = 0; i < VMQ_N_EVENT_KINDS; i++)
		if (file.news & 1u << i &&
		    bucket_take(&file.bucket, now_ms, PERIOD_MS, early_writes[i] * PERIOD_MS))
			return true;
	return false;
}

bool
past_file_is_due(unsigned news, int64_t now_ms)
{
	file.news |= news;
	if (file.thread == NULL || file.is_writing ||
	    (now_ms - file.written_ms < PERIOD_MS && !spend_early_write(now_ms)))
		return false;
	file.news = 0;
	file.written_ms = now_ms;
	return true;
}

/* The draft has a fixed name, so that crashes cannot leave many. */
static void
write_file(void *past)
{
	g_autoptr(GString) text = past_print(past);
	g_autofree char *draft = g_strconcat(file.path, ".new", NULL);
	g_autoptr(GError) error = NULL;

	past_free(past);
	g_unlink(draft);
	if (g_file_set_contents_full(draft, text->str, (gssize) text->len,
	                             G_FILE_SET_CONTENTS_DURABLE, 0600, &error) &&
	    g_rename(draft, file.path) == 0) {
		vmq_counter_add(file.writes, 1);
	} else {
		const char *why = error != NULL ? error->message : g_strerror(errno);

		vmq_warn(
			"control",
			"%s cannot be saved, so a restart forgets the latest events and charts: %s",
			file.path, why);
		g_unlink(draft);
	}
	file.is_writing = false;
}

void
past_file_write(Past *past)
{
	if (file.thread == NULL) {
		past_free(past);
		return;
	}
	file.is_writing = true;
	vmq_serial_add(file.thread, write_file, NULL, past);
}

void
past_file_close(void)
{
	g_clear_pointer(&file.thread, vmq_serial_free);
	g_clear_pointer(&file.path, g_free);
}
