/* SPDX-License-Identifier: Apache-2.0 */
#include "gossip/address_choice.h"
#include "unit.h"

#include <string.h>

#define DEFAULT LISTENS_AT_IPV6_IF_NEEDED

/*
 * A step lists the routes at one moment, and ends with the right choice. "seed=A" and "host=A" are addresses of
 * this machine. With "seed=A<B" or "heard=A<B", packets to A leave from B; without B there is no route.
 */
static const struct {
	const char *name;
	Listening   listening;
	const char *steps[5];
} rows[] = {
	/* clang-format off */
	{"nothing is known", DEFAULT, {"127.0.0.1"}},
	{"Debian's hosts file", DEFAULT, {"seed=127.0.1.1<127.0.0.1 seed=10.0.0.2<10.0.0.1 host=127.0.1.1 10.0.0.1"}},
	{"names with both versions", DEFAULT, {"seed=fd00::2<fd00::1 seed=10.0.0.2<10.0.0.1 10.0.0.1"}},
	{"the own name has both versions", DEFAULT, {"seed=fd00::1 seed=10.0.0.1 host=fd00::1 10.0.0.1"}},
	{"the own name is ::1", DEFAULT, {"seed=::1 seed=127.0.0.1 seed=10.0.0.2<10.0.0.1 host=::1 10.0.0.1"}},
	{"the own name is ::1, at [::]", LISTENS_AT_BOTH, {"seed=::1 seed=10.0.0.2<10.0.0.1 host=::1 10.0.0.1"}},
	{"one seed, which is this node", DEFAULT, {
		"seed=127.0.1.1<127.0.0.1 host=127.0.1.1 127.0.1.1",
		"seed=127.0.1.1<127.0.0.1 host=127.0.1.1 heard=172.17.0.1 127.0.1.1",
		"seed=127.0.1.1<127.0.0.1 host=127.0.1.1 heard=10.0.0.2<10.0.0.1 10.0.0.1",
		"seed=127.0.1.1<127.0.0.1 host=127.0.1.1 10.0.0.1"}},
	{"a boot without DNS", DEFAULT, {"host=127.0.1.1 127.0.1.1", "seed=10.0.0.2<10.0.0.1 host=127.0.1.1 10.0.0.1"}},
	{"the own seed is also in a proxy's network", DEFAULT, {
		"seed=172.18.0.2 seed=10.0.0.1 172.18.0.2",
		"seed=172.18.0.2 seed=10.0.0.1 heard=10.0.0.2<10.0.0.1 10.0.0.1",
		"seed=172.18.0.2 10.0.0.1"}},
	{"only the host name shows both networks", DEFAULT, {
		"seed=172.18.0.2 seed=10.0.0.2<10.0.0.1 host=172.18.0.2 host=10.0.0.1 10.0.0.1"}},
	{"the own name is loopback and one more", DEFAULT, {
		"seed=127.0.1.1<127.0.0.1 seed=172.18.0.2 heard=10.0.0.2<10.0.0.1 10.0.0.1"}},
	{"the only own address stays", DEFAULT, {
		"seed=10.9.0.1 seed=10.0.0.2<10.0.0.1 host=127.0.1.1 heard=10.0.0.2<10.0.0.1 10.9.0.1"}},
	{"so does that of the host name", DEFAULT, {"lost host=192.0.2.1 heard=10.0.0.2<10.0.0.1 192.0.2.1"}},
	{"but not if nobody dials it", DEFAULT, {
		"seed=10.9.0.1 10.9.0.1", "unreached seed=10.9.0.1 heard=10.0.0.2<10.0.0.1 10.0.0.1", "seed=10.9.0.1 10.0.0.1"}},
	{"a seed is better than the host name", DEFAULT, {"seed=10.0.0.2<10.0.0.1 host=10.9.0.1 10.0.0.1"}},
	{"the first seed is in another network, and late", DEFAULT, {
		"seed=10.9.0.2<10.9.0.1 seed=10.0.0.3<10.0.0.1 10.9.0.1",
		"seed=10.9.0.2<10.9.0.1 seed=10.0.0.3<10.0.0.1 heard=10.0.0.3<10.0.0.1 10.0.0.1",
		"seed=10.9.0.2<10.9.0.1 seed=10.0.0.3<10.0.0.1 heard=10.9.0.2<10.9.0.1 10.9.0.1",
		"seed=10.0.0.3<10.0.0.1 seed=10.9.0.2<10.9.0.1 heard=10.0.0.3<10.0.0.1 10.9.0.1"}},
	{"nodes in two networks do not take turns", DEFAULT, {
		"heard=10.0.0.2<10.0.0.1 10.0.0.1", "heard=10.9.0.3<10.9.0.1 10.0.0.1"}},
	{"the address changes", DEFAULT, {
		"heard=10.0.0.2<10.0.0.1 10.0.0.1",
		"lost seed=10.0.0.2< host=127.0.1.1 10.0.0.1",
		"lost seed=10.0.0.2<10.0.0.7 10.0.0.7"}},
	{"a short loss of IPv4", DEFAULT, {
		"seed=fd00::2<fd00::1 seed=10.0.0.2<10.0.0.1 10.0.0.1", "lost seed=fd00::2<fd00::1 seed=10.0.0.2< 10.0.0.1"}},
	{"only IPv6", DEFAULT, {"seed=127.0.1.1<127.0.0.1 seed=fd00::2<fd00::1 host=172.17.0.1 fd00::1"}},
	{"only IPv6 has a route", DEFAULT, {"seed=10.0.0.2< seed=fd00::2<fd00::1 fd00::1"}},
	{"only IPv6, after a boot without DNS", DEFAULT, {"host=172.17.0.1 172.17.0.1", "seed=fd00::2<fd00::1 fd00::1"}},
	{"only IPv6, and no seeds", DEFAULT, {"host=fe80::1 host=fd00::1 fd00::1"}},
	{"only IPv6, and one seed", DEFAULT, {
		"awaits seed=127.0.1.1<127.0.0.1 host=127.0.1.1 ::1",
		"awaits seed=127.0.1.1<127.0.0.1 host=127.0.1.1 ::1",
		"awaits seed=127.0.1.1<127.0.0.1 host=127.0.1.1 heard=fd00::2<fd00::1 fd00::1"}},
	{"only the own name has IPv4", DEFAULT, {"seed=10.0.0.1 10.0.0.1", "seed=10.0.0.1 seed=fd00::2<fd00::1 fd00::1"}},
	{"IPv4 is late", DEFAULT, {
		"seed=fd00::2<fd00::1 seed=10.0.0.2< heard=fd00::2<fd00::1 fd00::1",
		"seed=fd00::2<fd00::1 seed=10.0.0.2<10.0.0.1 fd00::1",
		"seed=fd00::2<fd00::1 seed=10.0.0.2<10.0.0.1 heard=10.0.0.2<10.0.0.1 10.0.0.1",
		"seed=fd00::2<fd00::1 seed=10.0.0.2<10.0.0.1 heard=fd00::2<fd00::1 10.0.0.1"}},
	{"IPv4 is late at the only seed", DEFAULT, {"awaits seed=10.0.0.1< host=10.0.0.1 10.0.0.1"}},
	{"the own name has IPv6, but the others use IPv4", DEFAULT, {
		"seed=fd00::1 fd00::1", "seed=fd00::1 heard=10.0.0.2<10.0.0.1 10.0.0.1", "seed=fd00::1 10.0.0.1"}},
	{"IPv6 is not set up yet", DEFAULT, {"seed=fd00::2<fe80::1 127.0.0.1"}},
	{"a written 0.0.0.0", LISTENS_AT_IPV4, {"awaits seed=fd00::2<fd00::1 127.0.0.1"}},
	{"a written [::]", LISTENS_AT_BOTH, {
		"seed=fd00::2<fd00::1 seed=10.0.0.2<10.0.0.1 heard=10.0.0.2<10.0.0.1 fd00::1"}},
	{"all nodes at localhost", DEFAULT, {"seed=::1 seed=127.0.0.1 host=fd00::1 127.0.0.1"}},
	{"all nodes at ::1", LISTENS_AT_BOTH, {"seed=::1 host=10.0.0.1 ::1"}},
	/* clang-format on */
};

static NodeAddress
parse(const char *ip)
{
	g_autofree char *text = g_strdup_printf(strchr(ip, ':') != NULL ? "[%s]:0" : "%s:0", ip);
	NodeAddress      address = {0};

	ck_assert_msg(*ip == '\0' || node_address_parse(text, &address), "%s", ip);
	return address;
}

static Route
parse_route(const char *word)
{
	g_auto(GStrv) parts = g_strsplit_set(word, "=<", 3);
	RouteKind kind = g_str_equal(parts[0], "seed")   ? ROUTE_TO_SEED
	                 : g_str_equal(parts[0], "host") ? ROUTE_TO_HOST_NAME
	                                                 : ROUTE_TO_HEARD_NODE;

	return (Route){kind, parse(parts[1]), parse(parts[parts[2] != NULL ? 2 : 1])};
}

START_TEST(a_node_chooses_an_address_at_which_others_reach_it)
{
	for (size_t i = 0; i < G_N_ELEMENTS(rows); i++) {
		Route        routes[8];
		Surroundings around = {
			rows[i].listening, {parse("127.0.0.1"), EVIDENCE_NONE}, .routes = routes};

		for (const char *const *step = rows[i].steps; *step != NULL; step++) {
			g_auto(GStrv) words = g_strsplit(*step, " ", -1);
			NodeAddress right = parse(words[g_strv_length(words) - 1]);
			char        text[NODE_ADDRESS_BYTES];

			around.is_lost = g_str_equal(words[0], "lost");
			around.awaits_ipv6 = g_str_equal(words[0], "awaits");
			around.is_unreached = g_str_equal(words[0], "unreached");
			around.n_routes = 0;
			for (char **word = words; *word != NULL; word++)
				if (strchr(*word, '=') != NULL)
					routes[around.n_routes++] = parse_route(*word);
			around.current = address_choose(&around);
			node_address_format(&around.current.address, text);
			ck_assert_msg(node_address_equal(&around.current.address, &right),
			              "%s: %s for \"%s\"", rows[i].name, text, *step);
		}
	}
}
END_TEST

UNIT_MAIN("address_choice", a_node_chooses_an_address_at_which_others_reach_it)
