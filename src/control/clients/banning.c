/* SPDX-License-Identifier: Apache-2.0 */
/* banning.c - the commands ban, unban and bans */
#include "control/clients/banning.h"

#include "base/clock.h"
#include "control/common/answer.h"
#include "net/listener/bans.h"
#include "net/transport/subnet.h"

#include <internal/control.h>
#include <vibemq/conf.h>
#include <vibemq/log.h>

#define MAX_REASON 500
#define MAX_FOR_MS (INT64_C(36500) * 24 * 3600 * 1000)

/* A command that changes a ban. */
typedef struct {
	Ban       ban; /* owns its name, but not its mount point and reason */
	VmqSaving saving;
	bool      is_applied;
} Change;

static void
clear_change(void *data)
{
	g_free(((Change *) data)->ban.name);
}

/* Always returns false. */
static bool
refuse(GError **error, const char *why)
{
	g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_INVAL, why);
	return false;
}

static bool
refuse_missing(GError **error)
{
	g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_NOENT,
	                    "there is no such ban; \"bans\" lists them");
	return false;
}

static bool
read_name(const VmqRequest *request, Ban *ban, GError **error)
{
	const char *name = NULL;
	unsigned    n = 0;
	char        text[SUBNET_TEXT_BYTES];
	Subnet      subnet;

	for (BanKind kind = 0; kind < BAN_N_KINDS; kind++) {
		if (vmq_request_get(request, bans_kind_names[kind]) == NULL)
			continue;
		name = vmq_request_get(request, bans_kind_names[kind]);
		ban->kind = kind;
		n++;
	}
	if (n != 1)
		return refuse(error, "give exactly one of the arguments client, user and address");
	ban->mount = (char *) vmq_request_get(request, "mount_point");
	if (ban->mount != NULL && ban->kind != BAN_CLIENT)
		return refuse(error,
		              "mount_point: only the ban of a client identifier can have one");
	if (ban->kind == BAN_ADDRESS) {
		if (!subnet_parse(name, &subnet, error))
			return false;
		subnet_format(&subnet, text);
		name = text;
	}
	ban->name = g_strdup(name);

	const Ban *wider = bans_get(bans_find(ban->kind, name, NULL));

	if (ban->mount != NULL && wider != NULL && wider->mount == NULL)
		return refuse(error, "this identifier is banned at all mount points: unban it "
		                     "without a mount point first");
	return true;
}

static bool
read_terms(const VmqRequest *request, Ban *ban, GError **error)
{
	const char *duration = vmq_request_get(request, "for");
	const char *reason = vmq_request_get(request, "reason");
	int64_t     for_ms = 0;

	if (duration != NULL &&
	    (!vmq_parse_duration(duration, &for_ms) || for_ms <= 0 || for_ms > MAX_FOR_MS))
		return refuse(error,
		              "for: write a duration with its unit, such as 90s, 30m, 12h or "
		              "7d; a ban without a duration lasts until unban");
	if (reason != NULL && (strlen(reason) > MAX_REASON || strpbrk(reason, "\r\n") != NULL))
		return refuse(error, "reason: write one line of at most 500 bytes");
	ban->until_ms = duration != NULL ? clock_wall_ms() + for_ms : 0;
	ban->reason = reason != NULL && *reason != '\0' ? (char *) reason : NULL;
	return true;
}

static void
log_change(const Ban *ban, const char *what)
{
	if (ban->kind == BAN_CLIENT)
		vmq_info("control", "client=%s was %s by an operator", ban->name, what);
	else if (ban->kind == BAN_USER)
		vmq_info("control", "user=%s was %s by an operator", ban->name, what);
	else
		vmq_info("control", "address %s was %s by an operator", ban->name, what);
}

static bool
add_ban(const VmqRequest *request, Ban *ban, GError **error)
{
	if (!read_terms(request, ban, error) || !bans_add(ban, error))
		return false;
	log_change(ban, "banned");
	return true;
}

/* Without a mount point, the bans of a client identifier end at all of them. */
static bool
remove_ban(G_GNUC_UNUSED const VmqRequest *request, Ban *ban, GError **error)
{
	g_autoptr(GPtrArray) keys = g_ptr_array_new_with_free_func(g_free);
	g_autofree char *prefix = bans_key_at(ban->name, "");
	const VmqEntry  *entry = bans_find(ban->kind, ban->name, ban->mount);

	if (bans_get(entry) != NULL)
		g_ptr_array_add(keys, g_strdup(entry->key));
	entry = ban->kind == BAN_CLIENT && ban->mount == NULL ? vmq_registry_next(prefix, NULL)
	                                                      : NULL;
	for (; entry != NULL; entry = vmq_registry_next(prefix, entry->key))
		if (bans_get(entry) != NULL)
			g_ptr_array_add(keys, g_strdup(entry->key));
	if (keys->len == 0)
		return refuse_missing(error);
	for (unsigned i = 0; i < keys->len; i++)
		if (!vmq_registry_change(vmq_registry_find(keys->pdata[i], ""), NULL, error))
			return false;
	log_change(ban, "unbanned");
	return true;
}

static VmqAnswerState
run_change(const VmqRequest *request, VmqAnswer                                           *answer,
           bool (*apply)(const VmqRequest *request, Ban *ban, GError **error), const char *result)
{
	Change *change = vmq_request_get_state(request, sizeof(Change), clear_change);
	g_autoptr(GError) error = NULL;

	if (!change->is_applied) {
		if (!read_name(request, &change->ban, &error) ||
		    !apply(request, &change->ban, &error)) {
			vmq_answer_error(answer, "%s", error->message);
			if (g_error_matches(error, G_FILE_ERROR, G_FILE_ERROR_NOENT))
				vmq_answer_text(answer, VMQ_ERROR_CODE, VMQ_ERROR_NOT_FOUND);
			return VMQ_ANSWER_DONE;
		}
		change->is_applied = true;
	}
	return vmq_registry_confirm(&change->saving, answer, "ban", change->ban.name, result);
}

/* A client may have any name, so an unlikely one is banned all the same. */
static void
warn_if_odd(const char *name, VmqAnswer *answer)
{
	if (strchr(name, '*') == NULL)
		return;
	answer_warn(answer, "only exactly this name is banned: * is no wildcard here");
}

static VmqAnswerState
run_ban(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
        G_GNUC_UNUSED uint64_t *position)
{
	VmqAnswerState state = run_change(request, answer, add_ban, "added");
	const Change  *change = vmq_request_get_state(request, sizeof(Change), clear_change);

	if (state == VMQ_ANSWER_DONE && change->is_applied)
		warn_if_odd(change->ban.name, answer);
	return state;
}

static VmqAnswerState
run_unban(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
          G_GNUC_UNUSED uint64_t *position)
{
	return run_change(request, answer, remove_ban, "removed");
}

/* ---- the list ---- */

static void
put_ban(VmqAnswer *answer, const Ban *ban, VmqStamp added)
{
	vmq_answer_line(answer, "ban");
	vmq_answer_text(answer, "kind", bans_kind_names[ban->kind]);
	vmq_answer_text(answer, "name", ban->name);
	vmq_answer_text(answer, "mount_point", ban->mount);
	vmq_answer_number(answer, "since_s", (int64_t) (added >> 16) / 1000);
	if (ban->until_ms != 0)
		vmq_answer_number(answer, "left_s", (ban->until_ms - clock_wall_ms() + 999) / 1000);
	vmq_answer_switch(answer, "automatic", ban->is_automatic);
	vmq_answer_text(answer, "reason", ban->reason);
}

/* The key after which the list begins. The bans at mount points come first. */
static char *
find_start(const VmqRequest *request)
{
	const char *after = vmq_request_get(request, "after");
	const char *mount = vmq_request_get(request, "after_mount_point");

	if (after == NULL || !g_str_has_prefix(after, "client/"))
		return g_strconcat(BANS_PREFIX, after, NULL);

	const char      *name = after + strlen("client/");
	g_autofree char *prefix = bans_key_at(name, "");

	if (mount != NULL && *mount != '\0')
		return bans_key_at(name, mount);
	/* A program that knows no mount points goes on behind all of them. */
	if (mount == NULL && bans_get(bans_find(BAN_CLIENT, name, NULL)) == NULL &&
	    vmq_registry_next(prefix, NULL) != NULL)
		return bans_key_at(name, "\xff");
	return g_strconcat(BANS_PREFIX, after, NULL);
}

/* The state is the last key that was looked at. */
static VmqAnswerState
run_bans(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
         G_GNUC_UNUSED uint64_t *position)
{
	const char      *pattern = vmq_request_get(request, "name");
	void           **slot = vmq_request_get_slot(request, g_free);
	g_autofree char *last = *slot != NULL ? g_steal_pointer(slot) : find_start(request);
	const char      *after = last;

	for (; !vmq_answer_is_full(answer); vmq_answer_charge(answer, 1)) {
		const VmqEntry *entry = vmq_registry_next(BANS_PREFIX, after);
		const Ban      *ban = bans_get(entry);

		if (entry == NULL)
			return VMQ_ANSWER_DONE;
		if (ban != NULL && (pattern == NULL || g_pattern_match_simple(pattern, ban->name)))
			put_ban(answer, ban, entry->added);
		after = entry->key;
	}
	*slot = g_strdup(after);
	return VMQ_ANSWER_MORE;
}

/* ---- the table ---- */

/* clang-format off */
#define WHOM \
	{.name = "client", .value = "NAME", .is_first = true, .help = "a client identifier"}, \
	{.name = "user", .value = "NAME", .help = "a user name"}, \
	{.name = "address", .value = "NETWORK", .help = "an IP address, or a network like 10.0.0.0/8"}, \
	{.name = "mount_point", .value = "PREFIX", \
	 .help = "only the client at this mount point; if it is empty, that at none"}
/* clang-format on */

static const VmqArgument arguments_of_ban[] = {
	WHOM,
	{.name = "for",
         .value = "DURATION",
         .help = "how long, such as 30m or 7d; by default until unban"},
	{.name = "reason", .value = "TEXT", .help = "a note that \"bans\" shows"},
	{.name = NULL},
};

static const VmqArgument arguments_of_unban[] = {WHOM, {.name = NULL}};

static const VmqArgument arguments_of_bans[] = {
	{.name = "name",
         .value = "PATTERN",
         .is_first = true,
         .help = "only names that are like this: * stands for any text, ? for a character"},
	{.name = "after",
         .value = "KIND/NAME",
         .help = "only bans that come after this one, such as user/ann"},
	{.name = "after_mount_point", .value = "PREFIX", .help = "the mount point of that ban"},
	{.name = NULL},
};

static const VmqCommand commands[] = {
	{.name = "ban",
         .help = "disconnects and refuses a client, a user or a network, on all nodes",
         .arguments = arguments_of_ban,
         .flags = VMQ_COMMAND_ONE_NODE | VMQ_COMMAND_CHANGES | VMQ_COMMAND_DURABLE |
                  VMQ_COMMAND_STORES_NAMES,
         .run = run_ban},
	{.name = "unban",
         .help = "ends a ban",
         .arguments = arguments_of_unban,
         .flags = VMQ_COMMAND_ONE_NODE | VMQ_COMMAND_CHANGES | VMQ_COMMAND_DURABLE,
         .run = run_unban},
	{.name = "bans",
         .help = "lists the bans that are in force",
         .arguments = arguments_of_bans,
         .flags = VMQ_COMMAND_ONE_NODE,
         .run = run_bans},
	{.name = NULL},
};

void
banning_start(void)
{
	bans_start();
	vmq_commands_add(NULL, commands, NULL);
}
