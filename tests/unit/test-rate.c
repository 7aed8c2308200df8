/* SPDX-License-Identifier: Apache-2.0 */
/* test-rate.c - the rates that operators see */
#include "base/rate.h"

#include "unit.h"

START_TEST(a_rate_is_rounded_to_the_nearest)
{
	ck_assert_int_eq(rate_per_second(20, 5001), 4);
	ck_assert_int_eq(rate_per_second(22, 5000), 4);
	ck_assert_int_eq(rate_per_second(23, 5000), 5);
	ck_assert_int_eq(rate_per_second(0, 1), 0);
	ck_assert_int_eq(rate_per_second(0, 0), 0);
}
END_TEST

UNIT_MAIN("rate", a_rate_is_rounded_to_the_nearest)
