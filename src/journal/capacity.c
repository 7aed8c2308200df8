/* SPDX-License-Identifier: Apache-2.0 */
/* capacity.c - how much more the journal can take, as its plugin says */
#include "journal/capacity.h"

#include "journal/stall.h"

#include <stdatomic.h>

#include <internal/full_disk.h>
#include <vibemq/journal.h>

/* The answer of `more_room` may cost a system call, so it is used for so long. */
#define MORE_ROOM_MS 5

static struct {
	_Atomic bool     is_full;
	_Atomic uint64_t room, reserve; /* vmq_journal_set_room() */
	_Atomic uint64_t file_bytes;
	uint64_t (*more_room)(void *store);
} capacity = {.room = UINT64_MAX};

static _Thread_local struct {
	uint64_t more_room; /* what the plugin has said */
	int64_t  more_room_until_ms;
} mine;

static uint64_t
get_more_room(void *store)
{
	if (capacity.more_room == NULL)
		return 0;
	if (vmq_now_ms() >= mine.more_room_until_ms) {
		mine.more_room = capacity.more_room(store);
		mine.more_room_until_ms = vmq_now_ms() + MORE_ROOM_MS;
	}
	return mine.more_room;
}

bool
capacity_has_room(void *store, uint64_t needed, bool can_wait)
{
	uint64_t room = atomic_load_explicit(&capacity.room, memory_order_relaxed);

	if (!can_wait)
		needed -=
			MIN(needed, atomic_load_explicit(&capacity.reserve, memory_order_relaxed));
	return !vmq_journal_is_full() && (needed <= room || needed - room <= get_more_room(store));
}

uint64_t
capacity_get_allocated(void)
{
	return vmq_journal_is_full() ? 0 : capacity.room;
}

void
vmq_journal_set_room(VmqHost *host, uint64_t n_bytes, uint64_t n_reserve)
{
	(void) host;
	atomic_store_explicit(&capacity.room, n_bytes, memory_order_relaxed);
	atomic_store_explicit(&capacity.reserve, n_reserve, memory_order_relaxed);
}

void
vmq_journal_set_more_room(VmqHost *host, uint64_t (*func)(void *store))
{
	(void) host;
	capacity.more_room = func;
}

bool
vmq_journal_is_full(void)
{
	return atomic_load_explicit(&capacity.is_full, memory_order_relaxed) ||
	       stall_get() != STALL_NONE;
}

void
vmq_journal_set_full(VmqHost *host, bool is_full)
{
	(void) host;
	atomic_store_explicit(&capacity.is_full, is_full, memory_order_relaxed);
}

void
vmq_journal_set_file_bytes(uint64_t n_bytes)
{
	capacity.file_bytes = n_bytes;
}

uint64_t
vmq_journal_get_file_bytes(void)
{
	return capacity.file_bytes;
}
