/* SPDX-License-Identifier: Apache-2.0 */
/*
 * resend.h - gives the dead letters that are due back to their export or group, in the background
 *
 * A node sends one batch at a time. Before each it asks the destination, which may be on another
 * node, for its room. A letter leaves its queue in the unit of the journal that routes it.
 *
 * Threads: control, unless a function says otherwise.
 */
#pragma once

#include "session/dead_letters.h"

#include <internal/survey.h>

void resend_start(void);
void resend_stop(void);

Survey     *resend_ask_for_room(const char *owner);
JsonObject *resend_find_room(const Survey *answered); /* NULL: no such export or group runs */

void resend_all(Session *queue); /* the letters that it has now; on its worker */
