/* SPDX-License-Identifier: Apache-2.0 */
/* login_pace.c - decides when the password of a login may be checked */
#include "login_pace.h"

#include <vibemq/hash.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>
#include <vibemq/metrics.h>

/* So many wrong guesses of a lane count against their sources. */
#define REMEMBERED 100

typedef struct LoginLane {
	GQueue    waiting;   /* of LoginTurn; empty unless n_charged is LOGIN_PACE_BURST */
	unsigned  n_charged; /* attempts that the timer has not yet written off */
	unsigned  n_checking;
	VmqTimer *timer; /* it is set while n_charged is not 0 */
	uint64_t  n_failed;
	unsigned  failed[REMEMBERED][N_SOURCE_LEVELS]; /* a ring of the last ones' `hashes` */
} Lane;

static struct {
	GHashTable *lanes; /* by user; "", which is no user's name, for unknown browsers */
	unsigned    delay_ms;
	VmqCounter  delayed, crowded_out;
} pace;

/* ---- fairness ---- */

/* An attempt counts at each level at which it shares the source. A higher level outweighs all lower ones. */
static uint64_t
weigh_one(const unsigned *own, const unsigned *other)
{
	uint64_t weight = 0;

	for (int i = 0; i < N_SOURCE_LEVELS && own[i] == other[i]; i++)
		weight += UINT64_C(1) << 16 * (N_SOURCE_LEVELS - 1 - i);
	return weight;
}

/* How many attempts of this turn's source wait, or have lately failed. */
static uint64_t
weigh(const Lane *lane, const LoginTurn *turn)
{
	uint64_t weight = 0;

	for (const GList *other = lane->waiting.head; other != NULL; other = other->next)
		weight += weigh_one(turn->hashes, ((const LoginTurn *) other->data)->hashes);
	for (unsigned i = 0; i < MIN(lane->n_failed, REMEMBERED); i++)
		weight += weigh_one(turn->hashes, lane->failed[i]);
	return weight;
}

typedef enum { OLDEST_OF_LIGHTEST, NEWEST_OF_HEAVIEST } Choice;

static LoginTurn *
take_turn(Lane *lane, Choice choice)
{
	LoginTurn *found = NULL;
	uint64_t   best = 0;

	for (const GList *one = lane->waiting.head; one != NULL; one = one->next) {
		uint64_t weight = weigh(lane, one->data);

		if (found == NULL ||
		    (choice == OLDEST_OF_LIGHTEST ? weight < best : weight >= best)) {
			found = one->data;
			best = weight;
		}
	}
	g_queue_remove(&lane->waiting, found);
	return found;
}

/* ---- lanes ---- */

static void
serve(Lane *lane)
{
	while (lane->waiting.length > 0 && lane->n_charged < LOGIN_PACE_BURST) {
		LoginTurn *turn = take_turn(lane, OLDEST_OF_LIGHTEST);

		turn->state = TURN_CHECKING;
		lane->n_checking++;
		if (pace.delay_ms != 0 && lane->n_charged++ == 0)
			vmq_timer_set(lane->timer, pace.delay_ms);
		turn->on_turn(turn);
	}
}

/* Until a charge is known to be for a wrong password, a crowd may consist of right ones. */
static bool
has_wrong_guess(const Lane *lane)
{
	return lane->n_charged > lane->n_checking;
}

static void
crowd_out(Lane *lane)
{
	while (lane->waiting.length > LOGIN_PACE_MAX_WAITING && has_wrong_guess(lane)) {
		LoginTurn *turn = take_turn(lane, NEWEST_OF_HEAVIEST);

		turn->state = TURN_ENDED;
		vmq_counter_add(pace.crowded_out, 1);
		turn->on_crowded_out(turn);
	}
}

static void
write_off(Lane *lane)
{
	lane->n_charged -= lane->n_charged > 0;
	serve(lane);
}

static void
on_timer(void *data)
{
	Lane *lane = data;

	crowd_out(lane);
	write_off(lane);
	if (lane->n_charged > 0)
		vmq_timer_set(lane->timer, pace.delay_ms);
}

static void
lane_free(void *data)
{
	Lane *lane = data;

	g_assert(lane->waiting.length == 0);
	vmq_timer_free(lane->timer);
	g_free(lane);
}

static Lane *
get_lane(const char *user)
{
	Lane *lane = g_hash_table_lookup(pace.lanes, user);

	if (lane == NULL) {
		lane = g_new0(Lane, 1);
		lane->timer = vmq_timer_new(on_timer, lane);
		g_hash_table_insert(pace.lanes, g_strdup(user), lane);
	}
	return lane;
}

void
login_pace_enter(LoginTurn *turn, const char *known_user)
{
	Lane *lane = turn->lane = get_lane(known_user != NULL ? known_user : "");

	for (int i = 0; i < N_SOURCE_LEVELS; i++)
		turn->hashes[i] = vmq_str_hash(turn->source[i]);
	turn->state = TURN_WAITING;
	g_queue_push_tail(&lane->waiting, turn);
	serve(lane);
	if (lane->waiting.length == 0)
		return;
	vmq_counter_add(pace.delayed, 1);
	if (has_wrong_guess(lane))
		vmq_warn_limited(
			60000, "http",
			"logins at the console wait for failed_login_delay, such as that of "
			"user=%s: somebody may be guessing passwords; \"vibemqctl timeline "
			"--kind login\" shows who",
			turn->source[SOURCE_USER]);
	crowd_out(lane);
}

static void
end_check(LoginTurn *turn)
{
	g_assert(turn->state == TURN_CHECKING);
	turn->state = TURN_ENDED;
	turn->lane->n_checking--;
}

void
login_pace_refund(LoginTurn *turn)
{
	end_check(turn);
	write_off(turn->lane);
}

void
login_pace_reject(LoginTurn *turn)
{
	Lane *lane = turn->lane;

	login_pace_leave(turn);
	crowd_out(lane);
}

void
login_pace_leave(LoginTurn *turn)
{
	Lane *lane = turn->lane;

	if (turn->state == TURN_WAITING) {
		g_queue_remove(&lane->waiting, turn);
	} else if (turn->state == TURN_CHECKING) {
		end_check(turn);
		memcpy(lane->failed[lane->n_failed++ % REMEMBERED], turn->hashes,
		       sizeof(turn->hashes));
	}
}

void
login_pace_set_delay(unsigned delay_ms)
{
	GHashTableIter iter;

	if (delay_ms == pace.delay_ms)
		return;
	pace.delay_ms = delay_ms;
	g_hash_table_iter_init(&iter, pace.lanes);
	for (void *lane; g_hash_table_iter_next(&iter, NULL, &lane);)
		vmq_timer_set(((Lane *) lane)->timer, delay_ms);
}

void
login_pace_start(void)
{
	pace.lanes = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, lane_free);
	pace.delayed = vmq_counter_register("vibemq_http_logins_delayed_total",
	                                    "Logins that had to wait for failed_login_delay");
	pace.crowded_out = vmq_counter_register(
		"vibemq_http_logins_crowded_out_total",
		"Logins refused because too many waited for failed_login_delay");
}

void
login_pace_stop(void)
{
	g_clear_pointer(&pace.lanes, g_hash_table_unref);
}
