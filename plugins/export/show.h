/* SPDX-License-Identifier: Apache-2.0 */
/*
 * show.h - the commands "export show" and "export queries", which tell how exports are configured
 *
 * Threads: the control thread.
 */
#pragma once

#include <vibemq/control.h>

/* Their state is the array of engines. */
extern const VmqCommand show_commands[];
