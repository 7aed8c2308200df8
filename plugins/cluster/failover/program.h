/* SPDX-License-Identifier: Apache-2.0 */
/*
 * program.h - starts the program of this process again
 *
 * The new process gets the configuration in use, whatever the files say by now.
 * If an update has replaced the program's file, the new file is started, as it fits the plugins.
 *
 * Threads: control.
 */
#pragma once

#include <sys/types.h>

#include <vibemq/types.h>

/*
 * Starts this program as a child, with the same arguments. `input` becomes its standard input, and
 * `other`, unless it is -1, its descriptor `other_as`. Returns 0 or an errno.
 */
int program_spawn(const char *title, char **environment, int input, int other, int other_as,
                  pid_t *pid);

/* Returns the CPU time that a child has used, or -1 if the system does not tell. */
int64_t program_get_cpu_ns(pid_t pid);

/* Restarts this program with execve(), without any cleanup. Returns only if that fails. */
void program_restart(void);
