/* SPDX-License-Identifier: Apache-2.0 */
/*
 * own_plugin.h - marks a plugin as a part of vibemq; not installed
 *
 * Our plugins use the functions of include/internal, which change between releases. So vibemqd
 * loads them only if they have its own version. All releases read this symbol: keep its name and type.
 */
#pragma once

#include <vibemq/plugin.h>

#define VMQ_OWN_PLUGIN                                  \
	extern const char     vmq_own_plugin_version[]; \
	VMQ_EXPORT const char vmq_own_plugin_version[] = PACKAGE_VERSION
