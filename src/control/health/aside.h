/* SPDX-License-Identifier: Apache-2.0 */
/*
 * aside.h - names the folders aside-* in the answer of "health"
 *
 * The internal command "aside-here" answers with a line "aside" for each folder of this node, and
 * with a line "keep" if the folders of any node may be needed.
 *
 * Threads: the control thread. Another one measures the folders.
 */
#pragma once

#include <vibemq/control.h>

void aside_start(void);
void aside_open(const char *data_folder); /* Without this call there are no folders. */
void aside_close(void);                   /* Blocks until a running scan has ended. */

/* `lines` are answers to "aside-here". `is_deletable` says that all nodes were asked, and are healthy. */
void aside_warn(VmqAnswer *answer, const GPtrArray *lines, bool is_deletable);
