/* SPDX-License-Identifier: Apache-2.0 */
/* schema.c - the members that a request of /api/v1 may have */
#include "schema.h"

#include <internal/control.h>

/* Every program reads numbers up to this one exactly. */
#define MAX_NUMBER ((INT64_C(1) << 53) - 1)

static const VmqArgument node = {
	.name = "node", .value = "NODE", .help = "the only node that shall run the command"};
static const VmqArgument limit = {
	.name = "limit", .value = "N", .help = "the most items of the answer; default: all"};

const VmqCommand *
schema_find_command(VmqHost *host, const char *name)
{
	const VmqCommand *command;

	for (unsigned i = 0; (command = vmq_commands_get(host, i)) != NULL; i++)
		if (*command->name == *name && g_str_equal(command->name, name))
			return command->flags & VMQ_COMMAND_INTERNAL ? NULL : command;
	return NULL;
}

static bool
has_argument(const VmqCommand *command, const char *name, const char *value)
{
	for (const VmqArgument *at = command->arguments; at != NULL && at->name != NULL; at++)
		if (*at->name == *name && g_str_equal(at->name, name) &&
		    g_strcmp0(at->value, value) == 0)
			return true;
	return false;
}

bool
schema_is_paged(const VmqCommand *command)
{
	return has_argument(command, "after", "KEY") && has_argument(command, "count", "NUMBER") &&
	       has_argument(command, "reverse", NULL);
}

static Kind
find_kind(const char *value, Where where)
{
	if (value == NULL)
		return KIND_SWITCH;
	if (g_str_equal(value, "N") || g_str_equal(value, "NUMBER"))
		return KIND_NUMBER;
	if (where == IN_QUERY)
		return KIND_TEXT;
	if (g_str_equal(value, "MESSAGES"))
		return KIND_MESSAGES;
	if (g_str_equal(value, "NAME=VALUE,..."))
		return KIND_PAIRS;
	return g_str_has_suffix(value, ",...") ? KIND_LIST : KIND_TEXT;
}

static void
set_range(Member *member, const VmqCommand *command)
{
	const VmqArgument *argument = member->argument;
	bool is_count = g_str_equal(argument->name, "count") && schema_is_paged(command);

	if (is_count || argument == &limit)
		member->min = 1;
	if (is_count)
		member->max = SCHEMA_COUNT_MAX;
	if (g_str_equal(argument->name, "qos"))
		member->max = 2;
	if (g_str_equal(argument->name, "expiry_s"))
		member->max = UINT32_MAX;
	if (command->flags & VMQ_COMMAND_WAITS &&
	    (g_str_equal(argument->name, "timeout_s") || g_str_equal(argument->name, "expiry_s"))) {
		member->min = 1;
		member->max = VMQ_MAX_TIMEOUT_S;
	}
}

Member
schema_describe(const VmqCommand *command, const VmqArgument *argument, Where where)
{
	Member member = {argument, find_kind(argument->value, where), 0, MAX_NUMBER};

	if (member.kind == KIND_NUMBER)
		set_range(&member, command);
	return member;
}

/* A limit would end a change in its middle, and leave out the pages of some workers. */
static bool
takes_limit(const VmqCommand *command, Where where)
{
	if (command->flags & VMQ_COMMAND_CHANGES)
		return false;
	for (const VmqArgument *at = command->arguments; at != NULL && at->name != NULL; at++)
		if (at->changes && where != IN_QUERY)
			return false;
	return !schema_is_paged(command);
}

const VmqArgument *
schema_next_member(const VmqCommand *command, Where where, const VmqArgument *previous)
{
	if (previous == &limit)
		return NULL;
	if (previous != &node) {
		for (const VmqArgument *at = previous != NULL ? previous + 1 : command->arguments;
		     at != NULL && at->name != NULL; at++)
			if (!at->changes || where != IN_QUERY)
				return at;
		if (where != IN_BATCH)
			return &node;
	}
	return takes_limit(command, where) ? &limit : NULL;
}
