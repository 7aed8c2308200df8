/* SPDX-License-Identifier: Apache-2.0 */
/* status.c - the command "bridges" */
#include "status.h"

#include "handshake.h"
#include "remote.h"

#include <json-glib/json-glib.h>

/* The backlog of a bridge is in its session, which lives on any worker. The command "clients" finds it. */
#define QUESTION "{\"command\":\"clients\",\"client\":\"" LOCAL_ID_PREFIX "*\"}"

/* What that command calls the mount point of a plugin's sessions. */
#define INSIDE "$inside"

typedef struct {
	VmqAsk     *ask;      /* NULL: it has been answered */
	GHashTable *backlogs; /* client identifier -> number of messages */
} Inquiry;

static void
read_line(Inquiry *inquiry, const char *text)
{
	g_autoptr(JsonNode) node = *text != '\0' ? json_from_string(text, NULL) : NULL;
	JsonObject *line = node != NULL ? json_node_get_object(node) : NULL;

	if (line == NULL ||
	    !g_str_equal(json_object_get_string_member_with_default(line, "mount_point", ""),
	                 INSIDE))
		return;
	g_hash_table_insert(
		inquiry->backlogs, g_strdup(json_object_get_string_member(line, "client")),
		GUINT_TO_POINTER((guint) (json_object_get_int_member(line, "queued") +
	                                  json_object_get_int_member(line, "in_flight"))));
}

static void
on_lines(VmqAsk *ask, VmqBytes bytes, bool is_last, void *data)
{
	Inquiry         *inquiry = data;
	g_autofree char *text =
		g_strndup(bytes.size > 0 ? (const char *) bytes.data : "", bytes.size);
	g_auto(GStrv) lines = g_strsplit(text, "\n", -1);

	for (char **line = lines; *line != NULL; line++)
		read_line(inquiry, *line);
	if (is_last)
		g_clear_pointer(&inquiry->ask, vmq_ask_free);
	else
		vmq_ask_next(ask);
}

static VmqAnswerState
run_bridges(void *state, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	const StatusSource *source = state;
	Inquiry            *inquiry = (Inquiry *) (uintptr_t) *position;

	(void) request;
	if (inquiry == NULL) {
		inquiry = g_new0(Inquiry, 1);
		inquiry->backlogs = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
		inquiry->ask = vmq_ask_new(source->host, vmq_bytes(QUESTION), VMQ_ASK_ONLY_HERE,
		                           on_lines, inquiry);
		*position = (uintptr_t) inquiry;
	}
	if (inquiry->ask != NULL)
		return VMQ_ANSWER_LATER;
	for (guint i = 0; i < source->remotes->len; i++) {
		const Remote    *remote = source->remotes->pdata[i];
		g_autofree char *id = g_strconcat(LOCAL_ID_PREFIX, remote_name(remote), NULL);
		void            *backlog;
		bool             has_session =
			g_hash_table_lookup_extended(inquiry->backlogs, id, NULL, &backlog);

		remote_describe(remote, has_session ? (int64_t) GPOINTER_TO_UINT(backlog) : -1,
		                answer);
	}
	return VMQ_ANSWER_DONE;
}

static void
end_bridges(void *state, uint64_t position)
{
	Inquiry *inquiry = (Inquiry *) (uintptr_t) position;

	(void) state;
	if (inquiry == NULL)
		return;
	vmq_ask_free(inquiry->ask);
	g_hash_table_unref(inquiry->backlogs);
	g_free(inquiry);
}

const VmqCommand status_commands[] = {
	{.name = "bridges",
         .help = "lists the bridges to other brokers, their backlogs and their last errors",
         .run = run_bridges,
         .end = end_bridges},
	{.name = NULL},
};
