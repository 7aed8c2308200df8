/* SPDX-License-Identifier: Apache-2.0 */
#include "net/transport/address.h"
#include "unit.h"

#include <netinet/in.h>
#include <string.h>

START_TEST(a_parsed_address_is_formatted_as_before)
{
	for (const char *const *text = (const char *const[]){"192.0.2.1:1883", "0.0.0.0:0", "127.0.0.1:65535",
	                                                     "[2001:db8::1]:1883", "[::]:7947", NULL};
	     *text != NULL; text++) {
		Address address;
		char    found[ADDRESS_TEXT_BYTES];

		ck_assert_msg(address_parse(*text, &address, NULL), "%s", *text);
		address_format(&address, found);
		ck_assert_str_eq(found, *text);
		ck_assert(address_resolve(*text, &address, NULL));
		address_format(&address, found);
		ck_assert_str_eq(found, *text);
	}
}
END_TEST

START_TEST(an_ipv4_address_that_is_mapped_into_ipv6_is_written_as_ipv4)
{
	Address  address;
	char     found[ADDRESS_TEXT_BYTES];
	TallyKey key = address_key("192.0.2.1:1");

	ck_assert(address_parse("[::ffff:192.0.2.1]:1883", &address, NULL));
	address_format(&address, found);
	ck_assert_str_eq(found, "192.0.2.1:1883");

	TallyKey of_mapped = address_key(found);

	ck_assert_mem_eq(&of_mapped, &key, sizeof(key));
}
END_TEST

START_TEST(clients_of_unix_sockets_do_not_count_for_an_ip_address)
{
	TallyKey of_process = address_key("unix:pid=1,uid=0"), of_loopback = address_key("[::1]:1");

	ck_assert_mem_ne(&of_process, &of_loopback, sizeof(of_process));
}
END_TEST

START_TEST(only_the_ipv6_wildcard_conflicts_with_an_ipv4_address)
{
	ck_assert(address_needs_ipv6_only("[::]:1883", "0.0.0.0:1883"));
	ck_assert(address_needs_ipv6_only("[::]:1883", "127.0.0.1:1883"));
	ck_assert(!address_needs_ipv6_only("[::]:1883", "0.0.0.0:1884"));
	ck_assert(!address_needs_ipv6_only("[::]:1883", "[::]:1883"));
	ck_assert(!address_needs_ipv6_only("[::]:1883", "[::1]:1883"));
	ck_assert(!address_needs_ipv6_only("[::1]:1883", "0.0.0.0:1883"));
	ck_assert(!address_needs_ipv6_only("0.0.0.0:1883", "127.0.0.1:1883"));
	ck_assert(!address_needs_ipv6_only("[::]:0", "0.0.0.0:0"));
}
END_TEST

START_TEST(the_error_quotes_an_invalid_address)
{
	for (const char *const *text = (const char *const[]){"", "1883", ":1883", "127.0.0.1", "127.0.0.1:",
	                                                     "2001:db8::1:1883", "[2001:db8::1:1883",
	                                                     "[127.0.0.1:1]", "127.0.0.1:mqtt",
	                                                     "300.0.0.1:1", "host.example:1883", NULL};
	     *text != NULL; text++) {
		g_autoptr(GError) error = NULL;
		g_autofree char *quoted = g_strdup_printf("\"%s\"", *text);
		Address address;

		ck_assert_msg(!address_parse(*text, &address, &error), "%s", *text);
		ck_assert_ptr_nonnull(error);
		ck_assert_msg(strstr(error->message, quoted) != NULL, "%s", error->message);
	}
}
END_TEST

START_TEST(a_port_is_at_most_65535)
{
	Address address;

	ck_assert(!address_parse("127.0.0.1:65536", &address, NULL));
	ck_assert(!address_parse("127.0.0.1:-1", &address, NULL));
	ck_assert(!address_resolve("127.0.0.1:70000", &address, NULL));
}
END_TEST

START_TEST(of_two_addresses_that_overlap_only_one_can_be_bound)
{
	static const char *const pairs[][2] = {
		{"127.0.0.1:1", "127.0.0.1:1"}, {"0.0.0.0:1", "127.0.0.1:1"},
		{"127.0.0.1:1", "0.0.0.0:1"},   {"[::]:1", "[::1]:1"},
		{"[0:0::1]:1", "[::1]:1"},      {"host.example:1", "HOST.example:1"},
	};
	static const char *const apart[][2] = {
		{"127.0.0.1:1", "127.0.0.1:2"}, {"127.0.0.1:1", "127.0.0.2:1"},
		{"127.0.0.1:0", "127.0.0.1:0"}, {"0.0.0.0:0", "0.0.0.0:0"},
		{"a.example:1", "b.example:1"}, {"a.example:1", "0.0.0.0:1"},
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(pairs); i++)
		ck_assert_msg(address_overlaps(pairs[i][0], pairs[i][1]), "%s %s", pairs[i][0],
		              pairs[i][1]);
	for (unsigned i = 0; i < G_N_ELEMENTS(apart); i++)
		ck_assert_msg(!address_overlaps(apart[i][0], apart[i][1]), "%s %s", apart[i][0],
		              apart[i][1]);
}
END_TEST

START_TEST(the_longest_address_fits_into_address_text_bytes)
{
	Address address;
	char    found[ADDRESS_TEXT_BYTES];

	ck_assert(address_parse("[1111:2222:3333:4444:5555:6666:255.255.255.255]:65535", &address, NULL));
	address_format(&address, found);
	ck_assert_ptr_nonnull(strstr(found, "]:65535"));
}
END_TEST

UNIT_MAIN("address", a_parsed_address_is_formatted_as_before,
          an_ipv4_address_that_is_mapped_into_ipv6_is_written_as_ipv4,
          clients_of_unix_sockets_do_not_count_for_an_ip_address,
          only_the_ipv6_wildcard_conflicts_with_an_ipv4_address,
          the_error_quotes_an_invalid_address, a_port_is_at_most_65535,
          of_two_addresses_that_overlap_only_one_can_be_bound,
          the_longest_address_fits_into_address_text_bytes)
