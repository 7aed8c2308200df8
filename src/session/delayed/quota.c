/* SPDX-License-Identifier: Apache-2.0 */
/* quota.c - the node's limits for delayed messages, and each sender's share of them */
#include "session/delayed/quota.h"

#include "core/common/core.h"
#include "core/memory/memory.h"
#include "core/memory/reserve.h"
#include "queue/totals.h"
#include "run/lock.h"

#include <vibemq/hash.h>

#define RESERVE_DIVISOR 10
#define SHARE_DIVISOR   100

typedef struct {
	int64_t n, bytes;
} Usage;

static struct {
	Lock        lock;
	Usage       total;
	Usage       share;         /* a hundredth of each limit */
	Usage       within_shares; /* the sum of what each sender has, up to `share` */
	GHashTable *senders;       /* name_sender() -> Usage; NULL while there is none */
	VmqCounter  n_gauge, bytes_gauge;
} quota = {.lock = LOCK_INIT};

void
delayed_quota_start(void)
{
	quota.n_gauge =
		vmq_counter_register("vibemq_delayed_messages", "Delayed messages that wait");
	quota.bytes_gauge =
		vmq_counter_register("vibemq_delayed_bytes", "Bytes of delayed messages that wait");
}

static char *
name_sender(const Delayed *message)
{
	bool     has_user = message->username.size > 0;
	VmqBytes name = has_user ? message->username : message->client_id;

	return g_strdup_printf("%c%.*s", has_user ? 'u' : 'c', (int) name.size,
	                       name.size > 0 ? (const char *) name.data : "");
}

/*
 * By default, many messages get only a part of the memory, because nothing can shed them and their index
 * doubles their size. Fewer may be large, and stop only when memory is pressed. This must refuse nothing
 * that 0.10.0 accepted, so it begins at that version's default count, and not at all if a limit is set.
 */
#define MANY_MESSAGES  10000
#define MEMORY_DIVISOR 8

/* Needs the lock. */
static uint64_t
get_max_bytes(const Limits *limits)
{
	return limits->is_delayed_default && quota.total.n >= MANY_MESSAGES
	               ? MIN(limits->max_delayed_bytes, memory_get_size() / MEMORY_DIVISOR)
	               : limits->max_delayed_bytes;
}

typedef enum { FITS, EXCEEDS_SHARE, EXCEEDS_LIMIT } Fit;

static uint64_t
get_share(uint64_t limit)
{
	return MAX(limit / SHARE_DIVISOR, 1);
}

static bool
is_small_share(uint64_t limit, uint64_t own)
{
	return limit == 0 || own <= get_share(limit);
}

/* `total` and `own` include the new message. */
static Fit
find_fit(uint64_t limit, uint64_t total, uint64_t own, bool is_anonymous)
{
	uint64_t reserve = limit / RESERVE_DIVISOR;

	if (limit == 0 || total <= limit - reserve)
		return FITS;
	if (total > limit)
		return EXCEEDS_LIMIT;
	if (is_anonymous && total > limit - reserve / 2)
		return EXCEEDS_SHARE;
	return is_small_share(limit, own) ? FITS : EXCEEDS_SHARE;
}

/* Adds or subtracts the part of a sender's usage that is within its share. Needs the lock. */
static void
count_within_share(const Usage *usage, int sign)
{
	quota.within_shares.n += sign * MIN(usage->n, quota.share.n);
	quota.within_shares.bytes += sign * MIN(usage->bytes, quota.share.bytes);
}

/* Sums up `within_shares` again if the limit has changed. Needs the lock. */
static void
follow_limit(uint64_t limit, bool of_bytes)
{
	int64_t       *share = of_bytes ? &quota.share.bytes : &quota.share.n;
	GHashTableIter iter;
	Usage         *usage;

	if (*share == (int64_t) get_share(limit))
		return;
	*share = (int64_t) get_share(limit);
	quota.within_shares = (Usage){0};
	if (quota.senders == NULL)
		return;
	g_hash_table_iter_init(&iter, quota.senders);
	while (g_hash_table_iter_next(&iter, NULL, (void **) &usage))
		count_within_share(usage, 1);
}

/*
 * After a reload, more than the limit can wait. Then the reserve is still there for the first hundredth of each
 * sender. Needs the lock.
 */
static bool
is_reserve_left(uint64_t limit, bool of_bytes, uint64_t more, bool is_anonymous)
{
	follow_limit(limit, of_bytes);

	uint64_t used = (uint64_t) (of_bytes ? quota.within_shares.bytes : quota.within_shares.n);

	return quota.senders != NULL &&
	       used + more <= limit / RESERVE_DIVISOR / (is_anonymous ? 2 : 1);
}

/* Needs the lock. */
static Fit
check_limit(uint64_t limit, bool of_bytes, Usage own, uint64_t more, bool is_anonymous)
{
	uint64_t total = (uint64_t) (of_bytes ? quota.total.bytes : quota.total.n) + more;
	uint64_t of_sender = (uint64_t) (of_bytes ? own.bytes : own.n) + more;
	Fit      fit = find_fit(limit, total, of_sender, is_anonymous);

	if (fit != FITS && is_small_share(limit, of_sender) &&
	    is_reserve_left(limit, of_bytes, more, is_anonymous))
		return FITS;
	return fit;
}

/* Delayed messages stop growing before other clients have to pay for their memory. */
static bool
has_memory(const Limits *limits, uint64_t max_bytes, Usage own, size_t bytes)
{
	if (memory_is_short() || reserve_level == RESERVE_OVER)
		return false;
	return (!memory_is_pressed() && reserve_level == RESERVE_FREE) ||
	       (is_small_share(limits->max_delayed_messages, (uint64_t) own.n + 1) &&
	        is_small_share(max_bytes, (uint64_t) own.bytes + bytes));
}

const char *
delayed_quota_check(const Delayed *message, size_t bytes)
{
	static const char *const of_messages[] = {
		[EXCEEDS_SHARE] =
			"the rest of limits.max_delayed_messages is reserved for other senders",
		[EXCEEDS_LIMIT] = "limits.max_delayed_messages is reached"};
	static const char *const of_bytes[] = {
		[EXCEEDS_SHARE] =
			"the rest of limits.max_delayed_bytes is reserved for other senders",
		[EXCEEDS_LIMIT] = "limits.max_delayed_bytes is reached"};
	static const char *const of_memory[] = {
		[EXCEEDS_SHARE] =
			"delayed messages get an eighth of the memory, and the rest of that "
			"is reserved for other senders (set limits.max_delayed_bytes)",
		[EXCEEDS_LIMIT] = "delayed messages have reached an eighth of the memory (set "
				  "limits.max_delayed_bytes)"};

	const Limits    *limits = core_limits();
	g_autofree char *sender = name_sender(message);
	bool             is_anonymous = message->has_client && message->username.size == 0;

	lock_take(&quota.lock);

	uint64_t     max_bytes = get_max_bytes(limits);
	const Usage *found =
		quota.senders != NULL ? g_hash_table_lookup(quota.senders, sender) : NULL;
	Usage own = found != NULL ? *found : (Usage){0};
	Fit   of_number = check_limit(limits->max_delayed_messages, false, own, 1, is_anonymous);
	Fit   of_size = check_limit(max_bytes, true, own, bytes, is_anonymous);

	lock_release(&quota.lock);
	if (!has_memory(limits, max_bytes, own, bytes))
		return "memory is short (limits.memory_limit)";
	if (of_number != FITS)
		return of_messages[of_number];
	return max_bytes < limits->max_delayed_bytes ? of_memory[of_size] : of_bytes[of_size];
}

static void
add(Usage *usage, size_t bytes, int sign)
{
	usage->n += sign;
	usage->bytes += sign * (int64_t) bytes;
	g_assert(usage->n >= 0 && usage->bytes >= 0);
}

void
delayed_quota_count(const Delayed *message, size_t bytes, bool was_moved, int sign)
{
	queue_exempt_from_totals(sign, sign * (int64_t) bytes);
	vmq_counter_add(quota.n_gauge, sign);
	vmq_counter_add(quota.bytes_gauge, sign * (int64_t) bytes);
	if (was_moved)
		return;

	g_autofree char *sender = name_sender(message);

	lock_take(&quota.lock);
	if (quota.senders == NULL)
		quota.senders = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, g_free);

	Usage *own = g_hash_table_lookup(quota.senders, sender);

	if (own == NULL) {
		own = g_new0(Usage, 1);
		g_hash_table_insert(quota.senders, g_strdup(sender), own);
	}
	count_within_share(own, -1);
	add(own, bytes, sign);
	count_within_share(own, 1);
	add(&quota.total, bytes, sign);
	if (own->n == 0)
		g_hash_table_remove(quota.senders, sender);
	if (quota.total.n == 0)
		g_clear_pointer(&quota.senders, g_hash_table_unref);
	lock_release(&quota.lock);
}
