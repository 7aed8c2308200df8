/* SPDX-License-Identifier: Apache-2.0 */
/* test-identity.c - when a node starts as the same disk, and when as a new one */
#include "failover/identity.h"

#include "core/common/presence.h"
#include "unit.h"

#define OWN   7
#define OTHER 8

/* The node has a state that expects one journal, and finds one that stores its ID. */
#define FINDS(expected_, found_) \
	.has_state = true, .expected = (expected_), .found = (found_), .is_marked = (found_) != 0

/* clang-format off */
static const struct {
	const char  *what;
	DiskDecision decision;
	DiskFacts    facts;
} rows[] = {
	{"a restart", DISK_SAME, {FINDS(OWN, OWN), .n_listed = 2}},
	{"a member that had no journal yet", DISK_SAME, {FINDS(0, 0)}},
	{"a journal that the state has not noted yet", DISK_SAME, {FINDS(0, OWN)}},
	{"a journal that was accepted, but never opened", DISK_SAME,
	 {.has_state = true, .expected = OWN, .found = OWN}},
	{"a journal that has become a replica", DISK_SAME,
	 {FINDS(OWN, 0), .is_expected_replica = true}},
	{"damage to the only listed copy", DISK_SAME,
	 {FINDS(OWN, OWN), .is_damaged = true, .n_listed = 1}},
	{"damage to a journal that has become a replica", DISK_SAME,
	 {FINDS(OWN, OWN), .is_damaged = true, .n_listed = 2, .is_found_replica = true}},

	{"a first start", DISK_WITHOUT_STATE, {0}},
	{"a lost state", DISK_WITHOUT_STATE, {.found = OWN, .is_marked = true}},

	{"an incomplete replica", DISK_REPLICA_INCOMPLETE, {FINDS(0, 0), .has_lost_replica = true}},

	{"a journal that has left and was used alone", DISK_JOURNAL_WITHOUT_MAP,
	 {.has_state = true, .found = OTHER}},
	{"such a journal in the place of the own one", DISK_JOURNAL_WITHOUT_MAP,
	 {.has_state = true, .expected = OWN, .found = OTHER}},

	{"a deleted journal", DISK_JOURNAL_MISSING, {FINDS(OWN, 0)}},
	{"the journal of another node", DISK_JOURNAL_MISSING, {FINDS(OWN, OTHER)}},

	{"damage to one of two listed copies", DISK_JOURNAL_DAMAGED,
	 {FINDS(OWN, OWN), .is_damaged = true, .n_listed = 2}},
};
/* clang-format on */

START_TEST(a_disk_stays_the_same_unless_it_lacks_what_the_map_relies_on)
{
	for (size_t i = 0; i < G_N_ELEMENTS(rows); i++) {
		DiskDecision decision = identity_decide(&rows[i].facts);

		ck_assert_msg(decision == rows[i].decision, "%s: %d", rows[i].what, decision);
	}
}
END_TEST

/* See docs/internals/derived-names.md. */
START_TEST(journals_and_connections_have_the_names_of_the_last_release)
{
	ConnectionName name = presence_name("tenant/", "device", "ann", 1);

	ck_assert_uint_eq(identity_of_mapless_journal("node1"), 0xca12f31b);
	ck_assert_uint_eq(GUINT64_FROM_BE(name.client), UINT64_C(0x1f48e5bbaabcb9bb));
}
END_TEST

UNIT_MAIN("identity", journals_and_connections_have_the_names_of_the_last_release,
          a_disk_stays_the_same_unless_it_lacks_what_the_map_relies_on)
