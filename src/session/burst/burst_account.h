/* SPDX-License-Identifier: Apache-2.0 */
/*
 * burst_account.h - the room that one kind of messages has in a burst (burst.h)
 *
 * Each kind has its own time, so a stream with QoS 0 does not close the queue. A zeroed account is open and empty.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

typedef enum {
	ACCOUNT_OPEN,
	ACCOUNT_CLOSED, /* from limits.max_burst_time on: new messages get the room that is freed */
	ACCOUNT_SHRINKING, /* that was not enough: they get three quarters of it */
} AccountState;

typedef struct {
	AccountState state;
	uint64_t     bytes;     /* by burst_memory_weigh() */
	int64_t      since_ms;  /* since then it has held messages without a break */
	uint64_t     allowance; /* what may join a backlog that must not grow */

	/*
	 * Small messages would use up the allowance before it suffices for a large one. So a message may also borrow room,
	 * if it is larger than this debt. Half of the new allowance pays the debt back.
	 */
	uint64_t debt;
} Account;

/* For a backlog that must not grow. One that has had to shrink does not begin again. */
bool burst_account_allows(const Account *self, uint64_t bytes, bool is_reading);

void burst_account_charge(Account *self, uint64_t bytes, bool may_grow);
void burst_account_release(Account *self, uint64_t bytes, bool lacks_memory);
