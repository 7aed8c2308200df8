/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schema.h - the members that a request of /api/v1 may have, as they follow from the table of commands
 *
 * The OpenAPI document describes these members, and arguments.h checks requests against them.
 */
#pragma once

#include <vibemq/control.h>

#define SCHEMA_MAX_MESSAGES 1000

/* The size of a page, as in src/control/common/paging.c. */
#define SCHEMA_COUNT_DEFAULT 50
#define SCHEMA_COUNT_MAX     500

typedef enum {
	KIND_TEXT,
	KIND_SWITCH,
	KIND_NUMBER,
	KIND_LIST,     /* of texts */
	KIND_PAIRS,    /* of names and texts */
	KIND_MESSAGES, /* objects with the arguments of publish */
} Kind;

typedef struct {
	const VmqArgument *argument;
	Kind               kind;
	int64_t            min, max; /* of a number */
} Member;

/* Where members stand. A query has none that changes something, and its lists are texts. */
typedef enum { IN_QUERY, IN_BODY, IN_BATCH } Where;

/* NULL: there is no such command, or it is internal. */
const VmqCommand *schema_find_command(VmqHost *host, const char *name);

/* Returns the member after `previous`, or the first one for NULL. NULL follows the last one. */
const VmqArgument *schema_next_member(const VmqCommand *command, Where where,
                                      const VmqArgument *previous);

#define FOR_EACH_ARGUMENT(argument, command, where)                                    \
	for (const VmqArgument *(argument) = schema_next_member(command, where, NULL); \
	     (argument) != NULL; (argument) = schema_next_member(command, where, argument))

Member schema_describe(const VmqCommand *command, const VmqArgument *argument, Where where);

/* Whether each worker answers with a sorted page, as vibemq-control(7) describes. */
bool schema_is_paged(const VmqCommand *command);
