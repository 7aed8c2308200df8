/* SPDX-License-Identifier: Apache-2.0 */
/* on_check.c - reports an error in its section if its word is "wrong", and starts a thread for "thread" */
#include "tiny.h"

static bool
on_check(const VmqConf *conf, GError **error)
{
	if (g_strcmp0(vmq_conf_get_string(conf, "word"), "thread") == 0)
		g_thread_unref(
			g_thread_new("idle", (GThreadFunc) g_async_queue_pop, g_async_queue_new()));
	if (g_strcmp0(vmq_conf_get_string(conf, "word"), "wrong") != 0)
		return true;
	vmq_conf_set_error(conf, error, "word", "it is wrong");
	return false;
}

TINY_PLUGIN(on_check, .on_check = on_check);
