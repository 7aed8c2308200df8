/* SPDX-License-Identifier: Apache-2.0 */
/* ask.h - additions to the VmqAsk of <vibemq/control.h>. Threads: control. */
#pragma once

#include <vibemq/control.h>

/* Returns the parsed request, which belongs to `ask`. Its command is NULL if it was refused. */
const VmqRequest *ask_get_request(const VmqAsk *ask);
