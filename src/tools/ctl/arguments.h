/* SPDX-License-Identifier: Apache-2.0 */
/* arguments.h - reads the arguments of a command that has a FILE and runs in this program */
#pragma once

#include <glib.h>

enum { EXIT_USAGE = 2 };

/* As `words`, this asks for the help. */
extern char *arguments_for_help[];

/*
 * Returns the FILE, which the caller frees. NULL: the help or a mistake was printed, and the program
 * ends with `status`.
 */
char *arguments_read(const char *command, const char *description, char **words,
                     const GOptionEntry *entries, int *status);

/* Prints the mistake, and returns EXIT_USAGE. */
int arguments_refuse(const char *command, const char *why);
