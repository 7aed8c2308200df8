/* SPDX-License-Identifier: Apache-2.0 */
/* operate.c - the commands that concern the whole broker */
#include "daemon/operate.h"

#include "base/log.h"
#include "conf/conf.h"
#include "control/common/answer.h"
#include "control/common/confirm.h"
#include "control/common/facts.h"
#include "control/control.h"
#include "control/health/health.h"
#include "control/queues/deserted_groups.h"
#include "core/common/core.h"
#include "core/common/hold.h"
#include "core/memory/memory.h"
#include "core/storage/retained.h"
#include "core/sys.h"
#include "daemon/drain.h"
#include "daemon/file_watch.h"
#include "daemon/reload_health.h"
#include "daemon/reload_queue.h"
#include "daemon/version.h"
#include "net/conn.h"
#include "net/listener/listener.h"
#include "net/listener/mount.h"
#include "session/events.h"
#include "session/rights/rights.h"

#include <errno.h>
#include <fcntl.h>
#include <internal/user_socket.h>
#include <sys/resource.h>
#include <unistd.h>

#include <internal/control.h>
#include <vibemq/loop.h>
#include <vibemq/metrics.h>

static int64_t started_ms;
static const Operations *broker;

static int64_t
count(VmqCounter counter)
{
	return vmq_counter_read(counter);
}

/* The two counters are not read at the same moment. */
static int64_t
count_clients(void)
{
	/* Operators wait for 0 during a drain, which leaves exports and bridges connected. */
	if (drain_is_on())
		return conns_count_outside();
	return MAX(0, count(core.counters.connects) - count(core.counters.disconnects));
}

static void
put_hold(VmqAnswer *answer)
{
	const char *text;

	vmq_answer_text(answer, "hold", hold_get(&text));
	vmq_answer_text(answer, "hold_text", text);
}

static VmqAnswerState
run_status(void *unused, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	const CoreCounters *counters = &core.counters;

	(void) unused;
	(void) position;
	vmq_answer_line(answer, "status");
	vmq_answer_text(answer, "state", broker->get_state());
	vmq_answer_text(answer, "code", broker->get_state_code());
	put_hold(answer);
	vmq_answer_health(answer);
	vmq_answer_text(answer, "version", PACKAGE_VERSION);
	if (version_commit[0] != '\0')
		vmq_answer_text(answer, "commit", version_commit);
	vmq_answer_number(answer, "uptime_s", (vmq_now_ms() - started_ms) / 1000);
	vmq_answer_number(answer, "clients", count_clients());
	vmq_answer_number(answer, "sessions", count(counters->sessions));
	vmq_answer_number(answer, "subscriptions", count(counters->subscriptions));
	vmq_answer_number(answer, "retained", retained_count(core.retained));
	vmq_answer_number(answer, "received_per_s",
	                  (int64_t) (sys_get_rate("load/publish/received") + 0.5));
	vmq_answer_number(answer, "sent_per_s",
	                  (int64_t) (sys_get_rate("load/publish/sent") + 0.5));
	vmq_answer_number(answer, "memory_bytes", (int64_t) memory_now());
	if (growth_get_limit() != 0)
		vmq_answer_number(answer, "memory_limit_bytes", (int64_t) growth_get_limit());
	facts_put(answer);
	health_put_down(request, answer);
	return VMQ_ANSWER_DONE;
}

/* ---- listeners ---- */

static void
put_expiry(VmqAnswer *answer, const char *key, int64_t left_s)
{
	if (left_s != INT64_MAX)
		vmq_answer_number(answer, key, left_s);
}

static VmqAnswerState
run_listeners(void *unused, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	ListenerInfo info;

	(void) unused;
	(void) request;
	(void) position;
	for (unsigned i = 0; listeners_get(i, &info); i++) {
		vmq_answer_line(answer, "listener");
		vmq_answer_text(answer, "listener", info.address);
		vmq_answer_number(answer, "connections", info.n_connections);
		put_expiry(answer, "certificate_expires_s", info.expires.certificate_s);
		put_expiry(answer, "client_ca_expires_s", info.expires.client_ca_s);
		put_expiry(answer, "crl_expires_s", info.expires.crl_s);
		put_expiry(answer, "first_expires_s", info.expires.first_s);
	}
	return VMQ_ANSWER_DONE;
}

/* ---- counters ---- */

typedef struct {
	VmqAnswer  *answer;
	const char *pattern; /* NULL: all */
} Counters;

static void
put_counter(const char *name, const char *help, int64_t value, void *data)
{
	const Counters *to = data;

	if (to->pattern != NULL && !g_pattern_match_simple(to->pattern, name))
		return;
	vmq_answer_line(to->answer, "counter");
	vmq_answer_text(to->answer, "counter", name);
	vmq_answer_number(to->answer, "value", value);
	vmq_answer_text(to->answer, "help", help);
}

static VmqAnswerState
run_counters(void *unused, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	Counters to = {answer, vmq_request_get(request, "counter")};

	(void) unused;
	(void) position;
	vmq_counter_foreach(put_counter, &to);
	return VMQ_ANSWER_DONE;
}

/* ---- changes ---- */

typedef struct {
	Reload   *reload; /* NULL: it was not requested yet */
	VmqSaving saving;
} ReloadCommand;

static void
clear_reload_command(void *command)
{
	reload_queue_unref(((ReloadCommand *) command)->reload);
}

static VmqAnswerState
run_reload(void *unused, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	ReloadCommand *command =
		vmq_request_get_state(request, sizeof(*command), clear_reload_command);

	(void) unused;
	(void) position;
	if (command->reload == NULL) {
		reload_queue_request();
		command->reload = reload_queue_ref_last();
	}

	const Reload *reload = command->reload;

	if (!reload->is_done)
		return VMQ_ANSWER_LATER;
	if (reload->error != NULL)
		vmq_answer_error(answer, "the old configuration stays in use: %s",
		                 reload->error->message);
	else if (reload->has_written &&
	         confirm_await_journal(&command->saving, answer) == VMQ_ANSWER_LATER)
		return VMQ_ANSWER_LATER;
	if (answer->has_error || reload_health_refuse_replaced(answer))
		return VMQ_ANSWER_DONE;
	vmq_answer_line(answer, "reloaded");
	vmq_answer_text(answer, "configuration", "reloaded");
	vmq_answer_text(answer, "state", broker->get_state());
	reload_health_put_warnings(answer);
	return VMQ_ANSWER_DONE;
}

#define DRAIN_PER_SECOND 500

static VmqAnswerState
run_drain(void *unused, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	const char *rate = vmq_request_get(request, "rate");
	guint64     per_second = DRAIN_PER_SECOND;

	(void) unused;
	(void) position;
	if (rate != NULL && !g_ascii_string_to_unsigned(rate, 10, 1, 1000000, &per_second, NULL)) {
		vmq_answer_error(answer,
		                 "\"%s\" is not a rate: write clients per second, such as 500",
		                 rate);
		return VMQ_ANSWER_DONE;
	}

	/* A reload ends a drain, so those that were requested earlier must be done first. */
	void **earlier = vmq_request_get_slot(request, reload_queue_unref);

	if (*earlier == NULL)
		*earlier = reload_queue_ref_last();
	if (*earlier != NULL && !((const Reload *) *earlier)->is_done)
		return VMQ_ANSWER_LATER;
	broker->drain((unsigned) per_second);
	vmq_answer_line(answer, "draining");
	vmq_answer_number(answer, "clients", count_clients());
	vmq_answer_number(answer, "takes_s", count_clients() / (int64_t) per_second + 1);
	return VMQ_ANSWER_DONE;
}

static VmqAnswerState
run_log(void *unused, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	const char *areas = vmq_request_get(request, "debug");

	(void) unused;
	(void) position;
	log_set_debug(areas);
	vmq_answer_line(answer, "log");
	vmq_answer_text(answer, "debug", areas != NULL ? areas : "none");
	return VMQ_ANSWER_DONE;
}

static const VmqArgument arguments_of_drain[] = {
	{.name = "rate",
         .value = "N",
         .help = "how many clients are disconnected in each second; default: 500"},
	{.name = NULL},
};

static const VmqArgument arguments_of_log[] = {
	{.name = "debug",
         .value = "AREAS",
         .is_first = true,
         .help = "the areas whose debug lines are written, such as \"conn,session\"; by default "
                 "none"},
	{.name = NULL},
};

static const VmqArgument arguments_of_counters[] = {
	{.name = "counter",
         .value = "PATTERN",
         .is_first = true,
         .help = "only counters whose name is like this: * stands for any text"},
	{.name = NULL},
};

static const VmqCommand commands[] = {
	{.name = "status",
         .help = "shows the state, clients, message rates and memory of each node",
         .run = run_status},
	{.name = "counters",
         .help = "lists everything that is counted since the start",
         .arguments = arguments_of_counters,
         .run = run_counters},
	{.name = "reload",
         .help = "makes a node read its configuration again, as SIGHUP does",
         .flags = VMQ_COMMAND_ONE_NODE | VMQ_COMMAND_CHANGES,
         .run = run_reload},
	{.name = "drain",
         .help = "prepares a node for a stop: refuses new clients, and disconnects the others",
         .arguments = arguments_of_drain,
         .flags = VMQ_COMMAND_ONE_NODE | VMQ_COMMAND_CHANGES,
         .run = run_drain},
	{.name = "log",
         .help = "chooses which debug lines are written to the log",
         .arguments = arguments_of_log,
         .flags = VMQ_COMMAND_CHANGES,
         .run = run_log},
	{.name = "listeners",
         .help = "lists the addresses at which clients connect",
         .run = run_listeners},
	{.name = NULL},
};

void
operate_start(const Operations *operations)
{
	broker = operations;
	started_ms = vmq_now_ms();
	health_start(operations->get_state);
	deserted_groups_start();
	vmq_commands_add(NULL, commands, NULL);
}

static void
listen_for_user(mode_t mode)
{
	g_autoptr(GError) failure = NULL;
	g_autofree char *path = user_socket_get_path(true, &failure);

	if (path != NULL && control_listen(path, mode, &failure))
		vmq_info("broker", "the socket for vibemqctl is %s", path);
	else
		vmq_warn("broker",
		         "vibemqctl cannot reach this broker: %s; to give it a socket, set "
		         "control.path, and pass that path to vibemqctl with -s",
		         failure->message);
}

bool
operate_listen(const Settings *settings, GError **error)
{
	g_autoptr(GError) failure = NULL;

	if (settings->has_user_socket) {
		listen_for_user(settings->control_mode);
		return true;
	}
	if (settings->control_path == NULL ||
	    control_listen(settings->control_path, settings->control_mode, &failure))
		return true;
	if (settings->control == NULL) {
		vmq_warn("broker", "vibemqctl cannot reach this broker: %s", failure->message);
		return true;
	}
	conf_prefix_place(settings->control, "path", &failure);
	g_propagate_error(error, g_steal_pointer(&failure));
	return false;
}

void
operate_apply(const Settings *settings)
{
	GArray *listeners = g_array_new(FALSE, FALSE, sizeof(RightsListener));

	events_set_on(settings->client_events);
	for (unsigned i = 0; i < settings->n_listeners; i++) {
		const SettingsListener *one = &settings->listeners[i];
		RightsListener          listener = {
				 .address = g_intern_string(one->address),
				 .identifies = one->layers.proxy_identifies ||
		                               one->layers.tls.identity != TLS_IDENTITY_NONE,
				 .allows_anonymous = one->options.anonymous != ANONYMOUS_REFUSED,
				 .uses_name_as_id = one->options.username_as_client_id,
				 .mounts_user = !one->options.literal_mount_point &&
		                                mount_names_user(one->options.mount),
				 .mount = one->options.mount,
				 .max_qos = one->options.max_qos,
                };

		g_array_append_val(listeners, listener);
	}
	rights_renew(listeners);
	file_watch_apply(settings, reload_queue_request);
}

void
operate_stop(void)
{
	health_stop();
	deserted_groups_stop();
	file_watch_stop();
}

static void
raise_file_limit(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur == limit.rlim_max)
		return;
	limit.rlim_cur = limit.rlim_max;
	if (setrlimit(RLIMIT_NOFILE, &limit) != 0)
		vmq_warn("broker",
		         "cannot raise the limit of open files, which limits connections: %s",
		         g_strerror(errno));
}

/*
 * Linux doubles its table of descriptors when that is full. In a process with threads, it then waits
 * 10 to 20 ms, and so does each worker that accepts a connection. This many take 128 KiB of its memory;
 * beyond them, the waits are too rare to matter.
 */
#define EARLY_DESCRIPTORS 16384

void
operate_prepare_descriptors(void)
{
	raise_file_limit();

	int last = (int) MIN(sysconf(_SC_OPEN_MAX), EARLY_DESCRIPTORS) - 1;
	int fd = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, last);

	if (fd >= 0)
		close(fd);
}
