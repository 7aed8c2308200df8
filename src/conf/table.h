/* SPDX-License-Identifier: Apache-2.0 */
/*
 * table.h - mistakes in a table of options, which a plugin of another author may have
 *
 * A mistake is an error only where it has an effect, so a plugin with one in an unused option loads.
 */
#pragma once

#include "conf/node.h"

/* Before the value of `option` in `mapping` is checked. It warns of a fallback that is not valid. */
bool table_check_option(const VmqConf *mapping, const VmqOption *option, GError **error);

/* Whether a section with this table is added, with its defaults, if it was left out. */
bool table_has_no_required(const VmqOption *options);

/* Logs that a fallback was read that is not valid, and keeps the error for this thread. */
void table_note_bad_read(const VmqConf *mapping, const VmqOption *option, const char *advice);

/* Returns true, and passes that error on, if there is one. */
bool table_take_bad_read(GError **error);

/* If the error is one of a table, adds the name of the plugin that has to correct it. */
void table_name_plugin(GError **error, const char *name);
