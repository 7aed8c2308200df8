/* SPDX-License-Identifier: Apache-2.0 */
/*
 * confirm.h - makes a command's change as durable as an acknowledged message before it is reported
 *
 * ask.c waits at two points. A command with VMQ_COMMAND_DURABLE starts only while the node is able
 * to acknowledge messages. And the answer of a command that changes something is held back until
 * the journal has safely stored the change.
 *
 * The caller zeroes `wait`, and then calls the function again as long as it returns
 * VMQ_ANSWER_LATER. VMQ_ANSWER_DONE ends the wait. If the wait has failed, the answer is replaced
 * by an error whose member "outcome" tells the fate of the change: "unchanged" or "unknown".
 */
#pragma once

#include <vibemq/registry.h>

/* A wait fails after this time. Many HTTP clients give up after 30 s, and would miss the error. */
#define CONFIRM_PATIENCE_MS 25000

/* Whether this node is able to acknowledge messages now. Call it on the control thread. */
bool confirm_is_serving(void);

/* Waits until this node is able to acknowledge messages. Call it on the control thread. */
VmqAnswerState confirm_await_service(VmqSaving *wait, VmqAnswer *answer);

/* Waits until the journal has safely stored all that this thread wrote before the first call. */
VmqAnswerState confirm_await_journal(VmqSaving *wait, VmqAnswer *answer);
