/* SPDX-License-Identifier: Apache-2.0 */
/* recent.c - the latest receipts of each worker, and the command "receipts" */
#include "recent.h"

#include <vibemq/control.h>

#include <string.h>

#define N_KEPT   2048 /* by each worker */
#define N_LISTED 20   /* of one client, by each worker */

/* An entry holds no reference to its message, as that may be large. */
typedef struct {
	const char *outcome;
	int64_t     at_ms;
	char        client_id[128], mount[64], topic[128], id[64], why[96];
} Entry;

typedef struct {
	uint64_t n_added;
	Entry    entries[N_KEPT];
} Ring;

struct Recent {
	unsigned n_workers;
	Ring    *rings[]; /* NULL: that worker has had no receipt */
};

/* Text that is too long, or not UTF-8, is cut, and ends with "...". */
static void
copy_text(char *to, size_t size, VmqBytes text)
{
	const char *from = text.size > 0 ? (const char *) text.data : "", *end;

	g_utf8_validate_len(from, MIN(text.size, size - sizeof("...")), &end);

	size_t n = (size_t) (end - from);

	memcpy(to, from, n);
	g_strlcpy(to + n, n < text.size ? "..." : "", size - n);
}

void
recent_add(Recent *recent, const char *name, const VmqOutcome *outcome, VmqBytes id)
{
	Ring      **ring = &recent->rings[vmq_worker_here()];
	const char *mount = outcome->mount != NULL ? outcome->mount : "";
	Entry      *entry;

	/* A name that was cut could be that of another client. */
	if (outcome->client_id == NULL || outcome->msg == NULL ||
	    strlen(outcome->client_id) >= sizeof(entry->client_id) ||
	    strlen(mount) >= sizeof(entry->mount))
		return;
	if (*ring == NULL)
		*ring = g_new0(Ring, 1);
	entry = &(*ring)->entries[(*ring)->n_added++ % N_KEPT];
	entry->outcome = name;
	entry->at_ms = vmq_now_ms();
	memcpy(entry->client_id, outcome->client_id, strlen(outcome->client_id) + 1);
	memcpy(entry->mount, mount, strlen(mount) + 1);
	copy_text(entry->topic, sizeof(entry->topic), vmq_msg_get_topic(outcome->msg));
	copy_text(entry->id, sizeof(entry->id), id);
	copy_text(entry->why, sizeof(entry->why),
	          vmq_bytes(outcome->why != NULL ? outcome->why : ""));
}

static const char *
unless_empty(const char *text)
{
	return *text != '\0' ? text : NULL;
}

static VmqAnswerState
run(void *state, const VmqRequest *request, VmqAnswer *answer, G_GNUC_UNUSED uint64_t *position)
{
	const Ring *ring = ((const Recent *) state)->rings[vmq_worker_here()];
	const char *client_id = vmq_request_get(request, "client");
	const char *mount = vmq_request_get(request, "mount_point");
	uint64_t    n_kept = ring != NULL ? MIN(ring->n_added, N_KEPT) : 0;

	for (unsigned i = 1, n_listed = 0; i <= n_kept && n_listed < N_LISTED; i++) {
		const Entry *entry = &ring->entries[(ring->n_added - i) % N_KEPT];

		if (!g_str_equal(entry->client_id, client_id) ||
		    (mount != NULL && !g_str_equal(entry->mount, mount)))
			continue;
		n_listed++;
		vmq_answer_line(answer, "receipt");
		vmq_answer_text(answer, "outcome", entry->outcome);
		vmq_answer_text(answer, "topic", entry->topic);
		if (vmq_request_get(request, VMQ_ARGUMENT_VALUES) != NULL)
			vmq_answer_text(answer, "id", unless_empty(entry->id));
		vmq_answer_text(answer, "mount_point", unless_empty(entry->mount));
		vmq_answer_text(answer, "why", unless_empty(entry->why));
		vmq_answer_number(answer, "ago_s", (vmq_now_ms() - entry->at_ms) / 1000);
	}
	return VMQ_ANSWER_DONE;
}

static const VmqArgument arguments[] = {
	{"client", "ID", "the client identifier", .is_first = true, .is_required = true},
	{"mount_point", "PREFIX", .help = "only at this mount point; if it is empty, at none"},
	{VMQ_ARGUMENT_VALUES, .help = "also show the identifier of each message"},
	{.name = NULL},
};

static const VmqCommand commands[] = {
	{"receipts", "what has become of the latest messages for a client", arguments,
         VMQ_COMMAND_EACH_WORKER, .run = run},
	{.name = NULL},
};

Recent *
recent_new(VmqHost *host)
{
	Recent *recent = g_malloc0(sizeof(Recent) + vmq_workers() * sizeof(Ring *));

	recent->n_workers = vmq_workers();
	vmq_commands_add(host, commands, recent);
	return recent;
}

void
recent_free(Recent *recent)
{
	for (unsigned i = 0; i < recent->n_workers; i++)
		g_free(recent->rings[i]);
	g_free(recent);
}
