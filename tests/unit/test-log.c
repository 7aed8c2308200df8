/* SPDX-License-Identifier: Apache-2.0 */
#include "base/log.h"
#include "unit.h"

#include <fcntl.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

/* Collects what is written to standard error between begin() and end(). */
static int saved, pipe_ends[2];

/* As systemd does: then a line has no time, and can be compared. */
static void
become_journal(void)
{
	struct stat status;
	char        stream[48];

	dup2(pipe_ends[1], STDERR_FILENO);
	ck_assert_int_eq(fstat(STDERR_FILENO, &status), 0);
	g_snprintf(stream, sizeof(stream), "%ju:%ju", (uintmax_t) status.st_dev,
	           (uintmax_t) status.st_ino);
	g_setenv("JOURNAL_STREAM", stream, TRUE);
}

static void
begin(void)
{
	ck_assert_int_eq(pipe2(pipe_ends, O_NONBLOCK), 0);
	saved = dup(STDERR_FILENO);
	become_journal();
}

static char *
end(void)
{
	static char text[65536];
	ssize_t     size = read(pipe_ends[0], text, sizeof(text) - 1);

	text[MAX(size, 0)] = '\0';
	dup2(saved, STDERR_FILENO);
	close(saved);
	close(pipe_ends[0]);
	close(pipe_ends[1]);
	return text;
}

START_TEST(a_line_has_its_time_its_level_and_its_area)
{
	begin();
	g_setenv("JOURNAL_STREAM", "8:1", TRUE); /* of another stream */
	vmq_info("router", "%d filters", 7);
	const char *line = end();

	ck_assert_msg(g_regex_match_simple("^\\d{4}-\\d\\d-\\d\\dT\\d\\d:\\d\\d:\\d\\d\\.\\d{3}Z "
	                                   "info  router: 7 filters\n$",
	                                   line, 0, 0),
	              "%s", line);
}
END_TEST

START_TEST(under_systemd_a_line_has_a_priority_instead)
{
	begin();
	vmq_error("a", "1");
	vmq_warn("a", "2");
	vmq_info("a", "3");
	log_set_debug("a");
	vmq_debug("a", "4");
	ck_assert_str_eq(end(), "<3>a: 1\n<4>a: 2\n<6>a: 3\n<7>a: 4\n");
}
END_TEST

START_TEST(lines_below_the_level_are_not_written)
{
	log_set_level(VMQ_LOG_WARN);
	begin();
	vmq_info("a", "no");
	vmq_warn("a", "yes");
	vmq_debug("a", "no");
	ck_assert_str_eq(end(), "<4>a: yes\n");
}
END_TEST

START_TEST(debug_lines_are_chosen_by_area)
{
	ck_assert(!vmq_log_wants_debug("conn"));
	log_set_debug("conn,gossip*");
	ck_assert(vmq_log_wants_debug("conn"));
	ck_assert(vmq_log_wants_debug("gossip_udp"));
	ck_assert(!vmq_log_wants_debug("connect"));
	log_set_debug(NULL);
	ck_assert(!vmq_log_wants_debug("conn"));
	log_set_level(VMQ_LOG_DEBUG);
	ck_assert(vmq_log_wants_debug("anything"));
}
END_TEST

START_TEST(control_characters_are_replaced)
{
	begin();
	vmq_info("a", "file %s", "x\n<3>forged: \x1b[2J\x7f");
	ck_assert_str_eq(end(), "<6>a: file x?<3>forged: ?[2J?\n");
}
END_TEST

START_TEST(a_client_cannot_imitate_fields)
{
	begin();
	vmq_info("a", "%d%%: client=%s user=%s topic=%.*s path=%s", 7, "x user=\"root\"\n\\",
	         "Jörg\xe2\x80\x8b\u2028\u00a0\xff", 3, "a b c", "d e");
	ck_assert_str_eq(end(), "<6>a: 7%: client=x\\x20user\\x3d\\x22root\\x22\\x0a\\x5c "
	                        "user=Jörg\\xe2\\x80\\x8b\\xe2\\x80\\xa8\\xc2\\xa0\\xff "
	                        "topic=a\\x20b path=d e\n");
}
END_TEST

START_TEST(a_client_cannot_push_fields_out_of_a_line)
{
	g_autofree char *many = g_strnfill(65535, ' ');

	begin();
	vmq_info("a", "client=%s user=%s topic=%s filter=%s group=%s at %s", many, many, many, many,
	         many, "here");
	ck_assert(g_str_has_suffix(end(), "\\x20\\... at here\n"));
}
END_TEST

START_TEST(a_long_line_is_cut_and_ends_with_a_line_feed)
{
	g_autofree char *many = g_strnfill(10000, 'x');

	begin();
	vmq_info("a", "%s", many);
	const char *line = end();

	ck_assert_uint_eq(strlen(line), 2048);
	ck_assert_ptr_eq(strchr(line, '\n'), line + 2047);
}
END_TEST

/* Reads all lines that are available, returns their number, and copies the last one to TEXT. */
static unsigned
read_lines(int fd, char *text, size_t size)
{
	unsigned n = 0;
	size_t   used = 0;

	for (char c; read(fd, &c, 1) == 1;) {
		if (used == 0 || text[used - 1] == '\n')
			used = 0;
		ck_assert_uint_lt(used, size - 1);
		text[used++] = c;
		n += c == '\n';
	}
	text[used] = '\0';
	return n;
}

/* Standard error becomes pipe_ends[1], a blocking descriptor. */
static void
lose_lines(void)
{
	enum { N_LINES = 5000 };
	static char      text[4096];
	g_autofree char *padding = g_strnfill(200, 'x');

	fcntl(pipe_ends[0], F_SETFL, O_NONBLOCK);
	fcntl(pipe_ends[1], F_SETFL, 0);
	for (unsigned i = 0; i < N_LINES; i++)
		vmq_info("a", "%s", padding);

	unsigned n = read_lines(pipe_ends[0], text, sizeof(text));

	ck_assert_uint_gt(n, 0);
	ck_assert_uint_lt(n, N_LINES);
	vmq_info("a", "read again");

	g_autofree char *expected = g_strdup_printf(
		"<4>log: %u lines of the log were lost, because it was not read fast enough\n"
		"<6>a: read again\n",
		N_LINES - n);

	ck_assert_str_eq(end(), expected);
}

START_TEST(a_full_pipe_loses_lines_and_counts_them)
{
	begin();
	lose_lines();
}
END_TEST

START_TEST(a_full_socket_loses_lines_and_counts_them)
{
	begin();
	close(pipe_ends[0]);
	close(pipe_ends[1]);
	ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, pipe_ends), 0);
	become_journal();
	lose_lines();
}
END_TEST

START_TEST(a_rate_limit_allows_one_line_and_counts_the_others)
{
	VmqLogLimit limit = {0};
	unsigned    n_suppressed = 9;

	ck_assert(vmq_log_limit_allows(&limit, 3600000, &n_suppressed));
	ck_assert_uint_eq(n_suppressed, 0);
	for (unsigned i = 0; i < 5; i++)
		ck_assert(!vmq_log_limit_allows(&limit, 3600000, &n_suppressed));
	limit.next_us = 0; /* the interval is over */
	ck_assert(vmq_log_limit_allows(&limit, 3600000, &n_suppressed));
	ck_assert_uint_eq(n_suppressed, 5);
}
END_TEST

START_TEST(a_line_has_the_number_of_suppressed_lines)
{
	VmqLogLimit limit = {0};

	begin();
	for (unsigned i = 0; i < 3; i++)
		vmq_log_limited(&limit, 3600000, VMQ_LOG_WARN, "a", "full: %u", i);
	limit.next_us = 0; /* the interval is over */
	vmq_log_limited(&limit, 3600000, VMQ_LOG_WARN, "a", "full: %u", 3);
	ck_assert_str_eq(end(), "<4>a: full: 0\n<4>a: full: 3 (2 more since the last such line)\n");
}
END_TEST

START_TEST(a_burst_is_written_and_then_one_line_in_each_interval)
{
	LogBurst burst = {.most = 2, .interval_ms = 3600000};

	begin();
	for (unsigned i = 0; i < 4; i++)
		log_burst(&burst, "a", "%u", i);
	burst.limit.next_us -= 3600000 * INT64_C(1000);
	for (unsigned i = 4; i < 6; i++)
		log_burst(&burst, "a", "%u", i);
	log_set_debug("a");
	log_burst(&burst, "a", "6");
	log_burst(NULL, "a", "7");
	ck_assert_str_eq(end(), "<6>a: 0\n<6>a: 1\n"
	                        "<6>a: 4 (2 more since the last such line)\n<7>a: 6\n<7>a: 7\n");
}
END_TEST

START_TEST(a_line_can_be_a_json_object)
{
	g_autofree char *many = g_strnfill(10000, '"');

	log_set_json(true);
	begin();
	vmq_info("a", "%s", "\"\\\n\xff\xc3\xa4");

	const char *line = end(), *message = strstr(line, ",\"level\"");

	ck_assert(g_str_has_prefix(line, "<6>{\"time\":\"2"));
	ck_assert_str_eq(message, ",\"level\":\"info\",\"area\":\"a\",\"message\":"
	                          "\"\\\"\\\\?\xef\xbf\xbd\xc3\xa4\"}\n");
	log_set_name("node1");
	begin();
	vmq_info("a", "%s", many);
	line = end();
	ck_assert_uint_le(strlen(line), 4096);
	ck_assert_ptr_nonnull(strstr(line, ",\"node\":\"node1\","));
	ck_assert(g_str_has_suffix(line, "\\\"\"}\n"));
}
END_TEST

START_TEST(many_lines_at_once_are_written_like_single_ones)
{
	g_autoptr(GPtrArray) texts = g_ptr_array_new_with_free_func(g_free);

	for (unsigned i = 0; i < 60; i++)
		g_ptr_array_add(texts,
		                g_strdup_printf("%u\n%*s.", i, i == 30 ? 3000 : (int) i * 9, ""));
	for (int is_json = 0; is_json < 2; is_json++) {
		g_autoptr(GRegex) time = g_regex_new("\"time\":\"[^\"]*", 0, 0, NULL);

		log_set_json(is_json);
		begin();
		for (unsigned i = 0; i < texts->len; i++)
			vmq_info("a", "%s", (const char *) texts->pdata[i]);

		g_autofree char *single = g_regex_replace(time, end(), -1, 0, "", 0, NULL);

		begin();
		log_lines("a", (char **) texts->pdata, texts->len);

		g_autofree char *together = g_regex_replace(time, end(), -1, 0, "", 0, NULL);

		/* Of the longest line, JSON has room for more than a formatted message keeps. */
		g_auto(GStrv) wanted = g_strsplit(single, "\n", -1);
		g_auto(GStrv) got = g_strsplit(together, "\n", -1);

		ck_assert_uint_eq(g_strv_length(got), texts->len + 1);
		for (unsigned i = 0; i < texts->len; i++)
			ck_assert((is_json && i == 30) || g_str_equal(got[i], wanted[i]));
	}
	log_set_json(false);
}
END_TEST

UNIT_MAIN("log", many_lines_at_once_are_written_like_single_ones,
          a_line_has_its_time_its_level_and_its_area, under_systemd_a_line_has_a_priority_instead,
          lines_below_the_level_are_not_written, debug_lines_are_chosen_by_area,
          control_characters_are_replaced, a_client_cannot_imitate_fields,
          a_client_cannot_push_fields_out_of_a_line, a_long_line_is_cut_and_ends_with_a_line_feed,
          a_full_pipe_loses_lines_and_counts_them, a_full_socket_loses_lines_and_counts_them,
          a_rate_limit_allows_one_line_and_counts_the_others,
          a_line_has_the_number_of_suppressed_lines,
          a_burst_is_written_and_then_one_line_in_each_interval, a_line_can_be_a_json_object)
