/* SPDX-License-Identifier: Apache-2.0 */
/*
 * check_addresses.h - the part of --check-config for the addresses at which plugins will listen
 *
 * Plugins name them with vmq_check_address(), so call these functions after plugins_check().
 *
 * Threads: the only one.
 */
#pragma once

#include "daemon/settings.h"

/* Fails if a plugin or the control socket needs an address that another part of the broker has. */
bool check_addresses_compare(const Settings *settings, GError **error);

/* Prints a message for each address of a plugin that cannot be opened now. */
void check_addresses_try(void);
