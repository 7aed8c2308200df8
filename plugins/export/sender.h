/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sender.h - a thread of an export, which takes batches from plan.h and sends them with a driver
 *
 * Threads: these functions and the report callback run on the control thread.
 */
#pragma once

#include "common/driver.h"
#include "target_state.h"

typedef struct Sender Sender;

/* What the export's rule has done. */
typedef struct {
	int64_t time_us;
	unsigned
		n_skipped_first; /* The messages that were skipped before `has_selected` was set. */
	bool    has_selected;    /* True if a message had a result. */
} RuleWork;

/* The sender's thread reports to the control thread what has happened since its last report. */
typedef struct {
	/*
	 * The items that the thread is done with. The callback may steal them. Those that are still
	 * open are to be republished.
	 */
	GPtrArray *settled;
	RuleWork   work;

	/* The settings with which the thread worked. A reload may have replaced them since. */
	Settings *settings;

	char *error; /* Why sending has failed, or NULL if it has not. */

	/* The state of the target. TARGET_UNTRIED means that nothing new is known. */
	TargetStatus target;

	/* True if the target responds, but keeps failing on the messages that the sender has. */
	bool is_blocked;

	bool lacks_connection; /* As in its last Attempt. */
	bool suspects_threads; /* As in the Attempt that this report ends, if any. */

	/* The arrival time of the oldest item still to be sent, or INT64_MAX if there is none. */
	int64_t oldest_ms;

	/* True in the answer to sender_stop(), which has no settings. */
	bool has_stopped;
} Report;

typedef void (*SenderReport)(void *data, const Report *report);

/* Starts the export's thread with this index. It needs sender_reload() before any items. */
Sender *sender_new(unsigned index, SenderReport on_report, void *data);

/* Passes the items to the thread, which takes ownership of them. The array is empty afterwards. */
void sender_add(Sender *sender, GPtrArray *items);

/* Sets whether the thread closes its connection whenever it has nothing to send. */
void sender_set_closes_idle(Sender *sender, bool closes_idle);

/*
 * Gives the sender new settings. It waits for its running batches, and then reconnects and sends
 * the remaining items. With `interrupts`, the running batches are cancelled.
 */
void sender_reload(Sender *sender, Settings *settings, TargetState *target_state, bool interrupts);

/*
 * Tells the thread to report its running batches, drop the other items, close the driver, and then
 * report `has_stopped`. Afterwards, only this function and sender_end() may be called.
 */
void sender_stop(Sender *sender, bool interrupts);

/*
 * sender_end() tells the thread to drop its items without a report, close the driver and exit. It
 * does not wait: the sender stays in the array `ending` until its thread has finished.
 * senders_await() waits for all senders in that array, and must be called before the plugin ends.
 */
void sender_end(Sender *sender, GPtrArray *ending);
void senders_await(GPtrArray *ending);
