/* SPDX-License-Identifier: Apache-2.0 */
/*
 * answer.h - the lines of a part of an answer, as JSON
 *
 * The functions that add lines are public: <vibemq/control.h>.
 *
 * Threads: the worker that makes the part.
 */
#pragma once

#include <vibemq/control.h>

/* The work for one part, in the steps of vmq_answer_charge(): about a millisecond. */
#define ANSWER_STEPS 2000

struct VmqAnswer {
	GString    *text;
	const char *node; /* a member of each line; NULL: this node has no name */
	const char *array; /* of the request; errors begin with it and `index`. May be NULL */
	unsigned    index;
	uint64_t    n_steps; /* that were charged to this part */
	bool        is_line_open;
	bool        has_error;
	bool        awaits_disk; /* so VMQ_ANSWER_LATER means a short time */
};

void answer_begin(VmqAnswer *answer, const char *node);

/* Forgets the lines and the steps of the previous part. */
void answer_begin_part(VmqAnswer *answer);

/* Ends the last line. The text belongs to the answer. */
VmqBytes answer_end(VmqAnswer *answer);
void     answer_clear(VmqAnswer *answer);

/* Adds a line of the type "warning". Further members may follow. */
void answer_warn(VmqAnswer *answer, const char *format, ...) G_GNUC_PRINTF(2, 3);

/* The error in a part of one node's answer, which can only be its last line; empty: none. */
VmqBytes answer_find_error(VmqBytes lines);
