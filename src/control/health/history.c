/* SPDX-License-Identifier: Apache-2.0 */
/* history.c - measures how busy the node is, and has that saved together with its timeline */
#include "control/health/history.h"

#include "base/clock.h"
#include "base/rate.h"
#include "control/health/aside.h"
#include "control/health/damage.h"
#include "control/health/past_file.h"
#include "core/common/core.h"
#include "core/common/hold.h"
#include "core/sys.h"
#include "core/watch/losses.h"
#include "queue/totals.h"

#include <internal/survey.h>
#include <vibemq/control.h>
#include <vibemq/loop.h>

/* How long a rate is measured, and how many lines the answer has. */
#define SPAN_MS 5000
#define N_KEPT  60

/* A smaller change of the wall clock is ignored. */
#define JUMP_MS 2000

typedef enum {
	VALUE_NOW, /* at the end of the span */
	VALUE_PER_SECOND,
	VALUE_ADDED, /* in the whole span: few messages are dropped, and each one counts */
} ValueKind;

static const struct {
	const char *member, *topic; /* of sys_get_value() */
	ValueKind   kind;
	Figure      figure;
} values[] = {
	{"clients", "clients/connected", VALUE_NOW, FIGURE_CLIENT_MS},
	{"received_per_s", "publish/messages/received", VALUE_PER_SECOND, FIGURE_RECEIVED},
	{"sent_per_s", "publish/messages/sent", VALUE_PER_SECOND, FIGURE_SENT},
	{"dropped", "publish/messages/dropped", VALUE_ADDED, FIGURE_DROPPED},
};

typedef struct {
	int64_t at_ms, values[G_N_ELEMENTS(values)];
	uint64_t
		n_lost; /* all that the timeline calls dropped; $SYS counts only what limits drop */

	/* The sums of the nodes that have answered, as the command "history" shows values. */
	int64_t n_nodes, of_cluster[G_N_ELEMENTS(values)];
	int64_t span_ms;
} Sample;

static struct {
	VmqTimer *timer;
	Survey   *survey;              /* for the latest sample */
	Sample    samples[N_KEPT + 1]; /* a ring; a rate needs two */
	unsigned  n;                   /* that were ever taken */
	GArray   *minutes;
	unsigned  n_restored; /* the first minutes are those of earlier runs */
	int64_t   began_ms;   /* monotonic; 0: the run has not begun */
	int64_t   offset_ms;  /* the wall clock minus the monotonic one */
	int64_t   unended_ms; /* the last save of a run that has not stopped; 0: it has */
} history;

static Sample *
get_sample(unsigned i)
{
	return &history.samples[i % G_N_ELEMENTS(history.samples)];
}

bool
history_has_begun(void)
{
	return history.began_ms != 0;
}

bool
history_follow_clock(void)
{
	if (history.began_ms == 0)
		return false;

	int64_t now_ms = clock_monotonic_ms();
	int64_t jump_ms = clock_wall_ms() - now_ms - history.offset_ms;

	/* The process may have stood still between the two clocks. */
	if (ABS(jump_ms) >= JUMP_MS + clock_monotonic_ms() - now_ms) {
		history.offset_ms += jump_ms;
		for (unsigned i = history.n_restored; i < history.minutes->len; i++)
			g_array_index(history.minutes, Minute, i).number += jump_ms / MINUTE_MS;
		vmq_timeline_add(VMQ_EVENT_RUN, VMQ_LOG_WARN, "clock", 0,
		                 "the clock has jumped %s by %.0f s; the times since the start "
		                 "were moved with it",
		                 jump_ms > 0 ? "ahead" : "back", (double) ABS(jump_ms) / 1000);
	}
	return true;
}

int64_t
history_get_time(const TimelineEvent *event)
{
	return event->is_restored ? MIN(event->at_ms, history.began_ms + history.offset_ms)
	                          : event->at_ms + history.offset_ms;
}

void
history_sum_up(int64_t from_ms, int64_t step_ms, unsigned n, int64_t (*steps)[N_FIGURES])
{
	int64_t first_of_run = (history.began_ms + history.offset_ms) / MINUTE_MS;

	for (unsigned i = 0; i < history.minutes->len; i++) {
		const Minute *minute = &g_array_index(history.minutes, Minute, i);
		int64_t       middle_ms = minute->number * MINUTE_MS + MINUTE_MS / 2 - from_ms;

		if (middle_ms >= 0 && middle_ms < n * step_ms &&
		    (i >= history.n_restored || minute->number <= first_of_run))
			figures_add(steps[middle_ms / step_ms], minute->figures);
	}
}

static Minute *
get_present_minute(void)
{
	GArray *minutes = history.minutes;
	Minute  next = {.number = (vmq_now_ms() + history.offset_ms) / MINUTE_MS};

	if (minutes->len == history.n_restored ||
	    g_array_index(minutes, Minute, minutes->len - 1).number != next.number)
		g_array_append_val(minutes, next);
	if (minutes->len > PAST_MINUTES) {
		g_array_remove_index(minutes, 0);
		history.n_restored -= history.n_restored > 0;
	}
	return &g_array_index(minutes, Minute, minutes->len - 1);
}

static void
add_to_minute(const Sample *before, Sample *sample)
{
	/* The time in which the process stood still is a gap. */
	int64_t span_ms = MIN(sample->at_ms - before->at_ms, 2 * SPAN_MS);
	int64_t waiting = (int64_t) queue_get_totals().n + sys_get_value("messages/inflight");
	int64_t figures[N_FIGURES] = {[FIGURE_MEASURED_MS] = span_ms, [FIGURE_WAITING] = waiting};

	for (unsigned i = 0; i < G_N_ELEMENTS(values); i++)
		figures[values[i].figure] = values[i].kind == VALUE_NOW
		                                    ? sample->values[i] * span_ms
		                                    : sample->values[i] - before->values[i];
	sample->span_ms = span_ms;
	figures[FIGURE_DROPPED] = (int64_t) (sample->n_lost - before->n_lost);
	figures_add(get_present_minute()->figures, figures);
}

static void
save(bool is_running)
{
	Past past = {.events = timeline_copy(),
	             .minutes = g_array_copy(history.minutes),
	             .offset_ms = history.offset_ms,
	             .saved_ms = clock_wall_ms(),
	             .is_running = is_running};

	past_file_write(g_memdup2(&past, sizeof(past)));
}

static void
take_sample(void)
{
	Sample *sample = get_sample(history.n++);

	g_clear_pointer(&history.survey, survey_free);
	*sample = (Sample){.at_ms = vmq_now_ms()};
	sample->n_lost = losses_count_dropped();
	for (unsigned i = 0; i < G_N_ELEMENTS(values); i++)
		sample->values[i] = sys_get_value(values[i].topic);
	if (history_follow_clock())
		add_to_minute(get_sample(history.n - 2), sample);
}

static void
on_sample_of_node(JsonObject *line, void *data)
{
	Sample *sample = data;

	if (!line_is(line, "sample"))
		return;
	sample->n_nodes++;
	for (unsigned i = 0; i < G_N_ELEMENTS(values); i++) {
		int64_t value = CLAMP(line_number(line, values[i].member), 0, INT32_MAX);

		sample->of_cluster[i] += value;
		if (values[i].figure == FIGURE_CLIENT_MS)
			g_array_index(history.minutes, Minute, history.minutes->len - 1)
				.figures[FIGURE_CLUSTER_CLIENT_MS] += value * sample->span_ms;
	}
}

static void
on_tick(G_GNUC_UNUSED void *unused)
{
	take_sample();
	if (core.node_id != NULL && history_has_begun()) {
		history.survey = survey_new(VMQ_ASK_INTERNAL, "own-sample", NULL);
		survey_set_callbacks(history.survey, on_sample_of_node, NULL,
		                     get_sample(history.n - 1));
	}
	if (past_file_is_due(timeline_take_news(), vmq_now_ms()))
		save(true);
	vmq_timer_set(history.timer, SPAN_MS);
}

static int64_t
get_value(unsigned i, const Sample *before, const Sample *sample)
{
	int64_t added = sample->values[i] - before->values[i];

	if (values[i].kind == VALUE_NOW)
		return sample->values[i];
	if (values[i].kind == VALUE_ADDED)
		return added;
	return rate_per_second(added, sample->at_ms - before->at_ms);
}

static void
put_cluster(VmqAnswer *answer, const Sample *sample)
{
	vmq_answer_number(answer, "cluster_nodes", sample->n_nodes);
	for (unsigned i = 0; i < G_N_ELEMENTS(values); i++) {
		g_autofree char *member = g_strconcat("cluster_", values[i].member, NULL);

		if (values[i].kind != VALUE_ADDED)
			vmq_answer_number(answer, member, sample->of_cluster[i]);
	}
}

static VmqAnswerState
run_history(void *unused, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	(void) unused;
	(void) request;
	(void) position;
	for (unsigned i = history.n > N_KEPT ? history.n - N_KEPT : 1; i < history.n; i++) {
		const Sample *before = get_sample(i - 1), *sample = get_sample(i);

		vmq_answer_line(answer, "history");
		vmq_answer_number(answer, "ago_s", (vmq_now_ms() - sample->at_ms) / 1000);
		for (unsigned k = 0; k < G_N_ELEMENTS(values); k++)
			vmq_answer_number(answer, values[k].member, get_value(k, before, sample));
		if (sample->n_nodes > 1)
			put_cluster(answer, sample);
	}
	return VMQ_ANSWER_DONE;
}

/* Clients are counted now, or one that has moved since the sample would count at two nodes. */
static VmqAnswerState
run_own_sample(G_GNUC_UNUSED void *unused, G_GNUC_UNUSED const VmqRequest *request,
               VmqAnswer *answer, G_GNUC_UNUSED uint64_t *position)
{
	const Sample *before = get_sample(MAX(history.n, 2) - 2), *last = get_sample(history.n - 1);

	if (!history_has_begun())
		return VMQ_ANSWER_DONE;
	vmq_answer_line(answer, "sample");
	for (unsigned i = 0; i < G_N_ELEMENTS(values); i++)
		vmq_answer_number(answer, values[i].member,
		                  values[i].kind == VALUE_NOW ? sys_get_value(values[i].topic)
		                                              : get_value(i, before, last));
	return VMQ_ANSWER_DONE;
}

static const VmqCommand commands[] = {
	{.name = "history",
         .help = "lists how many clients and messages there were in the last five minutes",
         .run = run_history},
	{.name = "own-sample",
         .help = "a node's present load",
         .flags = VMQ_COMMAND_INTERNAL,
         .run = run_own_sample},
	{.name = NULL},
};

void
history_start(void)
{
	vmq_commands_add(NULL, commands, NULL);
	history.timer = vmq_timer_new(on_tick, NULL);
	history.minutes = g_array_new(FALSE, FALSE, sizeof(Minute));
	history.offset_ms = clock_wall_ms() - clock_monotonic_ms();
	on_tick(NULL);
	damage_start();
	aside_start();
}

void
vmq_history_open(const char *folder)
{
	Past *past = past_file_open(folder, vmq_now_ms());

	while (past->events->len > 0)
		timeline_prepend(g_ptr_array_steal_index(past->events, past->events->len - 1));
	g_array_prepend_vals(history.minutes, past->minutes->data, past->minutes->len);
	history.n_restored = past->minutes->len;
	history.unended_ms = past->is_running ? past->saved_ms : 0;
	past_free(past);
	damage_open(folder);
	aside_open(folder);
}

static const char *
get_name(void)
{
	return core.node_id != NULL ? core.node_id : "the broker";
}

void
history_begin_run(void)
{
	g_autoptr(GDateTime) saved = g_date_time_new_from_unix_utc(history.unended_ms / 1000);
	g_autofree char *time = g_date_time_format(saved, "%F %R UTC");

	history.began_ms = vmq_now_ms();
	if (history.unended_ms != 0)
		vmq_timeline_add(VMQ_EVENT_RUN, VMQ_LOG_ERROR, "crash", 0,
		                 "the last run of %s ended without a recorded stop (crash, kill or "
		                 "power cut); its last record is from %s",
		                 get_name(), time);
	vmq_timeline_add(VMQ_EVENT_RUN, VMQ_LOG_INFO, "start", 0, "%s has started, version %s",
	                 get_name(), PACKAGE_VERSION);
	timeline_take_news();
	save(true);
}

void
vmq_history_close(void)
{
	const char *text;

	if (g_str_equal(hold_get(&text), "disk_hung"))
		return;
	if (history.began_ms != 0) {
		take_sample();
		save(false);
	}
	past_file_close();
	damage_close();
	aside_close();
}

void
history_stop(void)
{
	vmq_timeline_add(VMQ_EVENT_RUN, VMQ_LOG_INFO, "stop", 0, "%s has stopped", get_name());
	vmq_history_close();
	damage_stop();
	history.began_ms = 0;
	g_clear_pointer(&history.survey, survey_free);
	g_clear_pointer(&history.minutes, g_array_unref);
	g_clear_pointer(&history.timer, vmq_timer_free);
}
