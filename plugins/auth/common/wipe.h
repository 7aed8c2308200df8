/* SPDX-License-Identifier: Apache-2.0 */
/* wipe.h - leaves no password in freed memory */
#pragma once

#include <glib.h>
#include <string.h>

/* Overwrites a string with zeros, and frees it. Accepts NULL; a GDestroyNotify. */
static inline void
wipe_free(void *string)
{
	if (string != NULL)
		explicit_bzero(string, strlen(string));
	g_free(string);
}
