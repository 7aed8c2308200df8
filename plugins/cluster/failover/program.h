/* SPDX-License-Identifier: Apache-2.0 */
/*
 * program.h - starts the program of this process again
 *
 * The new process gets the configuration in use, whatever the files say by now.
 * If an update has replaced its file, the new one is started, which fits its plugins.
 *
 * Threads: control.
 */
#pragma once

#include <sys/types.h>

#include <vibemq/types.h>

/*
 * As a child with the same arguments. `input` becomes its standard input; `other`, unless it is -1, its
 * descriptor `other_as`. Returns an errno.
 */
int program_spawn(const char *title, char **environment, int input, int other, int other_as,
                  pid_t *pid);

/* The CPU time that a child has used; -1: the system does not tell. */
int64_t program_get_cpu_ns(pid_t pid);

/*
 * Begins anew in place of this process, as if it had been killed and started again. Returns only if
 * that fails.
 */
void program_restart(void);
