/* SPDX-License-Identifier: Apache-2.0 */
/* start_check.h - runs the checks of <internal/start_check.h>. Threads: control. */
#pragma once

/* Returns the first error, to be freed; or NULL. */
char *start_check_run(void);
