/* SPDX-License-Identifier: Apache-2.0 */
/* reload.h - "reload --all": reloads the nodes one after the other, and stops at the first failure */
#pragma once

#include "tools/ctl/connection.h"
#include "tools/ctl/warnings.h"

#define RELOAD_ALL_HELP \
	"all nodes, one after the other, up to the first failure; skips draining ones"

bool reload_all(Connection *connection, bool is_json, GError **error);

/* Takes the line "reloaded" of a reload without --all and --node. Only nodes of a cluster have names. */
void reload_warn_of_others(JsonObject *reloaded, Warnings *warnings);
