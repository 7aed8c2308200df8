/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reload_queue.h - runs one reload at a time
 *
 * A reload reads the configuration, lets another thread parse the plugins' large files, and is then
 * checked and applied in one turn. It may have read a file before a request that arrives meanwhile,
 * so all such requests share one further reload.
 *
 * Threads: control.
 */
#pragma once

#include <glib.h>
#include <stdbool.h>

typedef struct {
	bool    is_done;
	GError *error;       /* why nothing was applied; NULL: it has succeeded, or is not done */
	bool    has_written; /* applying it has written to the journal */
} Reload;

/* What broker.c does for each reload. */
typedef struct {
	bool (*begin)(GError **error);  /* false: it is refused, and finish() is not called */
	void (*finish)(GError **error); /* the error may be set already, by begin() */
} ReloadSteps;

void reload_queue_start(const ReloadSteps *steps);

/* Waits until no file is being read. By then, begin() must refuse each reload. */
void reload_queue_stop(void);

/* Logs its own errors. A reload without large files may be done before this returns. */
void reload_queue_request(void);

/* Returns a new reference to the reload for the last request, or NULL if there was none. */
Reload *reload_queue_ref_last(void);
void    reload_queue_unref(void *reload);
