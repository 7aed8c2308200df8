/* SPDX-License-Identifier: Apache-2.0 */
/* many_cores.c - for LD_PRELOAD: the broker sees $VMQ_CORES processors, unless a CPU quota is lower */
#include <stdlib.h>

__attribute__((visibility("default"))) unsigned g_get_num_processors(void);

unsigned
g_get_num_processors(void)
{
	const char *cores = getenv("VMQ_CORES");

	return cores != NULL ? (unsigned) strtoul(cores, NULL, 10) : 1;
}
