/* SPDX-License-Identifier: Apache-2.0 */
/*
 * follow.h - passes the units of the journal on to a plugin that has a follower
 *
 * Threads: control, unless a function says otherwise.
 */
#pragma once

#include <vibemq/journal.h>

/* ---- for journal.c ---- */

bool follow_exists(void);            /* a plugin may have a follower; any worker */
void follow_replay(VmqBytes unit);   /* vmq_journal_replay() */
void follow_fetch(uint64_t version); /* calls VmqFollowerOps.fetch */
void follow_stop(void);   /* the broker ends, and the thread of the commits has ended */

/* CommitOps.copy. */
void follow_take(const VmqBytes *units, size_t n, uint64_t end);

void follow_need_round(void);
bool follow_is_safe(void); /* acknowledgements wait for a follower; any worker */

/* Whether somebody needs a round, which begins now. On the thread of the commits. */
bool follow_takes_round(bool has_own_rounds);

/* ---- for rounds ---- */

/*
 * Whether so much has not reached the follower yet that a round should wait. The follower would get
 * it as fast as memory can be read, and not as fast as the network is. Any worker.
 */
bool follow_is_slow(void);

/* False: a start or a new copy waits for the present round, or for the next one. Any worker. */
bool follow_is_round_routine(void);

/*
 * The bytes that the followers take in a short time (run/delay_budget.h), or 0 if the plugin does not
 * say how far they are. Any worker. Each round measures this anew, as it may go over another link.
 */
uint64_t follow_get_budget(void);
void     follow_reset_budget(void);

/* Whether the followers that answer have got so far, as far as that is known. Any worker. */
bool follow_has_reached(uint64_t position);

/* commit_skip_disk(), and the plugin can ask for it. Control. */
void follow_skip_disk(void);
