/* SPDX-License-Identifier: Apache-2.0 */
/*
 * prompt.h - reads a password from standard input
 *
 * On a terminal it asks for the password twice, and does not show what the user types. The terminal's
 * settings are restored even if a signal ends the program. If standard input is not a terminal, its first
 * line is the password.
 *
 * Memory: free the password with wipe_free().
 */
#pragma once

#include <glib.h>

char *prompt_password(const char *user, GError **error);
