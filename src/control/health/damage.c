/* SPDX-License-Identifier: Apache-2.0 */
/* damage.c - keeps unrepaired damage in the verdict until an operator confirms it */
#include "control/health/damage.h"

#include "journal/steady.h"

#include <internal/threads.h>
#include <internal/timeline.h>
#include <stdatomic.h>
#include <vibemq/control.h>
#include <vibemq/loop.h>

#define CAUSE "disk_damaged"
#define REMEDY                                                                                   \
	"check the disk, unless the journal was removed or restored without its file \"lock\", " \
	"which looks like damage; "                                                              \
	"`vibemqctl restore FILE --merge` adds what is missing from a backup; "                  \
	"check retained messages, users and bans, as removed ones may be back, and let clients " \
	"subscribe again; then run `vibemqctl confirm-damage`"

#define EXPIRY_MS     (INT64_C(24) * 3600 * 1000)
#define REPORTS_KEPT  256
#define REPORTS_SHOWN 5

/* A smaller change of the wall clock is ignored. */
#define JUMP_MS 2000

static struct {
	GKeyFile   *reports;
	char       *path;   /* NULL: there is no file. */
	VmqSerial  *thread; /* It is started for the first write. */
	atomic_bool is_unsaved;
	atomic_uint n_writing;
	int64_t     began_ms; /* monotonic */
	int64_t     skew_ms;  /* the steady_skew_ms() that the reports have followed */
} damage;

/*
 * When the wall clock is set, the reports of the last day move with it, and so keep their age.
 * A report from the future stays, as the clock of its own run was probably the right one.
 */
static void
follow_clock(void)
{
	int64_t jump_ms = steady_skew_ms() - damage.skew_ms;
	int64_t before_ms = steady_now_ms() + damage.skew_ms;

	if (damage.reports == NULL || ABS(jump_ms) < JUMP_MS)
		return;

	g_auto(GStrv) all = g_key_file_get_groups(damage.reports, NULL);

	for (char **report = all; *report != NULL; report++) {
		int64_t time_ms = g_key_file_get_int64(damage.reports, *report, "time_ms", NULL);

		if (time_ms > before_ms - EXPIRY_MS && time_ms <= before_ms)
			g_key_file_set_int64(damage.reports, *report, "time_ms", time_ms + jump_ms);
		damage.is_unsaved = true;
	}
	damage.skew_ms += jump_ms;
}

/* ---- the file ---- */

static void
write_file(void *data)
{
	g_autofree char *text = data;
	g_autoptr(GError) error = NULL;

	if (!g_file_set_contents_full(damage.path, text, -1,
	                              G_FILE_SET_CONTENTS_CONSISTENT | G_FILE_SET_CONTENTS_DURABLE,
	                              0600, &error)) {
		vmq_warn_limited(
			600000, "control",
			"%s; until that succeeds, a restart forgets which damage was found "
			"or confirmed. Check the disk and its free space",
			error->message);
		damage.is_unsaved = true;
	}
	damage.n_writing--;
}

void
damage_save(void)
{
	follow_clock();
	if (damage.path == NULL || !atomic_exchange(&damage.is_unsaved, false))
		return;
	if (damage.thread == NULL)
		damage.thread = vmq_serial_new_named("damage");
	damage.n_writing++;
	vmq_serial_add(damage.thread, write_file, NULL,
	               g_key_file_to_data(damage.reports, NULL, NULL));
}

void
vmq_damage_flush(void)
{
	damage_save();
	g_clear_pointer(&damage.thread, vmq_serial_free);
}

/* ---- reports ---- */

static bool
is_active(const char *report)
{
	int64_t time_ms = g_key_file_get_int64(damage.reports, report, "time_ms", NULL);
	int64_t now_ms = steady_now_ms() + damage.skew_ms;

	/* A report from the future counts from the start of this run. */
	if (time_ms > now_ms)
		time_ms = now_ms - (vmq_now_ms() - damage.began_ms);
	return time_ms > now_ms - EXPIRY_MS &&
	       !g_key_file_get_boolean(damage.reports, report, "confirmed", NULL);
}

static char *
get_reason(const char *report)
{
	char *reason = g_key_file_get_string(damage.reports, report, "reason", NULL);

	return reason != NULL ? reason : g_strdup("stored data was damaged");
}

void
vmq_damage_report(const char *key, const char *format, ...)
{
	va_list arguments;

	if (damage.reports == NULL) /* The broker is about to end. */
		return;
	va_start(arguments, format);
	g_autofree char *reason = g_strdup_vprintf(format, arguments);
	va_end(arguments);

	g_autofree char *report =
		g_compute_checksum_for_string(G_CHECKSUM_SHA256, key != NULL ? key : reason, -1);
	g_auto(GStrv) all = g_key_file_get_groups(damage.reports, NULL);
	bool is_known = g_key_file_has_group(damage.reports, report);

	if (is_known && key != NULL)
		return;
	if (!is_known || !is_active(report))
		vmq_timeline_add(VMQ_EVENT_LOSS, VMQ_LOG_ERROR, CAUSE, 0, "%s", reason);
	if (is_known || g_strv_length(all) >= REPORTS_KEPT)
		g_key_file_remove_group(damage.reports, is_known ? report : all[0], NULL);
	g_key_file_set_string(damage.reports, report, "reason", reason);
	g_key_file_set_int64(damage.reports, report, "time_ms", steady_now_ms() + damage.skew_ms);
	damage.is_unsaved = true;
	/* The rest of a burst is saved when the verdict is next computed. */
	if (damage.n_writing == 0)
		damage_save();
}

unsigned
damage_foreach(DamageFunc func, void *data)
{
	g_auto(GStrv) all = g_key_file_get_groups(damage.reports, NULL);
	unsigned n = 0;

	for (unsigned i = g_strv_length(all); i-- > 0 && n < REPORTS_SHOWN;) {
		if (!is_active(all[i]))
			continue;

		g_autofree char *reason = get_reason(all[i]);

		func(data, CAUSE, reason, REMEDY);
		n++;
	}
	return n;
}

static unsigned
confirm_all(void)
{
	g_auto(GStrv) all = g_key_file_get_groups(damage.reports, NULL);
	unsigned n = 0;

	for (char **report = all; *report != NULL; report++) {
		n += is_active(*report);
		g_key_file_set_boolean(damage.reports, *report, "confirmed", true);
		damage.is_unsaved = true;
	}
	damage_save();
	return n;
}

/* While the answer waits for the file, `position` is one more than the number of confirmed reports. */
static VmqAnswerState
run_confirm(G_GNUC_UNUSED void *unused, G_GNUC_UNUSED const VmqRequest *request, VmqAnswer *answer,
            uint64_t *position)
{
	if (*position == 0)
		*position = 1 + confirm_all();
	if (damage.n_writing > 0)
		return VMQ_ANSWER_LATER;
	vmq_answer_line(answer, "damage");
	vmq_answer_number(answer, "confirmed", (int64_t) *position - 1);
	return VMQ_ANSWER_DONE;
}

static const VmqCommand commands[] = {
	{.name = "confirm-damage",
         .help = "stops reporting known damage to stored data as a problem; repairs nothing",
         .flags = VMQ_COMMAND_CHANGES,
         .run = run_confirm},
	{.name = NULL},
};

/* ---- copies that the cluster has given up ---- */

void
vmq_damage_note_journal(uint64_t journal, bool is_harmless)
{
	g_autofree char *key = g_strdup_printf("%016" G_GINT64_MODIFIER "x", journal);

	if (damage.reports == NULL)
		return;
	g_key_file_set_boolean(damage.reports, is_harmless ? "harmless" : key, "confirmed", true);
	g_key_file_set_boolean(damage.reports, is_harmless ? "harmless" : key, key, true);
	damage.is_unsaved = true;
	damage_save();
}

bool
damage_is_harmless(const char *journal)
{
	return g_key_file_has_key(damage.reports, "harmless", journal, NULL);
}

bool
damage_knows_loss(void)
{
	g_auto(GStrv) all = g_key_file_get_groups(damage.reports, NULL);

	return all[0] != NULL && (!g_str_equal(all[0], "harmless") || all[1] != NULL);
}

/* ---- start and end ---- */

void
damage_start(void)
{
	damage.reports = g_key_file_new();
	damage.began_ms = vmq_now_ms();
	vmq_commands_add(NULL, commands, NULL);
}

void
damage_open(const char *folder)
{
	g_autoptr(GError) error = NULL;

	damage.path = g_build_filename(folder, "damage", NULL);
	g_key_file_load_from_file(damage.reports, damage.path, G_KEY_FILE_NONE, &error);

	/* The file is never written without a report. */
	g_autofree char *first = g_key_file_get_start_group(damage.reports);

	if ((error == NULL && first != NULL) ||
	    g_error_matches(error, G_FILE_ERROR, G_FILE_ERROR_NOENT))
		return;
	vmq_warn("control", "%s is damaged or unreadable, and is replaced; check the disk",
	         damage.path);
	vmq_damage_report(NULL, "%s, the list of earlier damage, could not be read", damage.path);
}

void
damage_close(void)
{
	vmq_damage_flush();
	g_clear_pointer(&damage.path, g_free);
}

void
damage_stop(void)
{
	g_clear_pointer(&damage.reports, g_key_file_unref);
}
