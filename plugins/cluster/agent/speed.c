/* SPDX-License-Identifier: Apache-2.0 */
/* speed.c - finds out whether this node's disk is much slower than those of the other members */
#include "agent/speed.h"

/* A *probe* is a timed test write. Below this time it is quick, however fast other disks are. */
#define QUICK_MS 100

/* A slow disk's probe takes at least SLOW_MS, and SLOW_FACTOR times as long as on most nodes. */
#define SLOW_MS     300
#define SLOW_FACTOR 8

/* A probe is also quick if it takes less than this multiple of the other nodes' median time. */
#define QUICK_FACTOR 4

/* After its own probe, a node waits this long for the results of the others. */
#define COMPARE_MS 1000

#define LEAST_PAUSE_MS 1000  /* The shortest pause between two probes. */
#define MOST_PAUSE_MS  10000 /* The longest pause between two probes. */

/* The pause after a probe is this multiple of its duration, so that probes add little load. */
#define PAUSE_FACTOR 8

/* A disk that is still slow after this time is reported to the operator (SPEED_LASTING). */
#define LASTING_MS 3000

/* To recover, a slow disk must be quick for as long as it was slow, but for at most this time. */
#define PROBATION_MS  5000
#define MAX_DOUBLINGS 6 /* Each relapse doubles the time to recover, up to this many times. */

/* It is a *relapse* if a disk is slow again within this time after it has recovered. */
#define RELAPSE_MS 600000

/* `n` other live members can probe their disks, and `n_asking` of them ask us for a probe. */
typedef struct {
	unsigned n, n_asking;
	/* The disks that are faster than ours by QUICK_FACTOR, and those faster by SLOW_FACTOR. */
	unsigned n_quicker, n_much_quicker;
} Others;

static Others
count_others(const Roster *roster, const Map *map, int64_t own_ms)
{
	Others others = {0};

	for (unsigned i = 0; i < map->n_members; i++) {
		const Contact *contact = roster_find_member(roster, map, map->members[i].disk);

		if (contact == NULL || contact->hello.probe_ms == 0)
			continue;
		others.n++;
		others.n_asking += (contact->hello.flags & HELLO_ASKS_FOR_PROBE) != 0;
		others.n_quicker += contact->hello.probe_ms <= own_ms / QUICK_FACTOR;
		others.n_much_quicker += contact->hello.probe_ms <= own_ms / SLOW_FACTOR;
	}
	return others;
}

static bool
asks(const Speed *speed)
{
	return speed->step != SPEED_RESTING && speed->took_ms >= QUICK_MS;
}

static void
set_step(Speed *speed, SpeedStep next, int64_t next_ms)
{
	g_assert(next == SPEED_RESTING ? speed->step != next : next == speed->step + 1);
	speed->step = next;
	speed->next_ms = next_ms;
}

static void
note_slow(Speed *speed, int64_t now_ms)
{
	bool is_relapse = speed->changed_ms != 0 && now_ms - speed->changed_ms < RELAPSE_MS;

	speed->recovered_ms = 0;
	if (speed->verdict == SPEED_NORMAL) {
		speed->n_relapses = is_relapse ? MIN(speed->n_relapses + 1, MAX_DOUBLINGS) : 0;
		speed->verdict = SPEED_SLOW;
		speed->changed_ms = now_ms;
	} else if (speed->began_ms + speed->took_ms - speed->changed_ms >= LASTING_MS) {
		speed->verdict = SPEED_LASTING;
	}
}

static void
note_quick(Speed *speed, int64_t now_ms)
{
	if (speed->verdict == SPEED_NORMAL)
		return;
	if (speed->recovered_ms == 0)
		speed->recovered_ms = now_ms;

	int64_t probation_ms = MIN(speed->recovered_ms - speed->changed_ms, PROBATION_MS);

	if (now_ms - speed->recovered_ms < probation_ms << speed->n_relapses)
		return;
	speed->verdict = SPEED_NORMAL;
	speed->changed_ms = now_ms;
}

/* Schedules the next probe. A disk that has just become slow is probed soon, as it may recover. */
static void
rest(Speed *speed, bool is_quick, int64_t now_ms)
{
	if (is_quick)
		note_quick(speed, now_ms);
	else
		speed->recovered_ms = 0;

	int64_t pause_ms = PAUSE_FACTOR * speed->took_ms;

	if (speed->verdict != SPEED_NORMAL && !is_quick)
		pause_ms = (now_ms - speed->changed_ms) / 4;
	set_step(speed, SPEED_RESTING, now_ms + CLAMP(pause_ms, LEAST_PAUSE_MS, MOST_PAUSE_MS));
}

static void
judge(Speed *speed, Others others, int64_t now_ms)
{
	if (speed->took_ms >= SLOW_MS && 2 * others.n_much_quicker > others.n)
		note_slow(speed, now_ms);
	if (speed->step == SPEED_COMPARING && now_ms >= speed->next_ms)
		rest(speed, 2 * others.n_quicker <= others.n, now_ms);
	else if (speed->step == SPEED_PROBING && !speed->is_probing && asks(speed))
		set_step(speed, SPEED_COMPARING, now_ms + COMPARE_MS);
	else if (speed->step == SPEED_PROBING && !speed->is_probing)
		rest(speed, true, now_ms);
}

static bool
has_answer(const Speed *speed)
{
	return speed->asked_ms != 0 && !speed->is_probing && speed->ended_ms >= speed->asked_ms;
}

bool
speed_update(Speed *speed, const Roster *roster, const Map *map, bool is_waiting)
{
	int64_t now_ms = roster->now_ms;

	if (speed->is_probing)
		speed->took_ms = now_ms - speed->began_ms;

	Others others = count_others(roster, map, speed->took_ms);

	if (others.n_asking == 0)
		speed->asked_ms = 0;
	else if (speed->asked_ms == 0)
		speed->asked_ms = now_ms;
	if (speed->step != SPEED_RESTING)
		judge(speed, others, now_ms);

	bool is_due = speed->step == SPEED_RESTING && now_ms >= speed->next_ms &&
	              (speed->verdict != SPEED_NORMAL || (is_waiting && others.n > 0));
	bool owes_answer = speed->asked_ms != 0 && speed->step == SPEED_RESTING &&
	                   (!has_answer(speed) || now_ms - speed->ended_ms >= MOST_PAUSE_MS);

	if (is_due)
		set_step(speed, SPEED_PROBING, 0);
	if (speed->is_probing || (!is_due && !owes_answer))
		return false;
	speed->is_probing = true;
	speed->began_ms = now_ms;
	speed->took_ms = 0;
	return true;
}

void
speed_note_probe(Speed *speed, int64_t took_ms, int64_t now_ms)
{
	g_assert(speed->is_probing);
	speed->is_probing = false;
	speed->took_ms = took_ms;
	speed->ended_ms = now_ms;
}

uint64_t
speed_get_flags(const Speed *speed)
{
	return (asks(speed) ? HELLO_ASKS_FOR_PROBE : 0) |
	       (speed->verdict >= SPEED_SLOW ? HELLO_DISK_IS_SLOW : 0) |
	       (speed->verdict == SPEED_LASTING ? HELLO_DISK_STAYS_SLOW : 0);
}

uint32_t
speed_get_answer(const Speed *speed)
{
	return has_answer(speed) ? (uint32_t) speed->took_ms : HELLO_NOT_PROBED;
}
