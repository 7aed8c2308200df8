/* SPDX-License-Identifier: Apache-2.0 */
/* log.c - writes the log to standard error */
#include "base/log.h"

#include "base/log_record.h"
#include "base/quote.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <poll.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define LINE_MAX_BYTES 2048

/* With more than this, a pipe could take only a part of a line. */
#define JSON_MAX_BYTES 4096

static _Atomic int           threshold = VMQ_LOG_INFO;
static atomic_bool           is_json;
static _Atomic(const char *) debug_globs;
static _Atomic unsigned      n_lost; /* lines that were lost and not reported yet */
static const char           *process_name;
static atomic_int            quiet_level = VMQ_LOG_DEBUG;

static const char *const names[] = {"error", "warn", "info", "debug"};
static const int         priorities[] = {3, 4, 6, 7}; /* sd-daemon(3) */

void
log_set_level(VmqLogLevel level)
{
	atomic_store_explicit(&threshold, level, memory_order_relaxed);
}

void
log_set_json(bool is_on)
{
	atomic_store_explicit(&is_json, is_on, memory_order_relaxed);
}

void
log_set_debug(const char *globs)
{
	/* The string is never freed, since another thread may be reading it. */
	atomic_store_explicit(&debug_globs, g_intern_string(globs), memory_order_release);
}

void
log_set_quiet(VmqLogLevel level)
{
	quiet_level = level;
}

void
log_set_name(const char *name)
{
	process_name = name;
}

bool
vmq_log_wants_debug(const char *area)
{
	if (atomic_load_explicit(&threshold, memory_order_relaxed) >= VMQ_LOG_DEBUG)
		return true;

	const char *globs = atomic_load_explicit(&debug_globs, memory_order_acquire);

	if (G_LIKELY(globs == NULL))
		return false;

	g_auto(GStrv) list = g_strsplit(globs, ",", -1);

	for (char **glob = list; *glob != NULL; glob++)
		if (fnmatch(*glob, area, 0) == 0)
			return true;
	return false;
}

static int
write_time(char *line, size_t room)
{
	static _Thread_local time_t printed_s;
	static _Thread_local char   printed[32];

	struct timespec now;
	struct tm       utc;

	clock_gettime(CLOCK_REALTIME, &now);
	if (now.tv_sec != printed_s || *printed == '\0')
		strftime(printed, sizeof(printed), "%Y-%m-%dT%H:%M:%S",
		         gmtime_r(&now.tv_sec, &utc));
	printed_s = now.tv_sec;
	return snprintf(line, room, "%s.%03dZ", printed, (int) (now.tv_nsec / 1000000));
}

/* Child processes inherit the variable, also those that write somewhere else: systemd.exec(5). */
bool
log_goes_to_journal(void)
{
	const char *stream = g_getenv("JOURNAL_STREAM");
	struct stat status;
	char        actual[48];

	if (stream == NULL || fstat(STDERR_FILENO, &status) != 0)
		return false;
	snprintf(actual, sizeof(actual), "%ju:%ju", (uintmax_t) status.st_dev,
	         (uintmax_t) status.st_ino);
	return strcmp(stream, actual) == 0;
}

/* What a line begins with, besides its area: for the journal of systemd its priority. */
static int
write_start(char *line, size_t room, VmqLogLevel level)
{
	if (log_goes_to_journal())
		return snprintf(line, room, "<%d>", priorities[level]);
	if (atomic_load_explicit(&is_json, memory_order_relaxed))
		return 0;

	int size = write_time(line, room);

	return size + snprintf(line + size, room - (size_t) size, " %-5s ", names[level]);
}

/* ---- what clients have chosen ---- */

/* The conversion of the next value in a format that a client has chosen, or NULL. */
static const char *
find_value(const char *format)
{
	static const char *const fields[] = {"client", "user",    "topic",       "filter",
	                                     "group",  "subject", "mount_point", "role"};

	for (const char *at = format; (at = strstr(at, "=%")) != NULL; at++) {
		if (!g_str_has_prefix(at, "=%s") && !g_str_has_prefix(at, "=%.*s"))
			continue;
		for (unsigned i = 0; i < G_N_ELEMENTS(fields); i++) {
			size_t n = strlen(fields[i]);

			if ((size_t) (at - format) >= n && memcmp(at - n, fields[i], n) == 0)
				return at + 1;
		}
	}
	return NULL;
}

/* How many bytes the part of a format before `end` prints. The compiler has checked the whole. */
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
static size_t G_GNUC_PRINTF(1, 0) measure(const char *format, const char *end, va_list args)
{
	g_autofree char *part = g_strndup(format, (gsize) (end - format));
	va_list          copy;

	va_copy(copy, args);

	int size = vsnprintf(NULL, 0, part, copy);

	va_end(copy);
	return (size_t) MAX(size, 0);
}
#pragma GCC diagnostic pop

/* As g_strdup_vprintf(), but the values of find_value() are escaped and shortened. */
static char *G_GNUC_PRINTF(1, 0) print_message(const char *format, va_list args)
{
	if (find_value(format) == NULL)
		return g_strdup_vprintf(format, args);

	g_autoptr(GString) raw = g_string_new(NULL);
	GString *line = g_string_new(NULL);
	size_t   done = 0;
	va_list  copy;

	va_copy(copy, args);
	g_string_vprintf(raw, format, copy);
	va_end(copy);
	for (const char *at = format; (at = find_value(at)) != NULL;) {
		size_t start = measure(format, at, args);
		size_t end = measure(format, strchr(at, 's') + 1, args);

		if (start < done || end < start || end > raw->len)
			break; /* another thread has changed an argument */
		g_string_append_len(line, raw->str + done, (gssize) (start - done));
		quote_value(line, raw->str + start, end - start);
		done = end;
	}
	g_string_append(line, raw->str + done);
	return g_string_free(line, FALSE);
}

/* ---- lines ---- */

/* Other text, such as the name of a file, may contain line feeds, too. */
static void
replace_controls(char *text)
{
	for (; *text != '\0'; text++) {
		if (G_LIKELY(*text >= ' ' && *text <= '~'))
			continue;
		if ((unsigned char) *text < 0x20 || *text == 0x7f)
			*text = '?';
		else if ((unsigned char) *text == 0xC2 && (unsigned char) text[1] - 0x80U < 0x20)
			text[0] = text[1] = '?'; /* U+0080 to U+009F in UTF-8 */
	}
}

/*
 * Writes a line, unless that would block, and returns whether all of it was written. Standard
 * error cannot be made non-blocking, because other processes may share it; instead a pipe or a
 * terminal is opened again for the line.
 */
static bool
write_now(const char *line, size_t size)
{
	struct pollfd error_output = {.fd = STDERR_FILENO, .events = POLLOUT};

	/* Not fstat(), after which each write to a file has to store a new, precise time of change. */
	if (lseek(STDERR_FILENO, 0, SEEK_CUR) >= 0)
		return write(STDERR_FILENO, line, size) == (ssize_t) size;

	ssize_t n_sent = send(STDERR_FILENO, line, size, MSG_DONTWAIT | MSG_NOSIGNAL);

	if (n_sent >= 0 || errno != ENOTSOCK)
		return n_sent == (ssize_t) size;

	int fd = open("/proc/self/fd/2", O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);

	if (fd < 0) /* a pipe that belongs to another user */
		return poll(&error_output, 1, 0) > 0 &&
		       write(STDERR_FILENO, line, size) == (ssize_t) size;

	bool is_written = write(fd, line, size) == (ssize_t) size;

	close(fd);
	return is_written;
}

/* Writes a string that has no control characters, and ends where `room` does. */
static int
write_string(char *line, size_t room, const char *text)
{
	g_autofree char *valid =
		g_utf8_make_valid(text, -1); /* a file name, or a line that was cut */
	size_t size = 0;

	line[size++] = '"';
	for (const char *at = valid, *next; *at != '\0'; at = next) {
		bool is_special = *at == '"' || *at == '\\';

		next = g_utf8_next_char(at);
		if (size + (size_t) (next - at) + 3 > room)
			break;
		if (is_special)
			line[size++] = '\\';
		memcpy(line + size, at, (size_t) (next - at));
		size += (size_t) (next - at);
	}
	line[size++] = '"';
	return (int) size;
}

static int
write_json(char *line, size_t room, VmqLogLevel level, const char *area, const char *text)
{
	int size = snprintf(line, room, "{\"time\":\"");

	size += write_time(line + size, room - (size_t) size);
	size += snprintf(line + size, room - (size_t) size, "\",\"level\":\"%s\",\"area\":\"%s\"",
	                 names[level], area);
	if (process_name != NULL) {
		size += snprintf(line + size, room - (size_t) size, ",\"node\":");
		size += write_string(line + size, room / 4, process_name);
	}
	size += snprintf(line + size, room - (size_t) size, ",\"message\":");
	size += write_string(line + size, room - (size_t) size - 1, text);
	line[size++] = '}';
	return size;
}

/* What the lines of one call have in common. */
static size_t
write_head(char *head, VmqLogLevel level, const char *area, bool as_json)
{
	int size = write_start(head, LINE_MAX_BYTES, level);

	if (!as_json)
		size += process_name == NULL ? snprintf(head + size, LINE_MAX_BYTES - (size_t) size,
		                                        "%s: ", area)
		                             : snprintf(head + size, LINE_MAX_BYTES - (size_t) size,
		                                        "%s: [%s] ", area, process_name);
	return (size_t) MIN(size, LINE_MAX_BYTES - 1);
}

/* Writes a line for each message, as many at once as a pipe takes whole. Returns how many were not written. */
static unsigned
write_messages(VmqLogLevel level, const char *area, char *const *texts, unsigned n)
{
	bool     as_json = atomic_load_explicit(&is_json, memory_order_relaxed);
	char     head[LINE_MAX_BYTES], lines[2 * JSON_MAX_BYTES];
	size_t   head_size = write_head(head, level, area, as_json), held = 0;
	unsigned n_written = 0;
	int      callers_errno = errno;

	for (unsigned i = 0, first = 0; i < n; i++) {
		char  *line = memcpy(lines + held, head, head_size);
		size_t size = head_size;

		if (as_json) {
			size += (size_t) write_json(line + size, JSON_MAX_BYTES - size - 1, level,
			                            area, texts[i]);
		} else {
			size += strnlen(texts[i], LINE_MAX_BYTES - 1 - size);
			memcpy(line + head_size, texts[i], size - head_size);
		}
		line[size++] = '\n';
		if (held + size > JSON_MAX_BYTES) {
			n_written += write_now(lines, held) ? i - first : 0;
			memmove(lines, line, size);
			held = 0;
			first = i;
		}
		held += size;
		if (i + 1 == n && write_now(lines, held))
			n_written += n - first;
	}
	errno = callers_errno;
	return n - n_written;
}

static bool
write_lost(unsigned n)
{
	char text[128];

	snprintf(text, sizeof(text),
	         "%u lines of the log were lost, because it was not read fast enough", n);
	return write_messages(VMQ_LOG_WARN, "log", &(char *){text}, 1) == 0;
}

static bool
is_wanted(VmqLogLevel level)
{
	return level == VMQ_LOG_DEBUG ||
	       (int) level <= atomic_load_explicit(&threshold, memory_order_relaxed);
}

static void
write_texts(VmqLogLevel level, const char *area, char *const *texts, unsigned n)
{
	if (level != VMQ_LOG_DEBUG && (int) level >= quiet_level) {
		if (!vmq_log_wants_debug(area))
			return;
		level = VMQ_LOG_DEBUG;
	}

	unsigned n_lost_before = atomic_exchange(&n_lost, 0);

	for (unsigned i = 0; i < n; i++)
		replace_controls(texts[i]);
	if (n_lost_before > 0 && !write_lost(n_lost_before))
		atomic_fetch_add(&n_lost, n_lost_before + n);
	else
		atomic_fetch_add(&n_lost, write_messages(level, area, texts, n));
}

void
log_lines(const char *area, char *const *texts, unsigned n)
{
	if (is_wanted(VMQ_LOG_INFO))
		write_texts(VMQ_LOG_INFO, area, texts, n);
}

/* Adds, if n_suppressed is not 0, how many such lines were not written. An advised command stays last. */
static void G_GNUC_PRINTF(4, 0) write_line(VmqLogLevel level, const char *area,
                                           unsigned n_suppressed, const char *format, va_list args)
{
	char             text[LINE_MAX_BYTES];
	g_autofree char *message = print_message(format, args);
	size_t           length = g_strlcpy(text, message, sizeof(text));
	const char      *command = strstr(message, ": vibemqctl ");
	size_t           size =
		MIN(command != NULL ? (size_t) (command - message) : length, sizeof(text) - 1);

	if (n_suppressed > 0)
		snprintf(text + size, sizeof(text) - size, " (%u more since the last such line)%s",
		         n_suppressed, message + size);
	write_texts(level, area, &(char *){text}, 1);
}

static _Thread_local GPtrArray *recorded_warnings;

void
log_record_warnings(GPtrArray *warnings)
{
	recorded_warnings = warnings;
}

void
log_repeat_warnings(const GPtrArray *warnings)
{
	for (unsigned i = 0; i < warnings->len; i += 2)
		vmq_warn(warnings->pdata[i], "%s", (const char *) warnings->pdata[i + 1]);
}

void
vmq_log(VmqLogLevel level, const char *area, const char *format, ...)
{
	va_list args;

	if (level == VMQ_LOG_WARN && recorded_warnings != NULL) {
		va_start(args, format);
		g_ptr_array_add(recorded_warnings, g_strdup(area));
		g_ptr_array_add(recorded_warnings, g_strdup_vprintf(format, args));
		va_end(args);
	}
	if (!is_wanted(level))
		return;
	va_start(args, format);
	write_line(level, area, 0, format, args);
	va_end(args);
}

/*
 * After a pause, the next lines are due in the past: so the last one of a burst is due now, and each line
 * makes the next one due an interval later.
 */
static bool
burst_allows(VmqLogLimit *limit, unsigned interval_ms, unsigned most, unsigned *n_suppressed)
{
	int64_t interval_us = (int64_t) interval_ms * 1000;
	int64_t now = g_get_monotonic_time();
	int64_t next = __atomic_load_n(&limit->next_us, __ATOMIC_RELAXED);
	int64_t first_us = now - (most - 1) * interval_us;
	int64_t due =
		next == 0 ? first_us : MAX(next, first_us); /* the clock may have just begun */

	if (now < next || !__atomic_compare_exchange_n(&limit->next_us, &next, due + interval_us,
	                                               false, __ATOMIC_RELAXED, __ATOMIC_RELAXED)) {
		__atomic_fetch_add(&limit->n_suppressed, 1, __ATOMIC_RELAXED);
		return false;
	}
	*n_suppressed = __atomic_exchange_n(&limit->n_suppressed, 0, __ATOMIC_RELAXED);
	return true;
}

bool
vmq_log_limit_allows(VmqLogLimit *limit, unsigned interval_ms, unsigned *n_suppressed)
{
	return burst_allows(limit, interval_ms, 1, n_suppressed);
}

void
vmq_log_limited(VmqLogLimit *limit, unsigned interval_ms, VmqLogLevel level, const char *area,
                const char *format, ...)
{
	unsigned n_suppressed;
	va_list  args;

	if (!is_wanted(level) || !vmq_log_limit_allows(limit, interval_ms, &n_suppressed))
		return;
	va_start(args, format);
	write_line(level, area, n_suppressed, format, args);
	va_end(args);
}

void
log_burst(LogBurst *burst, const char *area, const char *format, ...)
{
	unsigned    n_suppressed = 0;
	VmqLogLevel level = VMQ_LOG_INFO;
	va_list     args;

	if (burst == NULL || !is_wanted(level) ||
	    !burst_allows(&burst->limit, burst->interval_ms, burst->most, &n_suppressed)) {
		if (!vmq_log_wants_debug(area))
			return;
		level = VMQ_LOG_DEBUG;
	}
	va_start(args, format);
	write_line(level, area, n_suppressed, format, args);
	va_end(args);
}
