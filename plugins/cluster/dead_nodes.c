/* SPDX-License-Identifier: Apache-2.0 */
/* dead_nodes.c - this node goes on with the sessions of nodes that are dead */
#include "dead_nodes.h"

#include "copies.h"
#include "fetch.h"
#include "peer.h"
#include "program.h"
#include "serve.h"
#include "udp.h"

#include <errno.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include <vibemq/log.h>

#define CHECK_MS 100

/* An answer of other nodes shows for so long that this one is not cut off. */
#define ANSWER_MS 1000

/* After this node was cut off, gossip tells within so many intervals which others are back. */
#define NEWS_INTERVALS 3

/*
 * After a process has ended although its node is dead, the next one is started after this time, and
 * later ones after pauses that double.
 */
#define PAUSE_MS    10000
#define MAX_DOUBLED 8

/* A process that is to end, and does not, is killed after this time. */
#define END_MS 30000

/* When a node has been back for so long, others have a copy of its journal again. */
#define KEEP_MS 10000

#define OPTION(key) "VIBEMQ__PLUGINS__CLUSTER__" key

/* A node that was dead, and the process that stands in for it. */
typedef struct {
	DeadNodes *dead;
	char      *name;
	pid_t      pid;      /* 0: none runs */
	int        input;    /* the other end of its standard input */
	VmqWatch  *watch;    /* tells when it has ended */
	unsigned   place;    /* for its ports */
	int64_t    end_ms;   /* when it is killed; 0: it is not to end */
	int64_t    pause_ms; /* no other one is started before this time */
	unsigned   n_failed; /* since the node was last alive */
	int        status;
	bool       has_journal; /* on the disk of this node, which may have none */
	int64_t    back_ms;     /* since when the node itself has links again; 0: it has none */

	/* While it ends. */
	bool            must_read; /* its node is back, and may find no copy of its journal */
	VmqJournalCopy *journal;   /* what was read; NULL: nothing */
} StandInProcess;

struct DeadNodes {
	Cluster    *cluster;
	int64_t     silence_ms;
	unsigned    port;      /* the first port of the processes; 0: they take free ones */
	GHashTable *processes; /* name -> StandInProcess */
	bool        is_stopping;
	int64_t     asked_ms; /* when all nodes were last asked for a sign */
	int64_t     cut_ms;   /* when too few had last given one */
	VmqTimer   *timer;
	VmqCounter  n_running;
};

/* ---- the end of a process ---- */

static void
process_free(void *data)
{
	StandInProcess *process = data;

	vmq_journal_copy_free(process->journal);
	g_free(process->name);
	g_free(process);
}

static void
on_read(const char *node, VmqJournalCopy *journal, void *data)
{
	(void) node;
	if (vmq_journal_copy_is_complete(journal))
		((StandInProcess *) data)->journal = journal;
	else
		vmq_journal_copy_free(journal);
}

/* On another thread: its memory may take long to free. */
static void
wait_for_end(void *data)
{
	StandInProcess *process = data;

	while (waitpid(process->pid, &process->status, 0) < 0 && errno == EINTR)
		continue;
	if (process->must_read)
		vmq_journal_read_others(NULL, process->name, on_read, process);
}

static void
log_end(const StandInProcess *process)
{
	bool has_exited = WIFEXITED(process->status);

	if (process->end_ms != 0 || (has_exited && WEXITSTATUS(process->status) == 0))
		vmq_info("cluster", "the process that stood in for node %s has ended",
		         process->name);
	else if (has_exited && WEXITSTATUS(process->status) == EX_UNAVAILABLE)
		vmq_warn("cluster",
		         "no node has a copy of the journal of node %s: its sessions are not "
		         "available until it returns",
		         process->name);
	else
		vmq_error("cluster",
		          "the process that stood in for node %s has ended with %s %d%s: its "
		          "sessions are not available until another one is started",
		          process->name, has_exited ? "status" : "signal",
		          has_exited ? WEXITSTATUS(process->status) : WTERMSIG(process->status),
		          !has_exited && WTERMSIG(process->status) == SIGKILL
		                  ? ", perhaps because memory was short"
		                  : "");
}

static void
pause_next(StandInProcess *process)
{
	process->pause_ms =
		vmq_now_ms() + ((int64_t) PAUSE_MS << MIN(process->n_failed, MAX_DOUBLED));
	process->n_failed++;
}

static void
on_ended(void *data)
{
	StandInProcess *process = data;
	DeadNodes      *dead = process->dead;

	log_end(process);
	vmq_counter_add(dead->n_running, -1);
	process->pid = 0;
	pause_next(process);
	if (process->journal != NULL)
		copies_add(dead->cluster->copies, process->name,
		           g_steal_pointer(&process->journal));
	serve_ended(dead->cluster->serve, process->name);
}

static void
on_input_closed(int fd, VmqIo ready, void *data)
{
	StandInProcess *process = data;
	const Peer     *peer = g_hash_table_lookup(process->dead->cluster->peers, process->name);

	(void) ready;
	process->must_read = process->end_ms != 0 && !process->dead->is_stopping && peer != NULL &&
	                     peer_returns(peer); /* else it has left nothing */
	g_clear_pointer(&process->watch, vmq_watch_free);
	close(fd);
	vmq_offload(wait_for_end, on_ended, process);
}

static void
end_process(StandInProcess *process)
{
	if (process->end_ms != 0)
		return;
	process->end_ms = vmq_now_ms() + END_MS;
	if (process->watch != NULL)
		shutdown(process->input, SHUT_WR);
}

/* ---- its start ---- */

static void
set_address(char ***environment, const char *key, const NodeAddress *address, unsigned port)
{
	NodeAddress at = *address;
	char        text[NODE_ADDRESS_BYTES];

	at.port = (uint16_t) port;
	node_address_format(&at, text);
	*environment = g_environ_setenv(g_environ_unsetenv(*environment, key), key, text, TRUE);
}

/* The configuration is that of this node, except for what a variable overrides. */
static char **
make_environment(const DeadNodes *dead, const StandInProcess *process)
{
	const Cluster *cluster = dead->cluster;
	unsigned       port = dead->port != 0 ? dead->port + process->place : 0;
	NodeAddress    seed = cluster->gossip_address.address, at;
	char         **environment = g_environ_unsetenv(g_get_environ(), "NOTIFY_SOCKET");

	environment = g_environ_setenv(environment, STAND_IN_FOR, process->name, TRUE);
	environment = g_environ_setenv(environment, STAND_IN_AT, cluster->node_id, TRUE);
	environment = g_environ_setenv(environment, OPTION("NODE_ID"), process->name, TRUE);
	environment = g_environ_setenv(environment, "VIBEMQ__STATUS_FILE", "", TRUE);
	environment = g_environ_setenv(environment, "VIBEMQ__SYS_INTERVAL", "0", TRUE);
	set_address(&environment, OPTION("SEEDS"), &seed, seed.port);
	at = udp_get_address(cluster->udp);
	set_address(&environment, OPTION("GOSSIP_ADDR"), &at, port);
	set_address(&environment, OPTION("GOSSIP_ADVERTISE_ADDR"), &seed, port);
	node_address_parse(vmq_acceptor_get_address(cluster->acceptor), &at);
	set_address(&environment, OPTION("PEER_ADDR"), &at, port);
	set_address(&environment, OPTION("PEER_ADVERTISE_ADDR"), &cluster->peer_address.address,
	            port);
	return environment;
}

static int
spawn(const DeadNodes *dead, StandInProcess *process, int input)
{
	g_autofree char *program = program_find();
	g_autofree char *title = g_strdup_printf("vibemqd[%s]", process->name); /* for ps(1) */
	g_auto(GStrv) arguments = program_get_arguments(title);
	g_auto(GStrv) environment = make_environment(dead, process);
	posix_spawn_file_actions_t actions;
	int                        error;

	if (program == NULL)
		return ENOENT;
	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO);
	error = posix_spawn(&process->pid, program, &actions, NULL, arguments, environment);
	posix_spawn_file_actions_destroy(&actions);
	return error;
}

static void
start_process(DeadNodes *dead, StandInProcess *process, const char *why)
{
	int sockets[2];
	int error = socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets) == 0 ? 0 : errno;

	process->end_ms = 0;
	if (error == 0) {
		error = spawn(dead, process, sockets[1]);
		close(sockets[1]);
		if (error != 0)
			close(sockets[0]);
	}
	if (error != 0) {
		process->pid = 0;
		pause_next(process);
		vmq_error("cluster",
		          "node %s %s, and the process that should stand in for it cannot be "
		          "started: %s; this is tried again",
		          process->name, why, g_strerror(error));
		return;
	}
	process->has_journal = true;
	process->back_ms = 0;
	process->input = sockets[0];
	process->watch = vmq_watch_new(sockets[0], VMQ_IO_READ, on_input_closed, process);
	vmq_counter_add(dead->n_running, 1);
	vmq_warn("cluster",
	         "node %s %s: process %d of this node stands in for it, and its sessions move to "
	         "the nodes where their clients connect",
	         process->name, why, (int) process->pid);
}

/* ---- the decision ---- */

/* Whether `node` comes between the two others by name; after the last one comes the first. */
static bool
is_between(const char *first, const char *node, const char *last)
{
	return strcmp(first, last) < 0 ? strcmp(first, node) < 0 && strcmp(node, last) < 0
	                               : strcmp(first, node) < 0 || strcmp(node, last) < 0;
}

/*
 * Whether this node is the next one by name that is alive and can have copies. Nodes whose disks are
 * full come last, because the process needs a journal.
 */
static bool
is_next(const Cluster *cluster, const char *dead)
{
	GHashTableIter iter;
	gpointer       name, peer;

	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, &name, &peer))
		if (peer_get_copy_link(peer) != NULL && gossip_is_present(cluster->gossip, name) &&
		    (peer_is_full(peer) == cluster->is_full
		             ? is_between(dead, name, cluster->node_id)
		             : cluster->is_full))
			return false;
	return true;
}

/*
 * Returns whether at least this many nodes have just answered. If this node is cut off, the silent node may
 * be running, and a stand-in would make it lose messages.
 */
static bool
hears_others(DeadNodes *dead, PeersHeard least)
{
	bool hears = peers_get_heard(dead->cluster, dead->asked_ms) >= least;

	if (vmq_now_ms() - dead->asked_ms >= ANSWER_MS) {
		if (!hears)
			dead->cut_ms = vmq_now_ms();
		dead->asked_ms = vmq_now_ms();
		peers_ask(dead->cluster);
		return false;
	}
	return hears && vmq_now_ms() - dead->cut_ms >=
	                        NEWS_INTERVALS * (int64_t) dead->cluster->gossip_interval_ms;
}

static StandInProcess *
find_or_add(DeadNodes *dead, const char *name)
{
	StandInProcess *process = g_hash_table_lookup(dead->processes, name);

	if (process == NULL) {
		process = g_new0(StandInProcess, 1);
		process->dead = dead;
		process->name = g_strdup(name);
		process->place = g_hash_table_size(dead->processes);
		g_hash_table_insert(dead->processes, process->name, process);
	}
	return process;
}

static void
on_journal(const char *node, VmqJournalCopy *copy, void *data)
{
	DeadNodes *dead = data;

	find_or_add(dead, node)->has_journal = true;
	if (!vmq_journal_copy_is_complete(
		    copy)) { /* that from which the process got it is still needed */
		vmq_journal_copy_free(copy);
		return;
	}
	vmq_info("cluster",
	         "a process of this node has stood in for node %s, and has left %u sessions", node,
	         vmq_journal_copy_count_sessions(copy));
	copies_add(dead->cluster->copies, node, copy);
	dead->cluster->link.needed_cap = FETCH_CAP; /* nodes that start get it at once */
}

void
dead_nodes_restore(DeadNodes *dead)
{
	if (dead != NULL)
		vmq_journal_read_others(dead->cluster->host, NULL, on_journal, dead);
}

static void
remove_journal(void *name)
{
	vmq_journal_remove_other(NULL, name);
}

/* The node goes on with what the process has done, so that is not needed any more. */
static void
check_journal(StandInProcess *process, const Peer *peer)
{
	if (peer_get_private_link(peer) == NULL || peer_is_stand_in(peer))
		process->back_ms = 0;
	else if (process->back_ms == 0)
		process->back_ms = vmq_now_ms();
	if (process->back_ms == 0 || vmq_now_ms() - process->back_ms < KEEP_MS)
		return;
	process->has_journal = false;
	vmq_offload(remove_journal, g_free, g_strdup(process->name));
}

static void
check_peer(DeadNodes *dead, Peer *peer)
{
	const char     *name = peer_get_name(peer);
	PeerLife        life = peer_get_life(peer, dead->silence_ms);
	StandInProcess *process = g_hash_table_lookup(dead->processes, name);

	if (process != NULL && process->pid != 0) {
		if (process->watch != NULL && process->end_ms != 0 &&
		    vmq_now_ms() >= process->end_ms)
			kill(process->pid, SIGKILL);
		return;
	}
	if (process != NULL && process->has_journal)
		check_journal(process, peer);
	if (process != NULL && peer_get_private_link(peer) != NULL && !peer_is_stand_in(peer))
		process->pause_ms = process->n_failed = 0;
	if (life == PEER_ALIVE || !is_next(dead->cluster, name) ||
	    (process != NULL && vmq_now_ms() < process->pause_ms) ||
	    !hears_others(dead, life == PEER_ENDED ? PEERS_HALF : PEERS_MOST))
		return;
	start_process(dead, find_or_add(dead, name),
	              life == PEER_ENDED ? "has ended" : "is silent (takeover_after)");
}

static void
on_timer(void *data)
{
	DeadNodes     *dead = data;
	GHashTableIter iter;
	gpointer       peer;

	vmq_timer_set(dead->timer, CHECK_MS);
	if (!dead->cluster->is_started || dead->is_stopping)
		return;
	g_hash_table_iter_init(&iter, dead->cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		check_peer(dead, peer);
}

bool
dead_nodes_end(DeadNodes *dead, const char *node)
{
	StandInProcess *process = dead != NULL ? g_hash_table_lookup(dead->processes, node) : NULL;

	if (process == NULL || process->pid == 0)
		return false;
	vmq_info("cluster", "node %s is back: the process that stands in for it ends", node);
	end_process(process);
	return true;
}

void
dead_nodes_reload(const DeadNodes *dead)
{
	GHashTableIter iter;
	gpointer       value;

	if (dead == NULL)
		return;
	g_hash_table_iter_init(&iter, dead->processes);
	while (g_hash_table_iter_next(&iter, NULL, &value))
		if (((const StandInProcess *) value)->watch != NULL)
			kill(((const StandInProcess *) value)->pid, SIGHUP);
}

bool
dead_nodes_stop(DeadNodes *dead)
{
	bool           has_ended = true;
	GHashTableIter iter;
	gpointer       value;

	if (dead == NULL)
		return true;
	dead->is_stopping = true;
	g_hash_table_iter_init(&iter, dead->processes);
	while (g_hash_table_iter_next(&iter, NULL, &value)) {
		StandInProcess *process = value;

		if (process->pid != 0) {
			end_process(process);
			has_ended = false;
		}
	}
	return has_ended;
}

/* ---- life ---- */

DeadNodes *
dead_nodes_new(Cluster *cluster, const VmqConf *conf)
{
	DeadNodes *dead;

	if (!cluster->takes_over || cluster->stand_in != NULL)
		return NULL;
	dead = g_new0(DeadNodes, 1);
	dead->cluster = cluster;
	dead->silence_ms = vmq_conf_get_int(conf, "takeover_after");
	dead->port = (unsigned) vmq_conf_get_int(conf, "takeover_port");
	dead->processes = g_hash_table_new(g_str_hash, g_str_equal);
	dead->timer = vmq_timer_new(on_timer, dead);
	dead->n_running =
		vmq_counter_register("vibemq_cluster_stand_ins",
	                             "Dead nodes for which a process of this node stands in");
	vmq_timer_set(dead->timer, CHECK_MS);
	return dead;
}

/* Processes that still run end by themselves, as their standard input is closed. */
void
dead_nodes_free(DeadNodes *dead)
{
	GHashTableIter iter;
	gpointer       value;

	if (dead == NULL)
		return;
	g_hash_table_iter_init(&iter, dead->processes);
	while (g_hash_table_iter_next(&iter, NULL, &value)) {
		StandInProcess *process = value;

		if (process->watch != NULL) {
			vmq_watch_free(process->watch);
			close(process->input);
		}
		process_free(process);
	}
	g_hash_table_unref(dead->processes);
	vmq_timer_free(dead->timer);
	g_free(dead);
}
