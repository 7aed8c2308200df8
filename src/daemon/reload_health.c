/* SPDX-License-Identifier: Apache-2.0 */
/* reload_health.c - tells operators what the last reload has left undone */
#include "daemon/reload_health.h"

#include "base/text.h"
#include "control/common/answer.h"
#include "control/health/health.h"
#include "core/common/core.h"
#include "daemon/in_use.h"
#include "daemon/reload_guard.h"

#include <vibemq/log.h>

/* The names of notes (in_use.h). That of the warning is also its code. */
#define REMEDY   "remedy"
#define RESTART  "restart_needed"
#define REPLACED "file_replaced"

#define REPLACED_REMEDY "mount their folder instead, and restart the container"

static GPtrArray *replaced; /* paths; only during a reload */

/*
 * In the image vibemq:mosquitto, a reload can fail before the broker hears of it. The image then
 * creates the file that VMQ_CONVERSION_FAILED_FILE names, in a file system in memory.
 */
static void
check_last_reload(G_GNUC_UNUSED void *unused, VmqHealth *health)
{
	const char *marker = g_getenv("VMQ_CONVERSION_FAILED_FILE");
	const char *remedy = in_use_get_note(REMEDY);

	if (marker != NULL && g_file_test(marker, G_FILE_TEST_EXISTS))
		vmq_health_report(
			health, VMQ_DEGRADED, "reload",
			"correct the error that the log names, and send SIGHUP to the container",
			"the last reload of mosquitto.conf failed, so the old configuration, "
			"users and rights stay in use");
	else if (in_use_is_outdated())
		vmq_health_report(
			health, VMQ_DEGRADED, "reload",
			remedy != NULL ? remedy
				       : "correct the error that the log names, and run `vibemqctl "
					 "reload`",
			"the last reload failed, so the old configuration, users and rights "
			"stay in use");
	else if (in_use_get_note(REPLACED) != NULL)
		vmq_health_report(health, VMQ_DEGRADED, "reload", REPLACED_REMEDY, "%s",
		                  in_use_get_note(REPLACED));
}

/* That image starts without a journal where mosquitto would, and says why in this variable. */
static void
check_disk(G_GNUC_UNUSED void *unused, VmqHealth *health)
{
	const char *fault = g_getenv("VMQ_DISK_FAULT");

	if (fault != NULL && *fault != '\0')
		vmq_health_report(health, VMQ_DEGRADED, "no_disk", NULL, "%s", fault);
}

/* A stand-in has the configuration of the node that it runs on, and that node warns. */
static void
check_warnings(G_GNUC_UNUSED void *unused, VmqHealth *health)
{
	if (in_use_get_note(RESTART) != NULL)
		health_warn(health, RESTART, "%s%s%s", core.node_id != NULL ? core.node_id : "",
		            core.node_id != NULL ? ": " : "", in_use_get_note(RESTART));
}

void
reload_health_start(bool is_stand_in)
{
	vmq_health_add_check(NULL, check_last_reload, NULL);
	vmq_health_add_check(NULL, check_disk, NULL);
	if (!is_stand_in)
		vmq_health_add_check(NULL, check_warnings, NULL);
}

void
reload_health_begin(void)
{
	replaced = g_ptr_array_new_with_free_func(g_free);
	text_list_replaced(replaced);
}

GPtrArray *
reload_health_get_replaced(void)
{
	return replaced;
}

/* Without names, it removes the note. Returns whether there is one. */
static bool
set_note(const char *name, const char *introduction, const GPtrArray *names, const char *end)
{
	g_autoptr(GString) text = g_string_new(introduction);

	for (unsigned i = 0; i < names->len; i++)
		g_string_append_printf(text, "%s%s", i > 0 ? ", " : "", (char *) names->pdata[i]);
	g_string_append(text, end);
	in_use_set_note(name, names->len > 0 ? text->str : NULL);
	return names->len > 0;
}

void
reload_health_end(const GPtrArray *unchanged, GError *error)
{
	text_list_replaced(NULL);
	if (set_note(REPLACED,
	             "changes of these files do not apply, because they are mounted alone and were "
	             "replaced: ",
	             replaced, ""))
		vmq_error("broker", "%s; " REPLACED_REMEDY, in_use_get_note(REPLACED));
	if (error == NULL) {
		if (set_note(RESTART,
		             "only a restart can change these, which stay as they are: ", unchanged,
		             "; before you restart, run `vibemqd --check-config -c FILE`"))
			vmq_warn("broker", "%s", in_use_get_note(RESTART));
	} else if (replaced->len > 0) { /* the error may have been corrected in the new version */
		g_autofree char *cause = error->message;

		error->message = g_strconcat(cause, "; ", in_use_get_note(REPLACED),
		                             "; " REPLACED_REMEDY, NULL);
	}
	in_use_set_note(REMEDY, error != NULL && error->domain == RELOAD_GUARD_ERROR
	                                ? error->message
	                                : NULL);
	g_clear_pointer(&replaced, g_ptr_array_unref);
}

bool
reload_health_refuse_replaced(VmqAnswer *answer)
{
	if (in_use_get_note(REPLACED) == NULL)
		return false;
	vmq_answer_error(answer, "only the other files were reloaded: %s; " REPLACED_REMEDY,
	                 in_use_get_note(REPLACED));
	return true;
}

void
reload_health_put_warnings(VmqAnswer *answer)
{
	if (in_use_get_note(RESTART) != NULL)
		answer_warn(answer, "%s", in_use_get_note(RESTART));
}
