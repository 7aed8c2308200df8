/* SPDX-License-Identifier: Apache-2.0 */
/* service_name.h - what messages call the service of rights_service.h; not installed, so it may change */
#pragma once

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
