/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request.h - the command "request": publishes a message, and answers with the reply
 *
 * A call subscribes to the response topic with a sink of its own. It publishes when the other nodes
 * have confirmed that subscription, because a reply at one of them could be lost before. Then it
 * sleeps until the reply comes, or until its deadline, which the message carries, too
 * (core/message/deadline.h). A call exists only in memory, so it does not wait for the journal.
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand request_commands[];

/* Lets all waiting calls answer with an error. Call it after core.is_stopping is set. */
void request_end_calls(void);
