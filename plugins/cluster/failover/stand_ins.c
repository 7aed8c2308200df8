/* SPDX-License-Identifier: Apache-2.0 */
/* stand_ins.c - supervises the stand-ins: child processes that hand out dead nodes' sessions */
#include "failover/stand_ins.h"

#include "failover/channel.h"
#include "failover/program.h"
#include "failover/tap.h"
#include "link/protection.h"
#include "link/tunnel.h"

#include <errno.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <internal/damage.h>
#include <internal/replicas.h>
#include <vibemq/log.h>

/* A failed stand-in is restarted after a pause, which doubles with each failure up to a limit. */
#define PAUSE_MS  250
#define DOUBLINGS 7

/* A stand-in counts as frozen if it uses no CPU time for this many times ack_timeout. */
#define STILL_FOR 5

#define BIT(n) (1u << (n))

typedef enum {
	PROCESS_WAITING, /* starts at `start_ms`, once no keeper request is pending */
	PROCESS_READING,
	PROCESS_SALVAGING, /* the keeper reads what is left of a damaged replica */
	PROCESS_RUNNING,
	PROCESS_GONE,   /* the stand-in has exited after emptying its journal */
	PROCESS_CLOSED, /* the Process is freed once no keeper request is pending */
} ProcessState;

typedef struct {
	StandIns    *all;
	ProcessState state;
	char        *name;
	uint64_t     disk;
	Tap          tap;
	int64_t      start_ms;
	unsigned     n_failed;
	bool         is_asking; /* A request to the keeper is unanswered. */
	bool         is_empty;
	GError      *read_error; /* why the last reading of the replica has failed, or NULL */

	/* The remaining fields are valid while the stand-in runs. */
	pid_t      pid;
	Channel   *channel;
	char      *address; /* where the stand-in accepts links; NULL until it has said so */
	GPtrArray *tunnels;
	bool       is_whole; /* The stand-in's first snapshot has replaced the local replica. */
	uint64_t   syncing, synced;
	bool       is_syncing_whole, is_synced_whole;
	uint64_t   told_release, told_pace;
	int64_t    cpu_ns;   /* the stand-in's CPU time at the last tick */
	int64_t    still_ms; /* for how long `cpu_ns` has not changed */
} Process;

typedef struct {
	uint64_t journal;
	int64_t  at_ms;
} Arrival;

struct StandIns {
	Cluster    *cluster;
	Keeper     *keeper;
	Agent      *agent;
	GPtrArray  *processes;
	int64_t     patience_ms, ticked_ms;
	VmqCounter  n_running;
	Replicator *repl;

	GHashTable *arrivals; /* journal ID -> Arrival: when our replica last received data */
};

static void
set_state(Process *process, ProcessState next)
{
	static const unsigned may_follow[] = {
		[PROCESS_WAITING] =
			BIT(PROCESS_READING) | BIT(PROCESS_SALVAGING) | BIT(PROCESS_CLOSED),
		[PROCESS_SALVAGING] =
			BIT(PROCESS_RUNNING) | BIT(PROCESS_WAITING) | BIT(PROCESS_CLOSED),
		[PROCESS_READING] =
			BIT(PROCESS_RUNNING) | BIT(PROCESS_WAITING) | BIT(PROCESS_CLOSED),
		[PROCESS_RUNNING] = BIT(PROCESS_WAITING) | BIT(PROCESS_GONE) | BIT(PROCESS_CLOSED),
		[PROCESS_GONE] = BIT(PROCESS_CLOSED),
		[PROCESS_CLOSED] = 0,
	};

	g_assert((may_follow[process->state] & BIT(next)) != 0);
	vmq_counter_add(process->all->n_running,
	                (next == PROCESS_RUNNING) - (process->state == PROCESS_RUNNING));
	process->state = next;
}

static Process *
find(const StandIns *all, uint64_t journal)
{
	for (guint i = 0; i < all->processes->len; i++) {
		Process *process = all->processes->pdata[i];

		if (process->tap.journal == journal && process->state != PROCESS_CLOSED)
			return process;
	}
	return NULL;
}

/* ---- the end of a process ---- */

/* Waits for a killed process. A large one exits slowly, so this usually runs on another thread. */
static void
reap(void *pid)
{
	while (waitpid(GPOINTER_TO_INT(pid), NULL, 0) < 0 && errno == EINTR)
		continue;
}

static void
ignore(void *data)
{
	(void) data;
}

static void
end_process(Process *process, bool waits)
{
	if (process->pid == 0)
		return;
	kill(process->pid, SIGKILL);
	if (waits)
		reap(GINT_TO_POINTER(process->pid));
	else
		vmq_offload(reap, ignore, GINT_TO_POINTER(process->pid));
	process->pid = 0;
	g_clear_pointer(&process->channel, channel_free);
	g_clear_pointer(&process->address, g_free);
	g_ptr_array_set_size(process->tunnels, 0);
	tap_clear(&process->tap);
}

static void
try_again(Process *process, const char *why)
{
	unsigned pause_ms = PAUSE_MS << MIN(process->n_failed, DOUBLINGS);

	end_process(process, false);
	set_state(process, PROCESS_WAITING);
	process->n_failed++;
	process->start_ms = vmq_now_ms() + pause_ms;
	vmq_warn("cluster",
	         "the stand-in for %s %s: its sessions wait, and another one is started in %u ms",
	         process->name, why, pause_ms);
}

static void
on_closed(void *data)
{
	Process *process = data;

	if (!process->is_empty) {
		try_again(process, "has ended, perhaps because memory was short");
		return;
	}
	end_process(process, false);
	set_state(process, PROCESS_GONE);
}

/* ---- storing what a stand-in writes ---- */

static void
tell_positions(Process *process)
{
	uint64_t release =
		process->is_synced_whole ? MIN(process->tap.released, process->synced) : 0;
	uint64_t pace = MIN(tap_get_pace(&process->tap), process->synced);

	if (release > process->told_release)
		channel_send(process->channel, CHANNEL_RELEASE, release, (VmqBytes){0});
	if (pace != process->told_pace)
		channel_send(process->channel, CHANNEL_PACE, pace, (VmqBytes){0});
	process->told_release = MAX(process->told_release, release);
	process->told_pace = pace;
}

static void on_synced(void *data, uint64_t journal, bool has_failed);

static void
sync_more(Process *process)
{
	if (process->is_asking || process->synced == process->tap.end)
		return;
	process->is_asking = true;
	process->syncing = process->tap.end;
	process->is_syncing_whole = process->is_whole;
	keeper_sync(process->all->keeper, process->tap.journal, on_synced, process);
}

static void
on_synced(void *data, uint64_t journal, bool has_failed)
{
	Process *process = data;

	(void) journal;
	process->is_asking = false;
	if (process->state != PROCESS_RUNNING)
		return;
	if (has_failed && !process->is_empty) {
		try_again(process, "cannot write to the disk of this node");
		return;
	}
	if (has_failed)
		return;
	process->synced = process->syncing;
	process->is_synced_whole = process->is_syncing_whole;
	sync_more(process);
	tell_positions(process);
}

static void
take_units(Process *process, VmqBytes units, uint64_t end)
{
	Keeper         *keeper = process->all->keeper;
	ReplicaProgress progress = keeper_add(keeper, process->tap.journal, units);

	if (progress == REPLICA_UNREADABLE) {
		try_again(process, "has a later version of vibemqd, so this node needs a restart");
		return;
	}
	if (progress == REPLICA_COMPLETE && !process->is_whole) {
		process->is_whole = true;
		keeper_replace(keeper, process->tap.journal);
	}
	tap_append(&process->tap, units, end);
	sync_more(process);
}

/* A stand-in's request for a segment. It may exit before the answer, so we keep only its IDs. */
typedef struct {
	StandIns *all;
	uint64_t  journal;
	pid_t     pid;
} SegmentReader;

static void
on_blocks(VmqSegmentResult result, GBytes *blocks, const char *why, void *data)
{
	g_autofree SegmentReader *reader = data;
	const Process            *process = find(reader->all, reader->journal);

	if (process != NULL && process->pid == reader->pid)
		channel_send(process->channel, CHANNEL_BLOCKS, result,
		             result == VMQ_SEGMENT_OK ? wire_view(blocks)
		                                      : vmq_bytes(why != NULL ? why : ""));
}

static void
read_segment(const Process *process, const uint8_t *bytes, uint64_t offset)
{
	SegmentReader  reader = {process->all, process->tap.journal, process->pid};
	VmqSegmentName name;

	memcpy(name.bytes, bytes, sizeof(name.bytes));
	replicator_read(process->all->repl, &name, offset, on_blocks,
	                g_memdup2(&reader, sizeof(reader)));
}

static void
on_message(void *data, ChannelType type, uint64_t number, VmqBytes bytes)
{
	Process *process = data;

	if (type == CHANNEL_UNITS) {
		take_units(process, bytes, number);
	} else if (type == CHANNEL_ADDRESS && process->address == NULL) {
		process->address = g_strndup((const char *) bytes.data, bytes.size);
	} else if (type == CHANNEL_SESSIONS) {
		agent_note_sessions(process->all->agent, process->tap.journal, number);
	} else if (type == CHANNEL_READ && bytes.size == sizeof(VmqSegmentName)) {
		read_segment(process, bytes.data, number);
	} else if (type == CHANNEL_EMPTY) {
		process->is_empty = true;
		agent_drained(process->all->agent, process->tap.journal);
	}
}

static const ChannelEvents channel_events = {on_message, on_closed};

/* ---- starting a stand-in ---- */

static char **
make_environment(const Process *process, bool has_copy)
{
	char           **environment = g_environ_unsetenv(g_get_environ(), "NOTIFY_SOCKET");
	const Arrival   *last = g_hash_table_lookup(process->all->arrivals, &process->tap.journal);
	g_autofree char *setup = g_strdup_printf(
		"%" G_GINT64_MODIFIER "x %" G_GINT64_MODIFIER "x %d %d %" G_GINT64_MODIFIER "x",
		process->tap.journal, process->disk, keeper_has_disk(process->all->keeper),
		has_copy, last != NULL ? (uint64_t) last->at_ms : 0);

	environment = g_environ_setenv(environment, STAND_IN_FOR, process->name, TRUE);
	return g_environ_setenv(environment, CHANNEL_SETUP, setup, TRUE);
}

static void
tell_directory(const Process *process)
{
	const Cluster *cluster = process->all->cluster;
	g_autoptr(GBytes) packed = channel_pack_directory(cluster->directory);

	channel_send(process->channel, CHANNEL_DIRECTORY, cluster->directory_version,
	             wire_view(packed));
}

/* Starts the stand-in, and returns 0 or an errno. `copy` is the replica's fd, or -1 if none. */
static int
spawn(Process *process, int copy)
{
	g_autofree char *title = g_strdup_printf("vibemqd[%s]", process->name); /* for ps(1) */
	g_auto(GStrv) environment = make_environment(process, copy >= 0);
	int sockets[2], error;

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, sockets) != 0)
		return errno;
	error = program_spawn(title, environment, sockets[1], copy, CHANNEL_COPY_FD, &process->pid);
	close(sockets[1]);
	if (error != 0) {
		close(sockets[0]);
		process->pid = 0;
		return error;
	}
	process->channel = channel_new(sockets[0], &channel_events, process);
	return 0;
}

static void
start(Process *process, int copy)
{
	int error = spawn(process, copy);

	if (error != 0) {
		g_autofree char *why = g_strdup_printf("cannot be started: %s", g_strerror(error));

		try_again(process, why);
		return;
	}
	set_state(process, PROCESS_RUNNING);
	process->is_whole = process->is_synced_whole = false;
	process->synced = process->told_release = process->told_pace = 0;
	process->cpu_ns = process->still_ms = 0;
	keeper_begin(process->all->keeper, process->tap.journal);
	if (process->tap.given > 0)
		agent_renew(process->all->agent, process->tap.journal);
	tell_directory(process);
	vmq_debug("cluster",
	          "process %d of this node stands in for %s, and gives its sessions away",
	          (int) process->pid, process->name);
}

static void
report_salvage(const Process *process)
{
	g_autofree char *text = g_strdup_printf(
		"the sessions of %s have failed over from a damaged replica (%s), so messages, "
		"subscriptions or sessions may be missing, and messages may be delivered again",
		process->name, process->read_error->message);

	vmq_error("cluster", "%s; check the disk", text);
	vmq_damage_report(NULL, "%s", text);
}

static void
on_read(void *data, uint64_t journal, int fd)
{
	Process *process = data;

	process->is_asking = false;
	if (process->state == PROCESS_SALVAGING && fd >= 0)
		report_salvage(process);
	g_clear_error(&process->read_error);
	if (process->state != PROCESS_CLOSED && fd < 0) {
		process->read_error = g_error_copy(keeper_get_read_error(process->all->keeper));
		agent_note_unreadable(process->all->agent, journal);
		try_again(process, "cannot read the replica (see `vibemqctl health`)");
	} else if (process->state != PROCESS_CLOSED) {
		start(process, fd);
	}
	if (fd >= 0)
		close(fd);
}

/* Returns whether our replica is damaged, and the cluster map lists no other in-sync copy. */
static bool
must_salvage(const Process *process)
{
	return g_error_matches(process->read_error, G_FILE_ERROR, G_FILE_ERROR_IO) &&
	       agent_count_listed(process->all->agent, process->tap.journal) == 1;
}

static void
salvage(Process *process)
{
	Keeper *keeper = process->all->keeper;

	set_state(process, PROCESS_SALVAGING);
	process->is_asking = true;
	keeper_set_filter(keeper, vmq_replica_salvage);
	keeper_read(keeper, process->tap.journal, on_read, process);
	keeper_set_filter(keeper, vmq_replica_read_needed);
}

static void
prepare(Process *process)
{
	Keeper *keeper = process->all->keeper;

	set_state(process, PROCESS_READING);
	process->is_asking = keeper_has_replica(keeper, process->tap.journal);
	if (process->is_asking)
		keeper_read(keeper, process->tap.journal, on_read, process);
	else
		start(process, -1); /* Having no replica means that nothing was acknowledged. */
}

void
stand_ins_tend(StandIns *all)
{
	for (guint i = all->processes->len; i-- > 0;) {
		Process *process = all->processes->pdata[i];

		if (process->state == PROCESS_RUNNING)
			tell_positions(process);
		else if (process->state == PROCESS_CLOSED && !process->is_asking)
			g_ptr_array_remove_index_fast(all->processes, i);
		else if (process->state == PROCESS_WAITING && must_salvage(process))
			salvage(process);
		else if (process->state == PROCESS_WAITING && !process->is_asking &&
		         vmq_now_ms() >= process->start_ms &&
		         process->tap.journal != all->cluster->vacating)
			prepare(process);
	}
}

/*
 * Replaces a stand-in that uses no CPU time: it must be frozen, as even an idle one runs timers.
 * Heartbeats cannot show this, as a healthy stand-in sends none while it reads a large journal.
 */
static void
check_progress(Process *process)
{
	int64_t cpu_ns = program_get_cpu_ns(process->pid);

	process->still_ms = cpu_ns == process->cpu_ns ? process->still_ms + AGENT_TICK_MS : 0;
	process->cpu_ns = cpu_ns;
	if (cpu_ns >= 0 && process->still_ms >= process->all->patience_ms)
		try_again(process, "has stood still");
}

/*
 * Looks for frozen stand-ins, at most once per AGENT_TICK_MS. Each check counts as only that much time,
 * however late it comes, so that a pause of the whole node does not make a stand-in seem frozen.
 */
void
stand_ins_tick(StandIns *all)
{
	if (vmq_now_ms() - all->ticked_ms < AGENT_TICK_MS)
		return;
	all->ticked_ms = vmq_now_ms();
	for (guint i = 0; i < all->processes->len; i++) {
		Process *process = all->processes->pdata[i];

		if (process->state == PROCESS_RUNNING && !process->is_empty)
			check_progress(process);
	}
}

/* ---- the agent ---- */

void
stand_ins_note_units(StandIns *all, uint64_t journal)
{
	Arrival  arrival = {journal, vmq_now_ms()};
	Arrival *last = g_hash_table_lookup(all->arrivals, &journal);

	if (last != NULL)
		*last = arrival;
	else
		g_hash_table_add(all->arrivals, g_memdup2(&arrival, sizeof(arrival)));
}

void
stand_ins_note_discard(StandIns *all, uint64_t journal)
{
	g_hash_table_remove(all->arrivals, &journal);
}

void
stand_ins_open(StandIns *all, const MapJournal *entry)
{
	Process *process = g_new0(Process, 1);

	g_assert(find(all, entry->id) == NULL);
	process->all = all;
	process->name = g_strdup(entry->origin);
	process->disk = entry->writer_disk;
	process->tap = (Tap){.agent = all->agent, .journal = entry->id};
	process->tunnels = g_ptr_array_new_with_free_func(tunnel_free);
	g_ptr_array_add(all->processes, process);
}

void
stand_ins_close(StandIns *all, uint64_t journal)
{
	Process *process = find(all, journal);

	if (process == NULL)
		return;
	end_process(process, false);
	set_state(process, PROCESS_CLOSED);
}

void
stand_ins_snapshot(StandIns *all, uint64_t journal)
{
	const Process *process = find(all, journal);

	if (process != NULL && process->state == PROCESS_RUNNING)
		channel_send(process->channel, CHANNEL_SNAPSHOT, 0, (VmqBytes){0});
}

void
stand_ins_release(StandIns *all, uint64_t journal, uint64_t position)
{
	Process *process = find(all, journal);

	if (process != NULL)
		tap_release(&process->tap, position);
}

/* ---- the node ---- */

const char *
stand_ins_get_read_error(const StandIns *all, uint64_t journal)
{
	const Process *process = find(all, journal);

	return process != NULL && process->read_error != NULL ? process->read_error->message : NULL;
}

void
stand_ins_tell_directory(StandIns *all)
{
	for (guint i = 0; i < all->processes->len; i++)
		if (((const Process *) all->processes->pdata[i])->state == PROCESS_RUNNING)
			tell_directory(all->processes->pdata[i]);
}

void
stand_ins_reload(const StandIns *all)
{
	for (guint i = 0; i < all->processes->len; i++) {
		const Process *process = all->processes->pdata[i];

		/* A stand-in without an address is still starting, and SIGHUP might kill it. */
		if (process->address != NULL)
			kill(process->pid, SIGHUP);
	}
}

bool
stand_ins_accept(StandIns *all, uint64_t journal, Link *link, VmqBytes hello)
{
	Process *process = find(all, journal);
	VmqTls  *tls;

	if (process == NULL || process->address == NULL)
		return false;
	tls = protection_new_tls(all->cluster->protection, process->name);
	tunnel_open(process->tunnels, link_take_stream(link), hello, process->address, tls);
	vmq_tls_free(tls);
	return true;
}

void
stand_ins_kill(StandIns *all)
{
	for (guint i = 0; i < all->processes->len; i++) {
		Process *process = all->processes->pdata[i];

		end_process(process, true);
		if (process->state != PROCESS_CLOSED)
			set_state(process, PROCESS_CLOSED);
	}
}

static void
free_process(void *data)
{
	Process *process = data;

	g_ptr_array_unref(process->tunnels);
	g_clear_error(&process->read_error);
	g_free(process->name);
	g_free(process);
}

StandIns *
stand_ins_new(Cluster *cluster, Keeper *keeper, Agent *agent, Replicator *repl,
              int64_t ack_timeout_ms)
{
	StandIns *all = g_new(StandIns, 1);

	*all = (StandIns){cluster,
	                  keeper,
	                  agent,
	                  g_ptr_array_new_with_free_func(free_process),
	                  STILL_FOR * ack_timeout_ms,
	                  .n_running = cluster->counters.stand_ins};
	all->repl = repl;
	all->arrivals = g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, NULL);
	keeper_set_filter(keeper, vmq_replica_read_needed);
	return all;
}

void
stand_ins_free(StandIns *all)
{
	if (all == NULL)
		return;
	stand_ins_kill(all);
	g_ptr_array_unref(all->processes);
	g_hash_table_unref(all->arrivals);
	g_free(all);
}
