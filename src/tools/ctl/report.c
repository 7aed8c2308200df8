/* SPDX-License-Identifier: Apache-2.0 */
/* report.c - tells the operator how far a backup or a restore has come, and what it holds */
#include "tools/ctl/report.h"

#include <unistd.h>

#define BAR_WIDTH   30
#define INTERVAL_US 100000
#define CLEAR_LINE  "\r\033[K"

static int64_t drawn_us; /* 0: there is no bar */

void
report_progress(const char *what, uint64_t done, uint64_t total, uint64_t bytes)
{
	int64_t now_us = g_get_monotonic_time();

	if ((drawn_us != 0 && now_us - drawn_us < INTERVAL_US) || !isatty(STDERR_FILENO))
		return;

	unsigned         percent = done < total ? (unsigned) (done * 100 / total) : 100;
	g_autofree char *bar = g_strnfill(percent * BAR_WIDTH / 100, '#');
	g_autofree char *size = g_format_size(bytes);

	drawn_us = now_us;
	fprintf(stderr, CLEAR_LINE "[%-*s] %3u%%  %s  %s", BAR_WIDTH, bar, percent, size, what);
}

void
report_end_progress(void)
{
	if (drawn_us != 0)
		fputs(CLEAR_LINE, stderr);
	drawn_us = 0;
}

static char *
format_time(int64_t time_ms)
{
	g_autoptr(GDateTime) time = g_date_time_new_from_unix_local(time_ms / 1000);

	return time != NULL ? g_date_time_format(time, "%Y-%m-%d %H:%M:%S %Z")
	                    : g_strdup("an impossible time");
}

void
report_summary(FILE *out, const char *verb, const char *type, const ArchiveSummary *summary,
               uint64_t n_kept, bool is_json)
{
	const BackupCounts *counts = &summary->counts;
	const struct {
		const char *key, *heading;
		uint64_t    n;
	} rows[] = {
		{"users", "users", counts->users},
		{"roles", "roles", counts->roles},
		{"bans", "bans", counts->bans},
		{"retained", "retained messages", counts->retained},
		{"sessions", "sessions", counts->sessions},
		{"subscriptions", "subscriptions", counts->subscriptions},
		{"queued", "queued messages", counts->messages},
	};
	g_autofree char *began = format_time(summary->began_ms);
	g_autofree char *ended = format_time(summary->ended_ms);
	g_autofree char *size = g_format_size(summary->size);

	if (is_json)
		fprintf(out,
		        "{\"type\":\"%s\",\"began_ms\":%" G_GINT64_FORMAT
		        ",\"ended_ms\":%" G_GINT64_FORMAT ",\"size_bytes\":%" G_GUINT64_FORMAT,
		        type, summary->began_ms, summary->ended_ms, summary->size);
	else if (g_str_equal(began, ended))
		fprintf(out, "%s a backup of %s. It was made at %s.\n", verb, size, began);
	else
		fprintf(out, "%s a backup of %s. It was made between %s and %s.\n", verb, size,
		        began, ended);
	for (size_t i = 0; i < G_N_ELEMENTS(rows); i++) {
		if (is_json)
			fprintf(out, ",\"%s\":%" G_GUINT64_FORMAT, rows[i].key, rows[i].n);
		else
			fprintf(out, "  %-18s %10" G_GUINT64_FORMAT "\n", rows[i].heading,
			        rows[i].n);
	}
	if (is_json && n_kept > 0)
		fprintf(out, ",\"kept\":%" G_GUINT64_FORMAT, n_kept);
	if (is_json)
		fputs("}\n", out);
}
