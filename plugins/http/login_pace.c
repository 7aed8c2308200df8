/* SPDX-License-Identifier: Apache-2.0 */
/* login_pace.c - decides when the password of a login may be checked */
#include "login_pace.h"

#include <vibemq/log.h>
#include <vibemq/loop.h>
#include <vibemq/metrics.h>

typedef struct LoginLane {
	GQueue    waiting;   /* of LoginTurn; empty unless n_charged is LOGIN_PACE_BURST */
	unsigned  n_charged; /* attempts that the timer has not yet written off */
	VmqTimer *timer;     /* it is set while n_charged is not 0 */
} Lane;

static struct {
	GHashTable *lanes; /* by user; "", which is no user's name, for unknown browsers */
	unsigned    delay_ms;
	VmqCounter  delayed, crowded_out;
} pace;

/* ---- fairness ---- */

static int
count_common_levels(const LoginTurn *a, const LoginTurn *b)
{
	int n = 0;

	while (n < N_SOURCE_LEVELS && g_str_equal(a->source[n], b->source[n]))
		n++;
	return n;
}

static int
compare_closeness(gconstpointer a, gconstpointer b, gpointer served)
{
	return count_common_levels(a, served) - count_common_levels(b, served);
}

/* The newest turn of the source that has most, compared level by level. */
static LoginTurn *
find_greediest(const Lane *lane)
{
	LoginTurn *found = NULL;
	uint8_t    most[N_SOURCE_LEVELS] = {0};

	for (const GList *one = lane->waiting.head; one != NULL; one = one->next) {
		uint8_t n[N_SOURCE_LEVELS] = {0};

		for (const GList *other = lane->waiting.head; other != NULL; other = other->next)
			for (int i = count_common_levels(one->data, other->data); i-- > 0;)
				n[i]++;
		if (memcmp(n, most, sizeof(n)) >= 0) {
			memcpy(most, n, sizeof(n));
			found = one->data;
		}
	}
	return found;
}

/* ---- lanes ---- */

static void
serve(Lane *lane)
{
	while (lane->waiting.length > 0 && lane->n_charged < LOGIN_PACE_BURST) {
		LoginTurn *turn = g_queue_pop_head(&lane->waiting);

		/* The sort is stable, so it only sends the turns of this source to the end. */
		g_queue_sort(&lane->waiting, compare_closeness, turn);
		if (pace.delay_ms != 0 && lane->n_charged++ == 0)
			vmq_timer_set(lane->timer, pace.delay_ms);
		turn->on_turn(turn);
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

	g_queue_push_tail(&lane->waiting, turn);
	serve(lane);
	if (lane->waiting.length == 0)
		return;
	vmq_counter_add(pace.delayed, 1);
	vmq_warn_limited(
		60000, "http",
		"logins at the console wait for failed_login_delay, such as that of "
		"user=%s: somebody may be guessing passwords; \"vibemqctl refused\" shows who",
		turn->source[SOURCE_USER]);
	if (lane->waiting.length > LOGIN_PACE_MAX_WAITING) {
		LoginTurn *greediest = find_greediest(lane);

		login_pace_leave(greediest);
		vmq_counter_add(pace.crowded_out, 1);
		greediest->on_crowded_out(greediest);
	}
}

void
login_pace_refund(const LoginTurn *turn)
{
	write_off(turn->lane);
}

void
login_pace_leave(LoginTurn *turn)
{
	g_queue_remove(&turn->lane->waiting, turn);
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
