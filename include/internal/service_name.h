/* SPDX-License-Identifier: Apache-2.0 */
/* service_name.h - what messages call the service of rights_service.h; not installed, so it may change */
#pragma once

#include <internal/rights_service.h>
#include <vibemq/types.h>

#define SERVICE_NAME_HTTP "the HTTP service" /* the default */

/* `name` is a static string, such as "the database". Any thread. */
VMQ_EXPORT void        vmq_rights_service_set_name(const char *name);
VMQ_EXPORT const char *vmq_rights_service_get_name(void);

/* Returns a static string that has the name between two other static strings. */
static inline const char *
service_name_insert(const char *before, const char *after)
{
	g_autofree char *text = g_strconcat(before, vmq_rights_service_get_name(), after, NULL);

	return g_intern_string(text);
}

/* The Reason Strings for a failed ruling always name the HTTP service. This returns the text for operators. */
static inline const char *
service_name_correct(const char *why)
{
	if (g_strcmp0(why, RULING_FAILED_TEXT) != 0 && g_strcmp0(why, RULING_BAD_TOPIC_TEXT) != 0)
		return why;
	return service_name_insert("", why + strlen(SERVICE_NAME_HTTP));
}
