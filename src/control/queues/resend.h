/* SPDX-License-Identifier: Apache-2.0 */
/*
 * resend.h - sends dead letters back to the export, bridge or shared group that gave them up, their *owner*
 *
 * The command "dead-letters resend" starts this, and it continues in the background. A node sends
 * one batch at a time. Before each batch it asks the owner, which may be on another node, how much
 * room its queue has. Removing a dead letter and queueing it for the owner are one atomic write to
 * the journal, so a crash cannot separate them.
 *
 * Threads: the control thread, unless a function says otherwise.
 */
#pragma once

#include "session/dead_letters.h"

#include <internal/survey.h>

void resend_start(void);
void resend_stop(void);

Survey *resend_ask_for_room(const char *owner);

/*
 * Returns the answer line that tells how many messages and bytes the owner can take, from a
 * finished survey of resend_ask_for_room(). Returns NULL if no such owner is running.
 */
JsonObject *resend_find_room(const Survey *answered);

/*
 * Starts to resend all that the dead-letter queue holds now. Call it on the queue's worker thread.
 * With `retains`, a rule may retain the results, although their topics may have newer ones.
 */
void resend_all(Session *queue, bool retains);
