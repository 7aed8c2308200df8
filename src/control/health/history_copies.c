/* SPDX-License-Identifier: Apache-2.0 */
/* history_copies.c - sends losses and verdicts to the other nodes, so that they outlive this one */
#include "control/health/history_copies.h"

#include "base/clock.h"
#include "control/health/history.h"
#include "core/common/core.h"

#include <internal/survey.h>
#include <vibemq/loop.h>

#define COPIED_KINDS (1u << VMQ_EVENT_LOSS | 1u << VMQ_EVENT_HEALTH)

/* The most events in one command, and the most bytes of their lines. */
#define BATCH_EVENTS 32
#define BATCH_BYTES  (BATCH_EVENTS * 1024)

/* While a command runs, its answers are looked at so often. */
#define POLL_MS 100

static struct {
	VmqTimer *timer;
	Survey   *survey; /* NULL: no command runs */

	/* Serial numbers of events. */
	uint64_t sent;      /* the last one in that command */
	uint64_t confirmed; /* up to here another node has them */
	uint64_t tried;     /* a newer one than this starts a command */
} copies;

static bool
is_copied(const TimelineEvent *event)
{
	return (COPIED_KINDS & 1u << event->kind) != 0;
}

/* ---- the sender ---- */

static void
on_answer(JsonObject *line, G_GNUC_UNUSED void *unused)
{
	if (line_is(line, "copied"))
		copies.tried = copies.confirmed = copies.sent;
}

static void
send_batch(void)
{
	g_autoptr(GPtrArray) all = timeline_copy();
	g_autoptr(GPtrArray) batch = g_ptr_array_new();
	g_autoptr(GArray) no_minutes = g_array_new(FALSE, FALSE, sizeof(Minute));

	for (unsigned i = 0; i < all->len && batch->len < BATCH_EVENTS; i++) {
		TimelineEvent *event = all->pdata[i];

		if (event->serial > copies.confirmed && is_copied(event)) {
			g_ptr_array_add(batch, event);
			copies.sent = event->serial;
		}
	}
	if (batch->len == 0)
		return;

	/* The receiver uses only the ages of the events, so any clock will do. */
	g_autoptr(GString) text = past_print(
		&(Past){.events = batch, .minutes = no_minutes, .saved_ms = clock_monotonic_ms()});

	copies.survey = survey_new(VMQ_ASK_INTERNAL, "timeline-copy", "origin", core.node_id,
	                           "events", text->str, NULL);
	survey_set_callbacks(copies.survey, on_answer, NULL, NULL);
	vmq_timer_set(copies.timer, POLL_MS);
}

/* One confirmation is enough, so a node that hangs delays no later event. */
static void
on_timer(G_GNUC_UNUSED void *unused)
{
	uint64_t newest = timeline_get_serial(COPIED_KINDS | 1u << VMQ_EVENT_NODE);

	if (copies.survey != NULL && copies.confirmed != copies.sent &&
	    survey_get_lines(copies.survey) == NULL) {
		vmq_timer_set(copies.timer, POLL_MS);
		return;
	}
	g_clear_pointer(&copies.survey, survey_free);
	if (copies.tried != newest)
		send_batch();
	copies.tried = newest;
}

void
history_copies_send(void)
{
	if (core.node_id != NULL && copies.survey == NULL)
		vmq_timer_set(copies.timer, 0);
}

/* ---- the receiver ---- */

static bool
is_valid(const Past *batch)
{
	for (unsigned i = 0; i < batch->events->len; i++) {
		const TimelineEvent *event = batch->events->pdata[i];

		if (!is_copied(event) || event->id == 0 || event->origin[0] != '\0' ||
		    event->at_ms > batch->saved_ms)
			return false;
	}
	return batch->n_damaged == 0 && batch->events->len <= BATCH_EVENTS;
}

static void
keep(const char *origin, Past *batch)
{
	while (batch->events->len > 0) {
		TimelineEvent *event = g_ptr_array_steal_index(batch->events, 0);

		event->at_ms = clock_monotonic_ms() - (batch->saved_ms - event->at_ms);
		event->is_restored = false;
		timeline_event_set_origin(event, origin);
		timeline_add(event);
	}
}

/* The sender runs it, too. A stand-in confirms nothing, as it has no history. */
static VmqAnswerState
run_copy(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
         G_GNUC_UNUSED uint64_t *position)
{
	const char *origin = vmq_request_get(request, "origin");
	VmqBytes    text = vmq_bytes(vmq_request_get(request, "events"));

	if (g_strcmp0(origin, core.node_id) == 0 || !history_follow_clock())
		return VMQ_ANSWER_DONE;

	Past *batch = text.size <= BATCH_BYTES ? past_parse(text) : NULL;

	if (*origin == '\0' || strlen(origin) > TIMELINE_ORIGIN_BYTES) {
		vmq_answer_error(answer, "origin: write the name of a node");
	} else if (batch == NULL || !is_valid(batch)) {
		vmq_answer_error(
			answer,
			"events: write up to %d losses and verdicts of that node, as lines "
			"of the file \"history\"",
			BATCH_EVENTS);
	} else {
		keep(origin, batch);
		vmq_answer_line(answer, "copied");
	}
	g_clear_pointer(&batch, past_free);
	return VMQ_ANSWER_DONE;
}

static const VmqArgument arguments[] = {
	{.name = "origin", .value = "NODE", .is_required = true, .help = "where they happened"},
	{.name = "events", .value = "LINES", .is_required = true, .help = "the events"},
	{.name = NULL},
};

static const VmqCommand commands[] = {
	{"timeline-copy", "keeps events of another node", arguments, VMQ_COMMAND_INTERNAL, run_copy,
         NULL},
	{.name = NULL},
};

void
history_copies_start(void)
{
	vmq_commands_add(NULL, commands, NULL);
	copies.timer = vmq_timer_new(on_timer, NULL);
}

void
history_copies_stop(void)
{
	g_clear_pointer(&copies.survey, survey_free);
	g_clear_pointer(&copies.timer, vmq_timer_free);
}
