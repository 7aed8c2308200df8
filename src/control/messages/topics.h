/* SPDX-License-Identifier: Apache-2.0 */
/* topics.h - the command "topics", which lists a page of one branch of the retained topics */
#pragma once

#include "control/common/paging.h"
#include "control/common/value.h"

/* The arguments of the command "topics". The command "traffic" (live.h) takes the same ones. */
/* clang-format off */
#define TOPICS_ARGUMENTS \
	{.name = "branch", .value = "TOPIC", .is_first = true, \
	 .help = "the level below this topic; default: the first level"}, \
	{.name = "text", .value = "TEXT", .help = "instead, topics at any level that have this text"}, \
	VALUE_ARGUMENT, \
	PAGING_ARGUMENTS
/* clang-format on */

/*
 * Checks the TOPICS_ARGUMENTS of the request, and creates an empty page for its results. If an
 * argument is invalid, writes an error to `answer` and returns NULL.
 */
Paging *topics_paging_new(const VmqRequest *request, VmqAnswer *answer);

extern const VmqCommand topics_commands[];
