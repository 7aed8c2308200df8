/* SPDX-License-Identifier: Apache-2.0 */
#include "session/rights/consent.h"
#include "unit.h"

#define YES       VMQ_RULING_ALLOW
#define NO        VMQ_RULING_DENY
#define NOT_FOUND VMQ_RULING_NOT_FOUND
#define AWAY      VMQ_RULING_MAYBE_AWAY

#define EXPECT(ruling, at_ms, state) \
	ck_assert_int_eq(consent_note(consent, "a", ruling, at_ms), CONSENT_##state)

static Consent *
new_consent(void)
{
	return g_new0(Consent, 1);
}

START_TEST(a_no_needs_a_later_one_without_a_yes_between_them)
{
	Consent *consent = new_consent();

	EXPECT(NO, 0, SUSPENDED);
	EXPECT(NO, 3999, SUSPENDED);
	EXPECT(YES, 4000, GRANTED);
	ck_assert(!consent_has(consent, CONSENT_SUSPENDED));
	EXPECT(NO, 5000, SUSPENDED);
	EXPECT(NO, 9000, WITHDRAWN);
	EXPECT(AWAY, 10000, WITHDRAWN);
	ck_assert(!consent_has(consent, CONSENT_SUSPENDED));
	ck_assert_int_eq(consent_get(consent, "b"), CONSENT_GRANTED);
	EXPECT(YES, 11000, GRANTED);
	ck_assert(!consent_has(consent, CONSENT_WITHDRAWN));
	consent_free(consent);
}
END_TEST

START_TEST(a_bare_404_withdraws_only_after_30_s_and_while_the_service_works)
{
	Consent *consent = new_consent();

	EXPECT(NOT_FOUND, 0, CHALLENGED);
	EXPECT(NOT_FOUND, 29999, CHALLENGED);
	EXPECT(AWAY, 30000, SUSPENDED);
	EXPECT(AWAY, 86400000, SUSPENDED);
	EXPECT(NOT_FOUND, 86400001, SUSPENDED);
	EXPECT(NOT_FOUND, 86430000, SUSPENDED);
	EXPECT(NOT_FOUND, 86430001, WITHDRAWN);
	consent_free(consent);
}
END_TEST

START_TEST(a_bare_404_and_a_no_do_not_confirm_each_other)
{
	Consent *consent = new_consent();

	EXPECT(AWAY, 0, CHALLENGED);
	EXPECT(NO, 60000, SUSPENDED);
	EXPECT(YES, 64000, GRANTED);
	EXPECT(NO, 70000, SUSPENDED);
	EXPECT(NOT_FOUND, 170000, SUSPENDED);
	consent_free(consent);
}
END_TEST

START_TEST(the_next_connection_confirms_a_refusal_or_waits_for_a_yes)
{
	Consent *consent = new_consent();

	ck_assert(!consent_detach(consent));
	EXPECT(NO, 0, SUSPENDED);
	ck_assert(consent_detach(consent));
	ck_assert_int_eq(consent_get(consent, "a"), CONSENT_CHALLENGED);
	consent_begin_revalidation(consent);
	EXPECT(NO, 60000, WITHDRAWN);
	ck_assert(consent_detach(consent));
	ck_assert(!consent_has(consent, CONSENT_WITHDRAWN));
	consent_begin_revalidation(consent);
	EXPECT(NOT_FOUND, 120000, SUSPENDED);
	consent_forget(consent, "a");
	ck_assert(!consent_detach(consent));
	consent_free(consent);
}
END_TEST

START_TEST(a_filter_that_was_never_granted_is_withdrawn_by_its_first_refusal)
{
	Consent *consent = new_consent();

	consent_begin_revalidation(consent);
	consent_note_unasked(consent, "a", 0);
	EXPECT(NO, 0, WITHDRAWN);
	EXPECT(YES, 1, GRANTED);
	EXPECT(NO, 2, SUSPENDED);
	consent_forget(consent, "a");
	consent_note_unasked(consent, "a", 3);
	EXPECT(NOT_FOUND, 3, WITHDRAWN);
	consent_forget(consent, "a");
	consent_note_unasked(consent, "a", 4);
	EXPECT(AWAY, 4, SUSPENDED);
	consent_free(consent);
}
END_TEST

UNIT_MAIN("consent", a_filter_that_was_never_granted_is_withdrawn_by_its_first_refusal,
          a_no_needs_a_later_one_without_a_yes_between_them,
          a_bare_404_withdraws_only_after_30_s_and_while_the_service_works,
          a_bare_404_and_a_no_do_not_confirm_each_other,
          the_next_connection_confirms_a_refusal_or_waits_for_a_yes)
