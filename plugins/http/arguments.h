/* SPDX-License-Identifier: Apache-2.0 */
/* arguments.h - checks the members of a request of /api/v1, and writes them as commands take them */
#pragma once

#include "schema.h"

#include <internal/json_items.h>

/*
 * Returns the members for vmq_ask_new_with(). NULL with *why, which is to be freed, and names the member
 * but not its value. The texts of a query become numbers and switches in `given`, where they should.
 */
GString *arguments_read(VmqHost *host, const VmqCommand *command, Where where, JsonItem *given,
                        char **why);
