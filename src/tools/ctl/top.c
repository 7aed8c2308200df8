/* SPDX-License-Identifier: Apache-2.0 */
/* top.c - shows again and again how busy the brokers and their clients are */
#include "tools/ctl/top.h"

#include "tools/ctl/table.h"

#include <internal/json_line.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

#define INTERVAL_MS 1000

/* What is printed if there is no terminal, in rows. */
#define DEFAULT_ROWS 52

/* ---- the terminal ---- */

/* Another screen, without a cursor, that cuts off long lines; and back. */
#define ENTER "\033[?1049h\033[?25l\033[?7l"
#define LEAVE "\033[?7h\033[?25h\033[?1049l"
#define CLEAR "\033[H\033[J"

static struct termios settings; /* as they were */

/* Also called by a signal handler. */
static void
leave_screen(void)
{
	ssize_t unused = write(STDOUT_FILENO, LEAVE, strlen(LEAVE));

	(void) unused;
	tcsetattr(STDIN_FILENO, TCSANOW, &settings);
}

static void
on_signal(int number)
{
	leave_screen();
	signal(number, SIG_DFL);
	raise(number);
}

static void
enter_screen(void)
{
	struct termios keys;

	tcgetattr(STDIN_FILENO, &settings);
	keys = settings;
	keys.c_lflag &= ~(tcflag_t) (ICANON | ECHO); /* a key counts without Enter */
	keys.c_cc[VSUSP] = _POSIX_VDISABLE;          /* the shell would get this screen */
	signal(SIGINT, on_signal);
	signal(SIGTERM, on_signal);
	signal(SIGHUP, on_signal);
	signal(SIGPIPE, SIG_IGN); /* the broker has ended; there is an error for that */
	tcsetattr(STDIN_FILENO, TCSANOW, &keys);
	fputs(ENTER, stdout);
}

static unsigned
count_rows(void)
{
	struct winsize size;

	return ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_row > 0 ? size.ws_row
	                                                                       : DEFAULT_ROWS;
}

/* Waits for the next round. Returns false if there shall be none. */
static bool
wait_for_key(bool is_screen)
{
	struct pollfd keys = {.fd = STDIN_FILENO, .events = POLLIN};
	char          key = 0;

	if (poll(&keys, is_screen, INTERVAL_MS) <= 0)
		return true;
	return read(STDIN_FILENO, &key, 1) == 1 && key != 'q';
}

/* ---- answers ---- */

/* Appends all lines of an answer. */
static bool
ask(Connection *connection, const char *command, const char *node, GPtrArray *lines, GError **error)
{
	g_autoptr(JsonObject) request = json_object_new();
	GError     *problem = NULL;
	JsonObject *line;

	json_object_set_string_member(request, "command", command);
	if (node != NULL)
		json_object_set_string_member(request, "node", node);
	if (!connection_ask(connection, request, error))
		return false;
	while ((line = connection_read(connection, NULL, &problem)) != NULL)
		g_ptr_array_add(lines, json_object_ref(line));
	if (problem != NULL)
		g_propagate_error(error, problem);
	return problem == NULL;
}

/* Copies those of these members that the line has. */
static void
copy_members(JsonObject *to, JsonObject *line, const char *const *keys)
{
	for (; *keys != NULL; keys++)
		if (json_object_has_member(line, *keys))
			json_object_set_member(to, *keys,
			                       json_node_copy(json_object_get_member(line, *keys)));
}

/* ---- printing ---- */

/* A table of the lines of one type: the first `most` of them, with the highest values of `sort`. */
static void
print_lines(const GPtrArray *lines, const char *type, const char *const *keys, const char *sort,
            unsigned most)
{
	Table *table = table_new(sort, most);

	for (unsigned i = 0; i < lines->len; i++) {
		g_autoptr(JsonObject) row = json_object_new();

		if (!line_is(lines->pdata[i], type))
			continue;
		json_object_set_string_member(row, "type", type);
		copy_members(row, lines->pdata[i], keys);
		table_add(table, row, false);
	}
	if (table_end(table, NULL) == 0)
		puts("-");
}

/* The rates are lines of their own. They become members of the line with the state of the node. */
static void
join_rates(const GPtrArray *lines)
{
	static const char *const keys[] = {"received_per_s", "sent_per_s", "dropped_per_s", NULL};

	for (unsigned i = 0; i < lines->len; i++)
		for (unsigned k = 0; k < lines->len; k++) {
			JsonObject *status = lines->pdata[i], *rates = lines->pdata[k];

			if (line_is(status, "status") && line_is(rates, "rates") &&
			    g_str_equal(line_text(status, "node"), line_text(rates, "node")))
				copy_members(status, rates, keys);
		}
}

static gint64
add_up(const GPtrArray *lines, const char *key)
{
	gint64 sum = 0;

	for (unsigned i = 0; i < lines->len; i++)
		if (line_is(lines->pdata[i], "status"))
			sum += line_number(lines->pdata[i], key);
	return sum;
}

static void
print_sums(const GPtrArray *lines)
{
	g_autoptr(GDateTime) now = g_date_time_new_now_local();
	g_autofree char *time = g_date_time_format(now, "%H:%M:%S");

	printf("%s  %" G_GINT64_FORMAT " clients, %" G_GINT64_FORMAT
	       " messages/s received, %" G_GINT64_FORMAT " sent, %" G_GINT64_FORMAT " dropped\n\n",
	       time, add_up(lines, "clients"), add_up(lines, "received_per_s"),
	       add_up(lines, "sent_per_s"), add_up(lines, "dropped_per_s"));
}

static bool
has_type(const GPtrArray *lines, const char *type)
{
	for (unsigned i = 0; i < lines->len; i++)
		if (line_is(lines->pdata[i], type))
			return true;
	return false;
}

static void
print_round(const GPtrArray *lines)
{
	static const char *const of_nodes[] = {"node",           "state",      "clients",
	                                       "received_per_s", "sent_per_s", "dropped_per_s",
	                                       "memory_bytes",   NULL};
	static const char *const of_busy[] = {"messages_per_s", "client", "node", "address", NULL};
	static const char *const of_heavy[] = {"bytes_per_s", "messages_per_s", "client",
	                                       "node",        "address",        NULL};
	static const char *const of_queues[] = {"queued", "queue_bytes", "dropped", "client",
	                                        "node",   "address",     "away_s",  NULL};
	static const char *const of_flapping[] = {"connects", "window_s", "client", "node",
	                                          "address",  "why",      NULL};
	unsigned                 most = MAX(count_rows() / 4, 7) - 4;

	join_rates(lines);
	print_sums(lines);
	print_lines(lines, "status", of_nodes, "node", most);
	puts("\nBusiest clients");
	print_lines(lines, "busy", of_busy, "messages_per_s", most);
	puts("\nMost bytes");
	print_lines(lines, "heavy", of_heavy, "bytes_per_s", most);
	puts("\nLongest queues");
	print_lines(lines, "queue", of_queues, "queued", most);
	if (has_type(lines, "flapping")) {
		puts("\nClients that connect again and again");
		print_lines(lines, "flapping", of_flapping, "connects", most);
	}
	for (unsigned i = 0; i < lines->len; i++)
		if (line_is(lines->pdata[i], "error"))
			printf("%s: %s\n", line_text(lines->pdata[i], "node"),
			       line_text(lines->pdata[i], "error"));
}

bool
top_run(Connection *connection, const char *node, GError **error)
{
	bool is_screen = isatty(STDIN_FILENO) && isatty(STDOUT_FILENO), goes_on = true;

	setvbuf(stdout, NULL, _IOFBF, BUFSIZ); /* a round appears at once */
	if (is_screen)
		enter_screen();
	while (goes_on) {
		g_autoptr(GPtrArray) lines =
			g_ptr_array_new_with_free_func((GDestroyNotify) json_object_unref);

		if (!ask(connection, "status", node, lines, error) ||
		    !ask(connection, "top", node, lines, error))
			break;
		if (is_screen)
			fputs(CLEAR, stdout);
		print_round(lines);
		if (!is_screen)
			puts("");
		fflush(stdout);
		goes_on = wait_for_key(is_screen);
	}
	if (is_screen)
		leave_screen();
	return !goes_on;
}
