/* SPDX-License-Identifier: Apache-2.0 */
/* test-map.c - the cluster map as bytes, the choice of voters, and founding */
#include "store/founding.h"
#include "store/map_codec.h"
#include "store/voters.h"
#include "store/wire.h"
#include "unit.h"

static Map *
make_draft(unsigned n_members)
{
	Map *map = map_new(77, 1000);

	for (unsigned i = 0; i < n_members; i++) {
		g_autofree char *name = g_strdup_printf("node%u", i);
		MapMember       *member = map_add_member(map, name, "zone");

		member->disk = 100 + i;
		member->process = 1000 + i;
	}

	MapJournal *journal = map_add_journal(map, UINT64_MAX, "node0");

	journal->writer = 1000;
	journal->writer_disk = 100;
	journal->in_sync = (MapCopies){2, {100, 101}};
	return map;
}

static Map *
make_map(void)
{
	Map *map = make_draft(2);

	map->members[1].votes = map->members[1].is_leaving = map->was_shared = true;
	map->journals[0].state = MAP_DRAINING;
	map_overrule(map, 5, 6);
	map_add_skipped(map, (MapSkipped){5, 7, 8, 9});
	ck_assert(map_seal(map, NULL));
	return map;
}

/* Decodes a map with more bytes at its end, and a checksum that fits. */
static Map *
decode_with(const char *more, size_t size, GError **error)
{
	g_autoptr(Map) map = make_map();
	g_autoptr(GByteArray) out = g_byte_array_new();
	VmqBytes bytes = wire_view(map->encoded);

	g_byte_array_append(out, bytes.data, (unsigned) bytes.size - WIRE_CHECKSUM_BYTES);
	g_byte_array_append(out, (const uint8_t *) more, (unsigned) size);
	wire_put_checksum(out);
	return map_decode(wire_view_array(out), error);
}

static void
assert_error(GError **error, GQuark domain, int code, const char *words)
{
	ck_assert(g_error_matches(*error, domain, code));
	ck_assert_msg(strstr((*error)->message, words) != NULL, "%s", (*error)->message);
	g_clear_error(error);
}

START_TEST(a_map_is_read_as_it_was_written)
{
	g_autoptr(Map) map = make_map();
	g_autoptr(Map) read = map_decode(wire_view(map->encoded), NULL);
	g_autoptr(Map) again = map_edit(read);

	ck_assert(read->cluster == 77 && read->version == 1 && read->founded_ms == 1000);
	ck_assert(read->was_shared && map_is_overruled(read, 5, 6));
	ck_assert(map_find_skipped(read, 5, 7)->round == 8 && read->skipped->n_units == 9);
	ck_assert(map_find_name(read, "node1")->votes && !map_find_disk(read, 100)->votes);
	ck_assert(map_copies_has(&map_find_journal(read, UINT64_MAX)->in_sync, 101));
	ck_assert_uint_eq(again->version--, 2);
	ck_assert(map_seal(again, NULL) && g_bytes_equal(again->encoded, map->encoded));
}
END_TEST

/* These bytes are in stores and on disks, so every later version has to read them. */
START_TEST(the_first_format_stays_readable)
{
	gsize               size;
	g_autofree uint8_t *bytes = g_base64_decode(
		"Vk1RTQEBAQBNAgEAAQMCAOgDBAEAAQUYAAEFAG5vZGUwAgQAem9uZQMBAGQEAgDoAwUgAAEF"
		"AG5vZGUxAgQAem9uZQMBAGUEAgDpAwYBAAEHAQABBjcAAQgA//////////8CBQBub2RlMAMB"
		"AAIEAQABBQIA6AMGAQBkBxAAZAAAAAAAAABlAAAAAAAAAAcQAAUAAAAAAAAABgAAAAAAAAAg"
		"yjA8ASurkw==",
		&size);
	g_autoptr(Map) read = map_decode((VmqBytes){bytes, size}, NULL);

	ck_assert(read != NULL && read->cluster == 77 && read->n_members == 2);
	ck_assert(read->members[1].is_leaving && read->members[1].process == 1001);
	ck_assert(read->journals[0].state == MAP_DRAINING && read->journals[0].in_sync.n == 2);
}
END_TEST

START_TEST(every_changed_byte_and_every_cut_is_damage)
{
	g_autoptr(Map) map = make_map();
	VmqBytes            bytes = wire_view(map->encoded);
	g_autofree uint8_t *copy = g_memdup2(bytes.data, bytes.size);
	GError             *error = NULL;

	for (size_t i = 0; i < bytes.size; i++) {
		copy[i] ^= 1 << i % 8;
		ck_assert_ptr_null(map_decode((VmqBytes){copy, bytes.size}, &error));
		assert_error(&error, MAP_ERROR, MAP_ERROR_DAMAGED, "put the latest map back");
		copy[i] = bytes.data[i];
		ck_assert_ptr_null(map_decode((VmqBytes){copy, i}, &error));
		assert_error(&error, MAP_ERROR, MAP_ERROR_DAMAGED, "damaged");
	}
}
END_TEST

START_TEST(optional_fields_of_later_versions_are_passed_on)
{
	/* One at the top, and a member with another one. */
	static const char more[] = "\x80\3\0top"
				   "\5\x16\0\1\1\0x\2\1\0z\3\1\0\7\4\1\0\7\xff\3\0own";
	g_autoptr(Map) read = decode_with(more, sizeof(more) - 1, NULL);
	g_autoptr(Map) next = map_edit(read);

	ck_assert(map_seal(next, NULL));

	g_autoptr(Map) again = map_decode(wire_view(next->encoded), NULL);

	ck_assert_mem_eq(wire_view(again->unknown).data, "\x80\3\0top", 6);
	ck_assert_mem_eq(wire_view(map_find_name(again, "x")->unknown).data, "\xff\3\0own", 6);
}
END_TEST

START_TEST(other_fields_and_states_of_later_versions_are_refused)
{
	GError *error = NULL;

	ck_assert_ptr_null(decode_with("\x7f\0\0", 3, &error));
	assert_error(&error, MAP_ERROR, MAP_ERROR_LATER_VERSION, "upgrade this node");
	ck_assert_ptr_null(decode_with("\6\4\0\3\1\0\3", 7, &error));
	assert_error(&error, MAP_ERROR, MAP_ERROR_LATER_VERSION, "upgrade this node");
}
END_TEST

START_TEST(a_map_that_is_too_large_is_neither_written_nor_read)
{
	g_autoptr(Map) largest = make_draft(MAP_MAX_MEMBERS);
	g_autoptr(Map) larger = make_draft(MAP_MAX_MEMBERS + 1);
	g_autofree char *zeros = g_malloc0(MAP_MAX_BYTES);
	GError          *error = NULL;

	ck_assert(map_seal(largest, NULL) && !map_seal(larger, &error));
	assert_error(&error, MAP_ERROR, MAP_ERROR_TOO_LARGE, "256 members");
	ck_assert_ptr_null(decode_with(zeros, MAP_MAX_BYTES, &error));
	assert_error(&error, MAP_ERROR, MAP_ERROR_TOO_LARGE, "too large");
}
END_TEST

START_TEST(a_map_that_contradicts_itself_is_refused)
{
	g_autoptr(Map) twice = make_draft(2);
	g_autoptr(Map) unlisted = make_draft(2);
	GError *error = NULL;

	twice->members[1].disk = twice->members[0].disk;
	ck_assert(!map_seal(twice, &error));
	assert_error(&error, MAP_ERROR, MAP_ERROR_DAMAGED, "a member is listed twice");
	unlisted->journals[0].writer_disk = 5;
	ck_assert(!map_seal(unlisted, &error));
	assert_error(&error, MAP_ERROR, MAP_ERROR_DAMAGED, "not in sync");
}
END_TEST

START_TEST(searches_follow_the_changes_of_a_draft)
{
	g_autoptr(Map) map = make_draft(3);
	g_autofree char *name = g_strdup(map->members[2].name);
	uint64_t         journal = map->journals[0].id;

	ck_assert(map_seal(map, NULL));

	g_autoptr(Map) draft = map_edit(map);

	ck_assert_ptr_eq(map_find_disk(draft, 102), &draft->members[2]);
	ck_assert_ptr_eq(map_find_name(draft, name), &draft->members[2]);
	map_remove_members(draft, (bool[]){true, true, false});
	ck_assert_ptr_null(map_find_disk(draft, 100));
	ck_assert_ptr_eq(map_find_disk(draft, 102), &draft->members[0]);
	ck_assert_ptr_eq(map_find_name(draft, name), &draft->members[0]);
	map_add_member(draft, "new", "zone")->disk = 200;
	ck_assert_ptr_eq(map_find_disk(draft, 200), &draft->members[1]);
	draft->members[1].disk = 201;
	map_reindex(draft);
	ck_assert_ptr_null(map_find_disk(draft, 200));
	ck_assert_ptr_eq(map_find_disk(draft, 201), &draft->members[1]);

	map_remove_journal(draft, map_find_journal(draft, journal));
	ck_assert_ptr_null(map_find_journal(draft, journal));
	map_add_journal(draft, journal, "new");
	ck_assert_ptr_eq(map_find_journal(draft, journal), &draft->journals[draft->n_journals - 1]);

	ck_assert_ptr_eq(map_find_disk(map, 100), &map->members[0]);
	ck_assert_ptr_eq(map_find_journal(map, journal), &map->journals[0]);
}
END_TEST

/*
 * A letter for each member: d has a disk, m only memory, x has a disk and is dead, l leaves. Capitals
 * vote. In `expected`, * votes afterwards.
 */
static void
assert_voters(const char *members, const char *expected)
{
	unsigned n = (unsigned) strlen(members);
	g_autoptr(Map) map = make_draft(n);
	bool is_alive[16], votes[16];
	char result[16] = "";

	for (unsigned i = 0; i < n; i++) {
		char kind = g_ascii_tolower(members[i]);

		map->members[i].votes = kind != members[i];
		map->members[i].has_disk = kind != 'm';
		map->members[i].is_leaving = kind == 'l';
		is_alive[i] = kind != 'x';
	}
	voters_choose(map, is_alive, votes);
	for (unsigned i = 0; i < n; i++)
		result[i] = votes[i] ? '*' : '-';
	ck_assert_msg(strcmp(result, expected) == 0, "%s: %s", members, result);
}

START_TEST(both_of_two_vote_and_otherwise_an_odd_number_up_to_five)
{
	assert_voters("Dd", "**");
	assert_voters("Mm", "**");
	assert_voters("dDDD", "-***");
	assert_voters("DDDdddd", "*****--");
	assert_voters("Mmmmm", "*****");
}
END_TEST

START_TEST(members_without_disks_are_no_majority_if_one_has_a_disk)
{
	assert_voters("Dm", "*-");
	assert_voters("DM", "*-");
	assert_voters("MMMd", "---*");
	assert_voters("MMMdd", "*--**");
	assert_voters("Dmd", "***");
}
END_TEST

START_TEST(a_death_does_not_lower_the_number_of_voters_but_leaving_does)
{
	assert_voters("DDX", "***");
	assert_voters("DDXd", "**-*");
	assert_voters("DDDXX", "*****");
	assert_voters("DDL", "**-");
	assert_voters("DXL", "*--");
	assert_voters("LLL", "***");
}
END_TEST

START_TEST(a_cluster_is_founded_when_all_seeds_have_answered_or_late_when_most_have)
{
	FoundingView view = {.n_addresses = 3, .n_answers = 2, .is_lowest = true};

	ck_assert_int_eq(founding_decide(&view), FOUNDING_WAITS_FOR_NAMES);
	view.are_seeds_resolved = true;
	ck_assert_int_eq(founding_decide(&view), FOUNDING_WAITS_FOR_SEEDS);
	view.is_late = true;
	ck_assert_int_eq(founding_decide(&view), FOUNDING_NOW);
	view.has_disk = true;
	ck_assert_int_eq(founding_decide(&view), FOUNDING_WAITS_FOR_SEEDS);
	view.has_mapless_seed = true;
	ck_assert_int_eq(founding_decide(&view), FOUNDING_NOW);
	view.n_answers = 1;
	ck_assert_int_eq(founding_decide(&view), FOUNDING_WAITS_FOR_SEEDS);
	view.n_answers = 3;
	view.is_lowest = false;
	ck_assert_int_eq(founding_decide(&view), FOUNDING_WAITS_FOR_FOUNDER);
	view = (FoundingView){.are_seeds_resolved = true, .is_lowest = true};
	ck_assert_int_eq(founding_decide(&view), FOUNDING_NOW);
	view.is_cluster_known = true;
	ck_assert_int_eq(founding_decide(&view), FOUNDING_WAITS_FOR_FOUNDER);
}
END_TEST

START_TEST(only_a_cluster_that_never_had_two_members_gives_way)
{
	FoundingCluster old = {9, 1}, young = {1, 2}, shared = {5, 3, true};

	ck_assert(founding_gives_way(young, old) && !founding_gives_way(old, young));
	ck_assert(founding_gives_way(old, shared) && !founding_gives_way(shared, old));
	ck_assert(!founding_gives_way(shared, (FoundingCluster){4, 1, true}));
}
END_TEST

START_TEST(lost_nodes_are_read_and_passed_on)
{
	GError *error = NULL;
	g_autoptr(Map) map = decode_with("\x82\x09\0\7\0\0\0\0\0\0\0n\x83\1\0\3", 16, NULL);
	g_autoptr(Map) draft = map_edit(map);

	ck_assert(map_seal(draft, NULL));

	g_autoptr(Map) next = map_decode(wire_view(draft->encoded), NULL);

	ck_assert_uint_eq(map_find_known_disk(next, "n"), 7);
	ck_assert_uint_eq(next->full_size, 3);
	ck_assert_ptr_null(decode_with("\x82\1\0\7", 4, &error));
	assert_error(&error, MAP_ERROR, MAP_ERROR_DAMAGED, "a lost node");
}
END_TEST

START_TEST(what_a_member_says_about_segments_is_read_as_it_was_written)
{
	g_autoptr(Map) map = make_draft(2);

	map->members[1].has_segments = true;
	ck_assert(map_seal(map, NULL));

	g_autoptr(Map) read = map_decode(wire_view(map->encoded), NULL);

	ck_assert(map_has_segments(read) && read->members[1].unknown == NULL);
}
END_TEST

UNIT_MAIN("map", what_a_member_says_about_segments_is_read_as_it_was_written,
          lost_nodes_are_read_and_passed_on, a_map_is_read_as_it_was_written,
          the_first_format_stays_readable, every_changed_byte_and_every_cut_is_damage,
          optional_fields_of_later_versions_are_passed_on,
          other_fields_and_states_of_later_versions_are_refused,
          a_map_that_is_too_large_is_neither_written_nor_read,
          a_map_that_contradicts_itself_is_refused, searches_follow_the_changes_of_a_draft,
          both_of_two_vote_and_otherwise_an_odd_number_up_to_five,
          members_without_disks_are_no_majority_if_one_has_a_disk,
          a_death_does_not_lower_the_number_of_voters_but_leaving_does,
          a_cluster_is_founded_when_all_seeds_have_answered_or_late_when_most_have,
          only_a_cluster_that_never_had_two_members_gives_way)
