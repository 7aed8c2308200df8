/* SPDX-License-Identifier: Apache-2.0 */
/*
 * bucket.h - a token bucket without a clock; not installed, so it may change
 *
 * Tokens are measured as the time that the bucket needs to regain them, in a unit that the caller
 * chooses. For one event in 100 ms with bursts of five, each event has a `cost` of 100, and the
 * `capacity` is 500. `now` is a monotonic time in the same unit, and is not negative.
 *
 * Threads: one at a time.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* A bucket that is initialised with zero is full. */
typedef struct {
	int64_t full_at;
} TokenBucket;

/* Returns how long the bucket needs to become full. */
static inline int64_t
bucket_get_deficit(const TokenBucket *bucket, int64_t now)
{
	return bucket->full_at > now ? bucket->full_at - now : 0;
}

static inline bool
bucket_has(const TokenBucket *bucket, int64_t now, int64_t cost, int64_t capacity)
{
	return bucket_get_deficit(bucket, now) + cost <= capacity;
}

/* Takes the tokens even if the bucket lacks them. It then stays empty for longer. */
static inline void
bucket_charge(TokenBucket *bucket, int64_t now, int64_t cost)
{
	bucket->full_at = now + bucket_get_deficit(bucket, now) + cost;
}

/* Takes the tokens only if the bucket has them, and returns whether it did. */
static inline bool
bucket_take(TokenBucket *bucket, int64_t now, int64_t cost, int64_t capacity)
{
	if (!bucket_has(bucket, now, cost, capacity))
		return false;
	bucket_charge(bucket, now, cost);
	return true;
}
