/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log.h - writes the log to standard error
 *
 * A line begins with the time; in the journal of systemd with a priority instead.
 * It can also be a JSON object.
 * Writing never blocks: if the log is not read fast enough, lines are lost, and a later line has
 * their number.
 *
 * Threads: log_set_level(), log_set_json() and log_set_debug() on control, all else anywhere.
 */
#pragma once

#include <vibemq/log.h>

void log_set_level(VmqLogLevel level);

/* Whether each line is an object with the members time, level, area and message. */
void log_set_json(bool is_on);

/* Whether the standard error is the stream that systemd has named in JOURNAL_STREAM. */
bool log_goes_to_journal(void);

/* Each line has this name, which is not copied. NULL: none. Before other threads are started. */
void log_set_name(const char *name);

/* Lines of this level, and less important ones, become debug lines. */
void log_set_quiet(VmqLogLevel level);

/* A limit for lines of which an operator wants to see each one, but not a flood. */
typedef struct {
	unsigned    most; /* at once, and then one in each interval */
	unsigned    interval_ms;
	VmqLogLimit limit;
} LogBurst;

/*
 * Writes a line at the level info, if `burst` allows it. Otherwise, and if that is NULL, it is a debug
 * line.
 */
void log_burst(LogBurst *burst, const char *area, const char *format, ...) G_GNUC_PRINTF(3, 4);

/* Writes a line at the level info for each text, with few system calls. It replaces their control characters. */
void log_lines(const char *area, char *const *texts, unsigned n);

/* The areas whose debug lines are written: "conn,gossip*", for example. NULL: none. */
void log_set_debug(const char *globs);
