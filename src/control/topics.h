/* SPDX-License-Identifier: Apache-2.0 */
/* topics.h - the command topics: the tree of retained messages, one page of one branch at a time */
#pragma once

#include "control/paging.h"
#include "control/value.h"

/* Also those of the command traffic, which has the same tree for messages that are not retained. */
/* clang-format off */
#define TOPICS_ARGUMENTS \
	{.name = "branch", .value = "TOPIC", .is_first = true, \
	 .help = "the level below this topic; default: the first level"}, \
	{.name = "text", .value = "TEXT", .help = "instead, topics at any level that have this text"}, \
	VALUE_ARGUMENT, \
	PAGING_ARGUMENTS
/* clang-format on */

/* Checks TOPICS_ARGUMENTS. NULL: one is wrong, and `answer` has the error. */
Paging *topics_paging_new(const VmqRequest *request, VmqAnswer *answer);

extern const VmqCommand topics_commands[];
