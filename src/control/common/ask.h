/* SPDX-License-Identifier: Apache-2.0 */
/* ask.h - additions to the VmqAsk of <vibemq/control.h>. Threads: control. */
#pragma once

#include <vibemq/control.h>

/* Returns the parsed request, which belongs to `ask`. Its command is NULL if it was refused. */
const VmqRequest *ask_get_request(const VmqAsk *ask);

/*
 * For run() to return, in a call that has added no line. The next call comes at the monotonic time
 * `until_ms`, or after vmq_request_wake(). It is only for commands that run on the control thread.
 */
VmqAnswerState ask_sleep(const VmqRequest *request, int64_t until_ms);
