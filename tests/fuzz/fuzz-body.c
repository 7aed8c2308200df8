/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fuzz-body.c - reads any bytes as the body of a request to /api/v1
 *
 * Rights are checked on what strict.c has read, and the command gets what the daemon reads from the
 * request. So both must see the same topic.
 */
#include "arguments.h"
#include "strict.h"

#include <internal/json_tree.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const VmqArgument arguments[] = {
	{.name = "messages", .value = "MESSAGES"},
	{.name = "topic", .value = "TOPIC", .is_required = true, .help = "a topic"},
	{.name = "qos", .value = "N"},
	{.name = "retain"},
	{.name = "roles", .value = "ROLE,..."},
	{.name = "pairs", .value = "NAME=VALUE,..."},
	{.name = NULL},
};

static const VmqCommand commands[] = {
	{.name = "all", .arguments = arguments},
	{.name = "publish", .arguments = arguments + 1},
};

const VmqCommand *
vmq_commands_get(G_GNUC_UNUSED VmqHost *host, unsigned index)
{
	return index < G_N_ELEMENTS(commands) ? &commands[index] : NULL;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	g_autofree char *why = NULL;
	g_auto(JsonItems) body = strict_parse_items((VmqBytes){data, size}, &why);

	g_assert((body.root == NULL) == (why != NULL));
	if (body.root == NULL || body.root->type != ITEM_OBJECT)
		return 0;

	g_autoptr(GString) request = arguments_read(NULL, commands, IN_BODY, body.root, &why);

	g_assert((request == NULL) == (why != NULL));
	if (request == NULL)
		return 0;

	/* Names and texts alternate, so no text may bring a NUL of its own. */
	const char *topic = NULL, *at = request->str;

	while (at < request->str + request->len) {
		const char *text = at + strlen(at) + 1;

		g_assert(text < request->str + request->len && g_utf8_validate(text, -1, NULL));
		g_assert(at == request->str || json_item_find(body.root, at) != NULL);
		topic = g_str_equal(at, "topic") ? text : topic;
		at = text + strlen(text) + 1;
	}
	g_assert(topic != NULL && g_str_equal(json_item_find_string(body.root, "topic"), topic));
	return 0;
}
