/* SPDX-License-Identifier: Apache-2.0 */
/*
 * settings.h - the broker's own options
 *
 * Options that are numbers, times or switches are declared in one place: SETTINGS here,
 * LISTENER_OPTIONS in net/listener/listener.h, LIMITS in core/common/limits.h. The others need code of their own,
 * in settings.c. A test compares man/vibemqd.yaml.5 and etc/vibemqd.yaml with all of them.
 *
 * Threads: control.
 * Memory:  strings live as long as the configuration tree that they were read from.
 */
#pragma once

#include "core/common/limits.h"
#include "net/listener/listener.h"

#include <vibemq/conf.h>
#include <vibemq/log.h>

#define SETTINGS_MAX_LISTENERS 32

/*
 * The address of the only listener if the configuration has none. Other machines cannot reach it.
 */
#define SETTINGS_DEFAULT_ADDRESS "127.0.0.1:1883"

/* The value of limits.memory_limit for "auto", for which the broker then chooses a limit. */
#define SETTINGS_AUTO UINT64_MAX

extern const VmqOption settings_options[];

/* clang-format off */
#define SETTINGS(TIME, SWITCH) \
	TIME(uint32_t, drain_timeout, ms, "10s", 100, 600000, \
	     "the longest time that the broker takes to stop") \
	TIME(uint32_t, watch_interval, ms, "5s", 50, 3600000, \
	     "how often the broker looks at the watch_files") \
	SWITCH(server_moved, "false", \
	       "whether MQTT 5 clients should keep using server_reference") \
	TIME(int64_t, retained_tombstone_ttl, ms, "24h", 60000, INT64_C(31536000000), \
	     "how long nodes remember that a retained message was cleared") \
	SWITCH(client_events, "false", \
	       "whether connects and disconnects are published below $SYS/brokers/") \
	TIME(uint32_t, sys_interval, ms, "10s", 0, 65535000, \
	     "how often the broker publishes its state in $SYS/broker/#; 0: never")
/* clang-format on */

typedef struct {
	const VmqConf  *conf; /* its section; NULL for the default listener */
	const char     *address;
	LayerSettings   layers;
	ListenerOptions options;
} SettingsListener;

typedef struct {
	SettingsListener listeners[SETTINGS_MAX_LISTENERS];
	unsigned         n_listeners;
	bool             has_default_listener; /* the configuration names none */

	const VmqConf *watch_files; /* a list; NULL: none */
	const VmqConf *control;     /* its section; NULL: that names no path */

	unsigned    workers; /* 0: one per core */
	VmqLogLevel log_level;
	bool        logs_json;
	const char *status_file; /* NULL: none */
	const char *control_path; /* of the socket for vibemqctl; NULL: none */
	uint16_t    control_mode; /* who may connect to it */
	bool        has_user_socket; /* instead of control_path; see <internal/user_socket.h> */
	uint32_t    max_retained_messages;
	bool        is_traffic_default; /* limits.max_traffic_bytes is not written */
	SETTINGS(FIELD_TIME, FIELD_SWITCH)
	Limits limits;
} Settings;

/*
 * Checks the tree against settings_options and reads it. `error` names the file, line and column.
 */
bool settings_read(VmqConf *conf, Settings *settings, GError **error);

/* For the flag -p: keeps only the first listener, and gives it this address, which is not copied. */
void settings_listen_only_at(Settings *settings, const char *loopback);

/* Calls listeners_prepare() for the listener with the number `i`. */
bool settings_prepare_listener(const Settings *settings, unsigned i, GError **error);

/*
 * For a reload: `running` is what the broker uses now, `next` is the new configuration. Options that only a
 * restart can change keep their values in `next`, and `changed` gets their names.
 */
void settings_keep_until_restart(const Settings *running, Settings *next, GPtrArray *changed);
