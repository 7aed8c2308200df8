/* SPDX-License-Identifier: Apache-2.0 */
/*
 * withdraw_steps.h - the internal commands that each node runs for "withdraw" (withdraw.h)
 *
 * "withdraw-watch" runs until it is cancelled. Meanwhile the node records which sessions move between
 * nodes (session/storage/movers.h).
 *
 * "withdraw-settle" ends when the messages that were on their way from this node at its start have
 * arrived. Its line "settled" has `returns`, a number that rises whenever a job goes back to its shared
 * subscription, or a member or a group's queue moves.
 *
 * "withdraw-sift" counts the matching messages, and with `remove` withdraws them. It ends when the
 * journal is safe. `what` selects the sessions:
 *
 *   all      All that do not move. A line "mover" names each that has moved since the watch began.
 *   movers   Those that `keys` names. Each gets a line "mover", with `sifted` if it is at rest here,
 *            or has left without a matching message.
 *   groups   The queues and the members of shared subscriptions, and dead letters.
 *
 * Each queue with matches gets a line "withdrawn". A line "failed" reports what was left out, as an
 * error would keep the later workers from their part.
 *
 * Threads: each worker.
 */
#pragma once

#include <vibemq/control.h>

/* How long "withdraw" waits for progress of messages between nodes, for sessions that move, or for jobs. */
#define WITHDRAW_PATIENCE_S 10

extern const VmqCommand withdraw_step_commands[];
