/* SPDX-License-Identifier: Apache-2.0 */
/* old_confs.c - keeps the configurations that reloads have replaced, as long as they may be used */
#include "daemon/old_confs.h"

#include "plugin/plugin.h"

static GPtrArray *confs; /* the oldest one first */

static void
free_conf(void *conf)
{
	vmq_conf_free(conf);
}

void
old_confs_add(VmqConf *conf)
{
	if (confs == NULL)
		confs = g_ptr_array_new_with_free_func(free_conf);

	/* A worker may have been in one turn for several reloads, with the limits of an old one. */
	for (unsigned i = confs->len; i-- > 1;)
		if (!plugins_use(confs->pdata[i]))
			vmq_retire(g_ptr_array_steal_index(confs, i), free_conf);
	g_ptr_array_add(confs, conf);
}

void
old_confs_free(void)
{
	g_clear_pointer(&confs, g_ptr_array_unref);
}
