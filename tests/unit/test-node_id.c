/* SPDX-License-Identifier: Apache-2.0 */
#include "gossip/node_id.h"
#include "unit.h"

START_TEST(a_parsed_address_is_formatted_to_the_same_text)
{
	static const char *const texts[] = {"192.0.2.1:7946", "127.0.0.1:0", "[::1]:65535",
	                                    "[2001:db8::7]:7946"};

	for (size_t i = 0; i < G_N_ELEMENTS(texts); i++) {
		NodeAddress address;
		char        text[NODE_ADDRESS_BYTES];

		ck_assert_msg(node_address_parse(texts[i], &address), "%s", texts[i]);
		node_address_format(&address, text);
		ck_assert_str_eq(text, texts[i]);
	}
}
END_TEST

START_TEST(other_texts_are_not_parsed)
{
	static const char *const texts[] = {"",          ":1",           "1.2.3.4",     "1.2.3.4:",
	                                    "1.2.3.4:x", "1.2.3.4:1x",   "1.2.3.4:65536", "node1:7946",
	                                    "::1:7946",  "[::1]7946",    "[1.2.3.4]:1", "1.2.3:1",
	                                    "1.2.3.4:-1", "[::1:1",      "[]:1",        "]:1"};

	for (size_t i = 0; i < G_N_ELEMENTS(texts); i++) {
		NodeAddress address;

		ck_assert_msg(!node_address_parse(texts[i], &address), "%s", texts[i]);
	}
}
END_TEST

START_TEST(the_unspecified_address_and_port_zero_are_not_usable)
{
	static const char *const texts[] = {"0.0.0.0:7946", "[::]:7946", "192.0.2.1:0"};
	NodeAddress address;

	for (size_t i = 0; i < G_N_ELEMENTS(texts); i++) {
		ck_assert(node_address_parse(texts[i], &address));
		ck_assert_msg(!node_address_is_usable(&address), "%s", texts[i]);
	}
	ck_assert(node_address_parse("192.0.2.1:1", &address));
	ck_assert(node_address_is_usable(&address));
}
END_TEST

START_TEST(loopback_addresses_are_recognized)
{
	static const char *const texts[] = {"127.0.0.1:1", "127.9.8.7:1", "[::1]:1", /* these are */
	                                    "128.0.0.1:1", "0.0.0.0:1",   "[::]:1",  "[7f00::1]:1"};
	NodeAddress              address;

	for (size_t i = 0; i < G_N_ELEMENTS(texts); i++) {
		ck_assert(node_address_parse(texts[i], &address));
		ck_assert_msg(node_address_is_loopback(&address) == (i < 3), "%s", texts[i]);
	}
}
END_TEST

static NodeId
id(const char *name, uint64_t generation, const char *address)
{
	NodeId id = {.name = name, .generation = generation};

	ck_assert(node_address_parse(address, &id.address));
	return id;
}

START_TEST(ids_are_equal_only_if_all_their_parts_are)
{
	const NodeId ids[] = {id("a", 9, "[::1]:9"),           id("b", 1, "127.0.0.1:1"),
	                      id("b", 2, "127.0.0.1:1"),       id("b", 2, "127.0.0.1:2"),
	                      id("b", 2, "127.0.0.2:1"),       id("b", 2, "[::1]:1"),
	                      id("b", 2, "[7f00:1::]:1"),      id("bb", 0, "127.0.0.1:1"),
	                      id("\xc3\xa9", 0, "127.0.0.1:1")};

	for (size_t i = 0; i < G_N_ELEMENTS(ids); i++)
		for (size_t j = 0; j < G_N_ELEMENTS(ids); j++)
			ck_assert_msg(node_id_equal(&ids[i], &ids[j]) == (i == j), "%zu and %zu", i,
			              j);
}
END_TEST

START_TEST(an_id_is_found_in_a_table_wherever_its_name_is_in_memory)
{
	char   name[] = "node";
	NodeId a = id("node", 7, "127.0.0.1:1"), b = id(name, 7, "127.0.0.1:1");
	NodeId other = id("node", 8, "127.0.0.1:1");
	g_autoptr(GHashTable) table = node_id_table_new();

	g_hash_table_add(table, &a);
	ck_assert(g_hash_table_contains(table, &b));
	ck_assert(!g_hash_table_contains(table, &other));
}
END_TEST

START_TEST(the_hash_folds_the_whole_product)
{
	static const uint64_t rows[][3] = {
		{0x0000000000000000, 0xffffffffffffffff, 0x0000000000000000},
		{0xffffffffffffffff, 0xffffffffffffffff, 0xffffffffffffffff},
		{0x0000000100000000, 0x0000000100000000, 0x0000000000000001},
		{0x00000000ffffffff, 0xffffffffffffffff, 0xffffffffffffffff},
		{0x9e3779b97f4a7c16, 0xd1b54a32d192ed03, 0xa89d7d6ddfd59e3f},
		{0xffffffff00000001, 0x00000001ffffffff, 0x0000000300000002},
	};

	for (size_t i = 0; i < G_N_ELEMENTS(rows); i++) {
		ck_assert_uint_eq(node_id_fold(rows[i][0], rows[i][1]), rows[i][2]);
		ck_assert_uint_eq(node_id_fold(rows[i][1], rows[i][0]), rows[i][2]);
	}
}
END_TEST

UNIT_MAIN("node_id", the_hash_folds_the_whole_product, loopback_addresses_are_recognized,
          a_parsed_address_is_formatted_to_the_same_text, other_texts_are_not_parsed,
          the_unspecified_address_and_port_zero_are_not_usable,
          ids_are_equal_only_if_all_their_parts_are,
          an_id_is_found_in_a_table_wherever_its_name_is_in_memory)
