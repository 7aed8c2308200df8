/* SPDX-License-Identifier: Apache-2.0 */
/* gives_up.c - the command give-up makes dead letters with numbers as payloads, on the node that is asked */
#include <internal/dead_letters.h>
#include <vibemq/control.h>
#include <vibemq/plugin.h>

/* The three User Properties of <vibemq/tap.h>; the label is at LABEL_AT. */
#define COPY     "&\0\0421800000000000000000000000000000010\0\1a&\0\0\0\0&\0\0\0\0"
#define LABEL_AT 3

static unsigned
get_number(const VmqRequest *request, const char *name)
{
	return (unsigned) g_ascii_strtoull(vmq_request_get(request, name), NULL, 10);
}

static VmqAnswerState
run(G_GNUC_UNUSED void *state, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	static unsigned n_made;
	const char     *owner = vmq_request_get(request, "of");

	for (unsigned i = 0; i < 500; i++) {
		g_autofree char *payload =
			g_strdup_printf("%-*u", (int) get_number(request, "size"), n_made);
		uint8_t       copy[] = COPY;
		VmqDeadLetter letter = {
			.owner = owner,
			.topic = vmq_bytes(g_str_has_prefix(owner, "$share/") ? "a" : owner),
			.properties = {copy, sizeof(copy) - 1},
			.payload = vmq_bytes(payload),
			.reason = "\xff\1 is no text",
			.expiry_s = get_number(request, "expiry")};

		if ((*position)++ == get_number(request, "count"))
			return VMQ_ANSWER_DONE;
		for (unsigned rest = n_made++, at = LABEL_AT + 15; rest > 0; rest /= 10)
			copy[at--] = (uint8_t) ('0' + rest % 10);
		if (!vmq_dead_letters_keep(&letter)) {
			vmq_answer_error(answer, "no room");
			return VMQ_ANSWER_DONE;
		}
	}
	return VMQ_ANSWER_MORE;
}

static const VmqArgument arguments[] = {{"of", "NAME", .is_required = true},
                                        {"count", "N", .is_required = true},
                                        {"size", "N", .is_required = true},
                                        {"expiry", "N", .is_required = true},
                                        {.name = NULL}};

static const VmqCommand commands[] = {
	{"give-up", "", arguments, VMQ_COMMAND_ONE_NODE | VMQ_COMMAND_CHANGES, run, NULL},
	{.name = NULL}};

static void *
init(VmqHost *host, G_GNUC_UNUSED const VmqConf *conf, G_GNUC_UNUSED GError **error)
{
	vmq_commands_add(host, commands, NULL);
	return host;
}

VMQ_PLUGIN_DEFINE(gives_up, "makes dead letters", NULL, NULL, init, NULL);
