/* SPDX-License-Identifier: Apache-2.0 */
/*
 * confirm.h - a command succeeds only when a PUBACK could be sent
 *
 * ask.c applies this rule. A durable command begins only while the node acknowledges, and no part of
 * the answer of a changing command leaves before what it has written is safe in the journal.
 *
 * Both functions return VMQ_ANSWER_LATER while they wait, and VMQ_ANSWER_DONE afterwards. `wait` is
 * all zeros at first. If they give up, an error with an outcome replaces the lines of the answer.
 */
#pragma once

#include <vibemq/registry.h>

/* Many HTTP clients give up after 30 s, and would not learn the outcome. */
#define CONFIRM_PATIENCE_MS 25000

/* Waits until this node acknowledges. Control. */
VmqAnswerState confirm_await_service(VmqSaving *wait, VmqAnswer *answer);

/* Waits until all that this worker has written before the first call is safe. */
VmqAnswerState confirm_await_journal(VmqSaving *wait, VmqAnswer *answer);
