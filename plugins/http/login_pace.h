/* SPDX-License-Identifier: Apache-2.0 */
/*
 * login_pace.h - decides when the password of a login may be checked
 *
 * A lane lets LOGIN_PACE_BURST attempts begin at once, and then one per delay. An attempt is charged
 * before its check, so guesses gain nothing by running in parallel or by leaving early. A right password
 * gets its charge back. All unknown browsers share one lane, whatever their names and addresses are. The
 * known browsers of each user have another one, which a stranger cannot enter.
 *
 * Of the attempts that must wait, the source with the fewest waiting and lately failed ones goes first, and
 * the one with the most is crowded out. A source has several levels, and each one only divides the share of
 * the level above it. So a forged level takes nothing from other networks.
 *
 * Memory: the caller owns the turns. There is at most one lane for each user of the console.
 * Threads: control.
 */
#pragma once

#include <vibemq/types.h>

#define LOGIN_PACE_BURST 5

/* In one lane. They keep their connections, of which the server has 100. */
#define LOGIN_PACE_MAX_WAITING 25

typedef enum { SOURCE_NETWORK, SOURCE_FORWARDED, SOURCE_USER, N_SOURCE_LEVELS } SourceLevel;

typedef struct LoginTurn LoginTurn;
struct LoginTurn {
	char *source[N_SOURCE_LEVELS];

	/* One of them is called, perhaps at once. Only on_crowded_out() may free the turn. */
	void (*on_turn)(LoginTurn *turn);
	void (*on_crowded_out)(LoginTurn *turn);

	/* Private. */
	struct LoginLane *lane;
	enum { TURN_WAITING, TURN_CHECKING, TURN_ENDED } state;
	unsigned hashes[N_SOURCE_LEVELS]; /* of `source` */
};

void login_pace_start(void);
void login_pace_set_delay(unsigned delay_ms); /* 0: nobody waits */
void login_pace_stop(void);                   /* when no turn is left */

/* `known_user` NULL: the browser is unknown. */
void login_pace_enter(LoginTurn *turn, const char *known_user);
void login_pace_refund(LoginTurn *turn); /* after on_turn(): it was no wrong guess */
void login_pace_reject(LoginTurn *turn); /* after on_turn(): it was one */
void
login_pace_leave(LoginTurn *turn); /* before the turn is freed; an open check counts as wrong */
