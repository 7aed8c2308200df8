/* SPDX-License-Identifier: Apache-2.0 */
/* operate.h - the commands that concern the whole broker: status, reload, drain, log, counters */
#pragma once

#include "daemon/settings.h"

#include <glib.h>
#include <stdbool.h>

/* What broker.c does for them. */
typedef struct {
	const char *(*get_state)(
		void); /* "ready", "draining", "stopping", "waiting for " and a reason */
	const char *(*get_state_code)(void); /* the same for programs; see vibemqctl(1) */
	void (*drain)(unsigned per_second);
} Operations;

/* Adds the commands to the table. */
void operate_start(const Operations *operations);

/*
 * For the start and each reload: sessions get the users and rights that the plugins have now, and the
 * watch_files are watched.
 */
void operate_apply(const Settings *settings);

void operate_stop(void);

/* Each connection needs a descriptor. Call this before the threads start. */
void operate_prepare_descriptors(void);

/* Opens the control socket. If that is only the default, a failure is a warning, as in a read-only container. */
bool operate_listen(const Settings *settings, GError **error);
