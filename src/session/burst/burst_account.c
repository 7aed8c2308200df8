/* SPDX-License-Identifier: Apache-2.0 */
/* burst_account.c - the room that one kind of messages has in a burst */
#include "session/burst/burst_account.h"

#include <glib.h>

bool
burst_account_allows(const Account *self, uint64_t bytes, bool is_reading)
{
	return (self->bytes > 0 || (self->state == ACCOUNT_CLOSED && is_reading)) &&
	       (bytes <= self->allowance || bytes > self->debt);
}

void
burst_account_charge(Account *self, uint64_t bytes, bool may_grow)
{
	if (bytes > self->allowance && !may_grow)
		self->debt += bytes;
	else if (self->state == ACCOUNT_OPEN || !may_grow)
		self->allowance -= MIN(self->allowance, bytes);
	self->bytes += bytes;
}

void
burst_account_release(Account *self, uint64_t bytes, bool lacks_memory)
{
	uint64_t earned = self->state == ACCOUNT_SHRINKING || lacks_memory ? bytes / 4 * 3 : bytes;
	uint64_t repaid = MIN(self->debt, earned / 2);

	g_assert(bytes <= self->bytes);
	self->bytes -= bytes;
	self->debt -= repaid;
	self->allowance += earned - repaid;
}
