/* SPDX-License-Identifier: Apache-2.0 */
/* reload_health.c - makes the verdict "degraded" from a failed reload until one succeeds */
#include "daemon/reload_health.h"

#include "daemon/in_use.h"

#include <vibemq/control.h>

/*
 * In the image vibemq:mosquitto, a reload can fail before the broker hears of it. The image then
 * creates the file that VMQ_CONVERSION_FAILED_FILE names, in a file system in memory.
 */
static void
check_last_reload(G_GNUC_UNUSED void *unused, VmqHealth *health)
{
	const char *marker = g_getenv("VMQ_CONVERSION_FAILED_FILE");

	if (marker != NULL && g_file_test(marker, G_FILE_TEST_EXISTS))
		vmq_health_report(
			health, VMQ_DEGRADED, "reload",
			"correct the error that the log names, and send SIGHUP to the container",
			"the last reload of mosquitto.conf failed, so the old configuration, "
			"users and rights stay in use");
	else if (in_use_is_outdated())
		vmq_health_report(
			health, VMQ_DEGRADED, "reload",
			"correct the error that the log names, and run `vibemqctl reload`",
			"the last reload failed, so the old configuration, users and rights "
			"stay in use");
}

void
reload_health_start(void)
{
	vmq_health_add_check(NULL, check_last_reload, NULL);
}
