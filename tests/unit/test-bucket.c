/* SPDX-License-Identifier: Apache-2.0 */
#include "unit.h"

#include <internal/bucket.h>

#define COST     INT64_C(100)
#define CAPACITY (5 * COST)

static unsigned
take_all(TokenBucket *bucket, int64_t now)
{
	unsigned n = 0;

	while (bucket_take(bucket, now, COST, CAPACITY))
		n++;
	return n;
}

START_TEST(a_new_bucket_allows_a_burst_and_then_its_rate)
{
	TokenBucket bucket = {0};

	ck_assert_uint_eq(take_all(&bucket, 0), 5);
	for (int64_t now = 1; now <= 10 * COST; now++)
		ck_assert_uint_eq(take_all(&bucket, now), now % COST == 0);
}
END_TEST

START_TEST(an_unused_bucket_fills_only_to_its_capacity)
{
	TokenBucket bucket = {0};

	ck_assert_uint_eq(take_all(&bucket, 1000), 5);
	ck_assert_uint_eq(take_all(&bucket, 1000 + 3 * COST), 3);
	ck_assert_int_eq(bucket_get_deficit(&bucket, INT64_C(1) << 60), 0);
	ck_assert_uint_eq(take_all(&bucket, INT64_C(1) << 60), 5);
}
END_TEST

START_TEST(a_refusal_takes_nothing)
{
	TokenBucket bucket = {0};

	ck_assert(!bucket_take(&bucket, 7, CAPACITY + 1, CAPACITY));
	ck_assert(bucket_take(&bucket, 7, CAPACITY, CAPACITY));
}
END_TEST

START_TEST(a_charge_above_the_capacity_delays_the_next_token)
{
	TokenBucket bucket = {0};

	bucket_charge(&bucket, 1000, 2 * CAPACITY);
	ck_assert_int_eq(bucket_get_deficit(&bucket, 1001), 2 * CAPACITY - 1);
	ck_assert(!bucket_has(&bucket, 1000 + CAPACITY + COST - 1, COST, CAPACITY));
	ck_assert(bucket_has(&bucket, 1000 + CAPACITY + COST, COST, CAPACITY));
}
END_TEST

UNIT_MAIN("bucket", a_new_bucket_allows_a_burst_and_then_its_rate,
          an_unused_bucket_fills_only_to_its_capacity, a_refusal_takes_nothing,
          a_charge_above_the_capacity_delays_the_next_token)
