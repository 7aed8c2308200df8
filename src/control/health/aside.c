/* SPDX-License-Identifier: Apache-2.0 */
/* aside.c - names the folders aside-* in the answer of "health" */
#include "control/health/aside.h"

#include "control/common/answer.h"
#include "control/health/damage.h"

#include <internal/survey.h>
#include <internal/threads.h>
#include <stdio.h>
#include <sys/stat.h>
#include <vibemq/loop.h>
#include <vibemq/segment.h>

/* The verdict is needed most when the disk hangs, so an answer waits only this long for a scan. */
#define SCAN_WAIT_MS 1000

/* The result of a scan is used for so many times as long as an answer has waited for it. */
#define SCAN_REUSE_FACTOR 50

static struct {
	char       *parent;       /* the data folder; NULL: none */
	VmqSerial  *thread;       /* It is started for the first scan. */
	JsonObject *folders;      /* the bytes of each folder, by its path; NULL: not scanned yet */
	int64_t     scan_ms;      /* when the last scan began */
	int64_t     next_scan_ms; /* INT64_MAX while a scan runs */
} aside;

static void
scan_folders(void *folders)
{
	g_autoptr(GDir) top = g_dir_open(aside.parent, 0, NULL);
	struct stat status;

	for (const char *name; top != NULL && (name = g_dir_read_name(top)) != NULL;) {
		g_autofree char *path = g_build_filename(aside.parent, name, NULL);
		g_autoptr(GDir) dir =
			g_str_has_prefix(name, "aside-") ? g_dir_open(path, 0, NULL) : NULL;

		for (int64_t n_bytes = 0; dir != NULL && (name = g_dir_read_name(dir)) != NULL;) {
			g_autofree char *file = g_build_filename(path, name, NULL);

			n_bytes += lstat(file, &status) == 0 ? status.st_size : 0;
			json_object_set_int_member(folders, path, n_bytes);
		}
	}
}

static void
on_scanned(void *folders)
{
	int64_t waited_ms = MIN(vmq_now_ms() - aside.scan_ms, SCAN_WAIT_MS);

	g_clear_pointer(&aside.folders, json_object_unref);
	aside.folders = folders;
	aside.next_scan_ms = vmq_now_ms() + SCAN_REUSE_FACTOR * waited_ms;
}

static void
put_folders(VmqAnswer *answer)
{
	g_autoptr(GList) paths =
		aside.folders != NULL ? json_object_get_members(aside.folders) : NULL;
	bool is_harmless = !damage_knows_loss();

	for (const GList *at = paths; at != NULL; at = at->next) {
		char journal[17];

		vmq_answer_line(answer, "aside");
		vmq_answer_text(answer, "folder", at->data);
		vmq_answer_number(answer, "size_bytes", line_number(aside.folders, at->data));
		/* Segments belong to the copies beside them. Without one, their origin is unknown. */
		if (sscanf(strrchr(at->data, '/'), "/aside-%*[^-]-%16s", journal) == 1)
			is_harmless &= damage_is_harmless(journal);
		else
			is_harmless &= g_str_has_suffix(at->data, VMQ_SHELF_ASIDE_FOLDER) &&
			               paths->next != NULL;
	}
	if (!is_harmless)
		vmq_answer_line(answer, "keep");
}

static VmqAnswerState
run_here(G_GNUC_UNUSED void *unused, G_GNUC_UNUSED const VmqRequest *request, VmqAnswer *answer,
         uint64_t *n_calls)
{
	if ((*n_calls)++ == 0 && aside.parent != NULL && vmq_now_ms() >= aside.next_scan_ms) {
		aside.scan_ms = vmq_now_ms();
		aside.next_scan_ms = INT64_MAX;
		aside.thread =
			aside.thread != NULL ? aside.thread : vmq_serial_new_named("aside-folders");
		vmq_serial_add(aside.thread, scan_folders, on_scanned, json_object_new());
	}
	answer->awaits_disk = true;
	if (aside.next_scan_ms == INT64_MAX && vmq_now_ms() < aside.scan_ms + SCAN_WAIT_MS)
		return VMQ_ANSWER_LATER;
	put_folders(answer);
	return VMQ_ANSWER_DONE;
}

void
aside_warn(VmqAnswer *answer, const GPtrArray *lines, bool is_deletable)
{
	/* Any other line is "keep", or the error of a node that is silent. */
	for (unsigned i = 0; i < lines->len; i++)
		is_deletable &= json_object_has_member(lines->pdata[i], "folder");
	for (unsigned i = 0; i < lines->len; i++) {
		const char      *node = line_text(lines->pdata[i], "node");
		const char      *folder = line_text(lines->pdata[i], "folder");
		int64_t          n_bytes = line_number(lines->pdata[i], "size_bytes");
		g_autofree char *size = g_format_size((guint64) n_bytes);

		if (*folder == '\0')
			continue;
		answer_warn(
			answer, "%s keeps %s in %s: %s", *node != '\0' ? node : "the broker", size,
			folder,
			is_deletable
				? "no loss was reported, so you can delete it"
				: "it may have the only copy of a message; see vibemq-persist(7)");
		vmq_answer_text(answer, "holder", *node != '\0' ? node : NULL);
		vmq_answer_text(answer, "folder", folder);
		vmq_answer_number(answer, "size_bytes", n_bytes);
		vmq_answer_switch(answer, "deletable", is_deletable);
	}
}

static const VmqCommand commands[] = {
	{.name = "aside-here",
         .help = "lists the folders that this node has set aside",
         .flags = VMQ_COMMAND_INTERNAL,
         .run = run_here},
	{.name = NULL},
};

void
aside_start(void)
{
	vmq_commands_add(NULL, commands, NULL);
}

void
aside_open(const char *data_folder)
{
	aside.parent = g_strdup(data_folder);
}

void
aside_close(void)
{
	g_clear_pointer(&aside.thread, vmq_serial_free);
	g_clear_pointer(&aside.parent, g_free);
	g_clear_pointer(&aside.folders, json_object_unref);
}
