/* SPDX-License-Identifier: Apache-2.0 */
/* pause.c - the reasons why the broker does not read from a client */
#include "net/pause.h"

#include "base/container.h"
#include "core/memory/memory.h"
#include "net/pings.h"
#include "run/worker.h"

/* The watch looks at a slowed client in this interval. */
#define WATCH_MS 250

/* A client counts as slowed for this time after it was last seen paused. */
#define SLOWED_MS 1000

/*
 * The watch checks in this interval whether the client has gone. Most pauses are shorter, so a
 * client that closes its connection after each burst is still slowed.
 */
#define GONE_CHECK_MS 2000

/* A throttle has room for about one more read. More could push others' messages out of a spool. */
#define UNTHROTTLED_BYTES ((size_t) 64 * 1024)

typedef struct {
	const char *name; /* for operators; NULL: the name of the throttle */

	/* The pause ends if the client has gone and left at most this much unread. 0: it stays. */
	size_t gone_bytes;

	bool runs_keep_alive; /* the client itself is the cause, so it can time out */
	bool slows;           /* pings are answered, and the client is shown as throttled */
} PauseRules;

static const PauseRules rules[PAUSE_N_REASONS] = {
	[PAUSE_THROTTLED] = {.slows = true, .gone_bytes = UNTHROTTLED_BYTES},
	[PAUSE_RATE] = {.name = "rate", .slows = true, .gone_bytes = SIZE_MAX},
	/* A client that has gone asks the gate again, and may have to wait again. */
	[PAUSE_GATE] = {.name = "gate", .slows = true, .gone_bytes = SIZE_MAX},
	[PAUSE_RIGHTS] = {.name = "rights", .slows = true},
	[PAUSE_DISK] = {.name = "disk_full", .slows = true},
	[PAUSE_UNREAD] = {.name = "unread", .runs_keep_alive = true},
	[PAUSE_MEMORY] = {.name = "memory"},
	[PAUSE_JOURNAL] = {.name = "connack"},
	[PAUSE_HELD] = {.name = "held"},
	[PAUSE_SUBACK] = {.name = "suback"},
	[PAUSE_TAPS] = {.name = "taps"},
	[PAUSE_TURN] = {.name = "turn"},
	[PAUSE_STOP] = {.name = "stop"},
};

G_STATIC_ASSERT(PAUSE_N_REASONS <= 8 * sizeof(PauseSet));

struct PauseWatch {
	const PauseSet *set;
	VmqStream      *stream;
	const PauseOps *ops;
	void           *owner;
	const char     *last_cause;    /* of the slowing pause that ended last */
	int64_t         ended_ms;      /* when that pause ended */
	Timer           timer;         /* runs while the client counts as slowed */
	int64_t         slowed_ms;     /* when a slowing reason was last seen to hold */
	int64_t         gone_check_ms; /* when pause_check_gone() is due */
	Pings           pings;
	uint16_t        keep_alive_s;
	bool            is_gone;
};

/* ---- slowed clients ---- */

bool
pause_is_slowed(const PauseWatch *watch)
{
	return watch != NULL && watch->timer.place != 0;
}

bool
pause_has_just_ended(const PauseWatch *watch)
{
	return watch != NULL && watch->ended_ms == vmq_now_ms();
}

bool
pause_is_exempt(const PauseWatch *watch)
{
	return watch != NULL && watch->is_gone && !memory_is_short();
}

void
pause_check_gone(PauseWatch *watch)
{
	if (watch == NULL)
		return;
	watch->gone_check_ms = vmq_now_ms() + GONE_CHECK_MS;
	watch->is_gone = stream_ends_within(watch->stream, SIZE_MAX);
	if (!pause_is_exempt(watch))
		return;
	for (PauseReason reason = 0; reason < PAUSE_N_REASONS; reason++)
		if (rules[reason].gone_bytes != 0 &&
		    stream_ends_within(watch->stream, rules[reason].gone_bytes))
			watch->ops->resume(watch->owner, reason);
}

static void
answer_pings(PauseWatch *watch)
{
	unsigned n =
		pings_look(&watch->pings, watch->stream, watch->keep_alive_s, watch->slowed_ms);

	while (n-- > 0)
		watch->ops->send_pingresp(watch->owner);
}

bool
pause_take_answered_ping(PauseWatch *watch)
{
	if (watch == NULL || watch->pings.n_answered == 0)
		return false;
	watch->pings.n_answered--;
	return true;
}

static void
on_timer(Timer *timer)
{
	PauseWatch *watch = container_of(timer, PauseWatch, timer);

	for (PauseReason reason = 0; reason < PAUSE_N_REASONS; reason++)
		if (pause_has(*watch->set, reason) && rules[reason].slows)
			watch->slowed_ms = vmq_now_ms();
	if (vmq_now_ms() - watch->slowed_ms >= SLOWED_MS)
		return;
	worker_set_timer(worker_here(), timer, vmq_now_ms() + WATCH_MS);
	if (vmq_now_ms() >= watch->gone_check_ms)
		pause_check_gone(watch);
	else
		answer_pings(watch);
}

static void
note_slowed(PauseWatch *watch)
{
	g_assert(watch != NULL);
	watch->slowed_ms = vmq_now_ms();
	if (pause_is_slowed(watch))
		return;
	watch->gone_check_ms = vmq_now_ms() + GONE_CHECK_MS;
	pings_begin(&watch->pings, watch->keep_alive_s);
	worker_set_timer(worker_here(), &watch->timer, vmq_now_ms() + WATCH_MS);
}

PauseWatch *
pause_watch_new(const PauseSet *set, VmqStream *stream, uint16_t keep_alive_s, const PauseOps *ops,
                void *owner)
{
	PauseWatch *watch = g_new(PauseWatch, 1);

	*watch = (PauseWatch){.set = set,
	                      .stream = stream,
	                      .ops = ops,
	                      .owner = owner,
	                      .timer.func = on_timer,
	                      .keep_alive_s = keep_alive_s};
	return watch;
}

void
pause_watch_stop(PauseWatch *watch)
{
	if (watch != NULL)
		worker_stop_timer(worker_here(), &watch->timer);
}

void
pause_watch_free(PauseWatch *watch)
{
	g_assert(!pause_is_slowed(watch));
	g_free(watch);
}

/* ---- all clients ---- */

static const char *
get_name(const PauseWatch *watch, PauseReason reason)
{
	if (rules[reason].name != NULL || !pause_is_slowed(watch))
		return rules[reason].name;
	return watch->ops->get_throttle_name(watch->owner);
}

bool
pause_needs_watch(PauseReason reason)
{
	return rules[reason].slows;
}

void
pause_begin(PauseSet *set, VmqStream *stream, PauseWatch *watch, PauseReason reason)
{
	set->bits |= (uint16_t) (1U << reason);
	vmq_stream_set_reading(stream, false);
	if (rules[reason].slows)
		note_slowed(watch);
}

bool
pause_end(PauseSet *set, VmqStream *stream, PauseWatch *watch, PauseReason reason)
{
	if (pause_has(*set, reason) && rules[reason].slows) {
		watch->last_cause = get_name(watch, reason);
		watch->ended_ms = vmq_now_ms();
	}
	set->bits &= (uint16_t) ~(1U << reason);
	if (!pause_has_any(*set))
		vmq_stream_set_reading(stream, true);
	return !rules[reason].runs_keep_alive;
}

bool
pause_stops_keep_alive(PauseSet set)
{
	if (G_LIKELY(!pause_has_any(set)))
		return false;
	for (PauseReason reason = 0; reason < PAUSE_N_REASONS; reason++)
		if (pause_has(set, reason) && !rules[reason].runs_keep_alive)
			return true;
	return false;
}

const char *
pause_get_cause(PauseSet set, const PauseWatch *watch)
{
	for (PauseReason reason = 0; reason < PAUSE_N_REASONS; reason++)
		if (pause_has(set, reason))
			return get_name(watch, reason);
	return pause_is_slowed(watch) ? watch->last_cause : NULL;
}
