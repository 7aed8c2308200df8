/* SPDX-License-Identifier: Apache-2.0 */
/* program.c - starts the program of this process again */
#include "failover/program.h"

#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <vibemq/broker.h>

/* NULL: it is gone. */
static char *
program_find(void)
{
	char *path = g_file_read_link("/proc/self/exe", NULL);
	char *mark = path != NULL ? g_strrstr(path, " (deleted)") : NULL;

	if (mark != NULL)
		*mark = '\0';
	return path;
}

static char **
program_get_arguments(const char *first)
{
	GPtrArray       *arguments = g_ptr_array_new();
	g_autofree char *text = NULL;
	gsize            size = 0;

	g_ptr_array_add(arguments, g_strdup(first));
	if (g_file_get_contents("/proc/self/cmdline", &text, &size, NULL))
		for (const char *at = text + strlen(text) + 1; at < text + size;
		     at += strlen(at) + 1)
			g_ptr_array_add(arguments, g_strdup(at));
	g_ptr_array_add(arguments, NULL);
	return (char **) g_ptr_array_free(arguments, FALSE);
}

/* All other descriptors are closed by execve(). */
int64_t
program_get_cpu_ns(pid_t pid)
{
	clockid_t       clock;
	struct timespec used;

	if (clock_getcpuclockid(pid, &clock) != 0 || clock_gettime(clock, &used) != 0)
		return -1;
	return (int64_t) used.tv_sec * 1000000000 + used.tv_nsec;
}

/* Returns a descriptor above `above`, and names it in the environment; or -1 with errno. */
static int
export_configuration(char ***environment, int above)
{
	int  made = vmq_conf_export();
	char number[16];

	if (made < 0)
		return -1;

	int fd = fcntl(made, F_DUPFD_CLOEXEC, above + 1);

	close(made);
	g_snprintf(number, sizeof(number), "%d", fd);
	*environment = g_environ_setenv(*environment, VMQ_CONF_FD, number, TRUE);
	return fd;
}

void
program_restart(void)
{
	g_autofree char *program = program_find();
	g_auto(GStrv) arguments = program_get_arguments("vibemqd");
	g_auto(GStrv) environment = g_get_environ();
	int conf = export_configuration(&environment, STDERR_FILENO);

	if (program != NULL && conf >= 0 && fcntl(conf, F_SETFD, 0) == 0)
		execve(program, arguments, environment);
}

int
program_spawn(const char *title, char **environment, int input, int other, int other_as, pid_t *pid)
{
	g_autofree char *program = program_find();
	g_auto(GStrv) arguments = program_get_arguments(title);
	posix_spawn_file_actions_t actions;
	int                        error;

	if (program == NULL)
		return ENOENT;

	g_auto(GStrv) variables = g_strdupv(environment);
	int conf = export_configuration(&variables, other_as);

	if (conf < 0)
		return errno;
	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_adddup2(&actions, conf, conf); /* it stays open */
	posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO);
	if (other >= 0)
		posix_spawn_file_actions_adddup2(&actions, other, other_as);
	error = posix_spawn(pid, program, &actions, NULL, arguments, variables);
	close(conf);
	posix_spawn_file_actions_destroy(&actions);
	return error;
}
