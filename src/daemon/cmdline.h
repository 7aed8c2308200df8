/* SPDX-License-Identifier: Apache-2.0 */
/* cmdline.h - the command line of vibemqd: vibemqd(8) */
#pragma once

#include <vibemq/types.h>

typedef struct {
	char *config_file; /* NULL: none */
	char *debug;       /* areas, shell patterns separated by commas; NULL: none */
	char *user;        /* whose rights --check-config has; NULL: not given */
	int   port;        /* 0: as configured */
	bool  check_config, version;
} Cmdline;

/* Returns false if the command line is wrong; `error` then says why. */
bool cmdline_parse(int *argc, char ***argv, Cmdline *cmdline, GError **error);
void cmdline_clear(Cmdline *cmdline);
