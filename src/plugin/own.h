/* SPDX-License-Identifier: Apache-2.0 */
/* own.h - tells the plugins that come with vibemq from those of other authors */
#pragma once

#include <gmodule.h>
#include <vibemq/plugin.h>

/*
 * Returns the version of vibemq that the plugin is a part of, or NULL if it is another author's.
 * The text is valid while the module is open.
 */
const char *own_plugin_get_version(GModule *module, const VmqPlugin *plugin);
