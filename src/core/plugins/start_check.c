/* SPDX-License-Identifier: Apache-2.0 */
/* start_check.c - lets plugins refuse a configuration that does not fit the stored data */
#include "core/plugins/start_check.h"

#include "core/common/hooks.h"

#include <internal/start_check.h>

static struct {
	VmqStartCheck check;
	void         *data;
} checks[HOOKS_MAX_PLUGINS];

static unsigned n_checks;

void
vmq_start_add_check(VmqStartCheck check, void *data)
{
	g_assert(n_checks < G_N_ELEMENTS(checks));
	checks[n_checks].check = check;
	checks[n_checks++].data = data;
}

char *
start_check_run(void)
{
	char *error = NULL;

	for (unsigned i = 0; error == NULL && i < n_checks; i++)
		error = checks[i].check(checks[i].data);
	return error;
}
