/* SPDX-License-Identifier: Apache-2.0 */
#include "service/approvals.h"
#include "unit.h"

START_TEST(an_approval_is_remembered_until_its_time_is_over)
{
	Approvals *approvals = approvals_new(1000);

	ck_assert(!approvals_have(approvals, "alice", 0));
	approvals_add(approvals, "alice", 0);
	approvals_add(approvals, "alice", 500); /* does not make it live longer */
	approvals_add(approvals, "bob", 500);
	ck_assert(approvals_have(approvals, "alice", 999));
	ck_assert(!approvals_have(approvals, "alice", 1000));
	ck_assert(!approvals_have(approvals, "alicf", 999));
	ck_assert(approvals_have(approvals, "bob", 1000));
	approvals_free(approvals);
}
END_TEST

START_TEST(the_oldest_approval_is_forgotten_for_a_new_one)
{
	Approvals *approvals = approvals_new(1000);

	for (unsigned i = 0; i <= APPROVALS_MAX; i++) {
		g_autofree char *request = g_strdup_printf("%u", i);

		approvals_add(approvals, request, 0);
	}
	ck_assert(!approvals_have(approvals, "0", 0));
	ck_assert(approvals_have(approvals, "1", 0));
	approvals_free(approvals);
}
END_TEST

START_TEST(without_a_lifetime_nothing_is_remembered)
{
	Approvals *approvals = approvals_new(0);

	approvals_add(approvals, "alice", 0);
	ck_assert(!approvals_have(approvals, "alice", 0));
	approvals_free(approvals);
}
END_TEST

UNIT_MAIN("auth-approvals", an_approval_is_remembered_until_its_time_is_over,
          the_oldest_approval_is_forgotten_for_a_new_one, without_a_lifetime_nothing_is_remembered)
