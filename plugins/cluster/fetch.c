/* SPDX-License-Identifier: Apache-2.0 */
/* fetch.c - a node that starts gets the copy of its journal that another node has */
#include "fetch.h"

#include "peer.h"
#include "program.h"
#include "protection.h"

#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include <vibemq/log.h>

#define CHECK_MS 10

/* A node that is alive and does not answer is asked again, for a minute at most. */
#define RETRY_MS    500
#define PATIENCE_MS 60000

/* If nothing of the copy arrives for so long, all nodes are asked again: it may have been replaced. */
#define TRANSFER_MS 30000

/* A node that does not gossip for so many intervals may be dead. Before, it may only be busy. */
#define SILENT_INTERVALS 3

typedef enum {
	SOURCE_ASKED,
	SOURCE_BROKEN,   /* it has not answered, and is asked again */
	SOURCE_HAS_NONE, /* or no better one */
	SOURCE_HAS_COPY,
} SourceState;

/* A node that may have the copy. */
typedef struct {
	Fetch      *fetch;
	char       *name;
	Link       *link; /* NULL: it is broken */
	SourceState state;
	int64_t     retry_ms;
	uint64_t    version;
	bool        is_outdated; /* another node has a later one */
} Source;

struct Fetch {
	Cluster        *cluster;
	LinkConfig      link;
	uint64_t        version; /* of the journal that this node has; 0: it is not complete */
	VmqInvokeFunc   on_outdated;
	void           *data;
	GPtrArray      *known; /* names of nodes: this one knew them before it was started */
	GPtrArray      *sources;
	const Source   *chosen; /* NULL: no copy is arriving */
	VmqJournalCopy *copy;   /* that is arriving */
	int64_t         arrived_ms; /* when its last part came, or the wait for it began */
	bool            is_done;
	bool            needs_answers; /* see await_answers() */
	bool            is_any_silent; /* of the nodes that may have one */
	int64_t         end_ms;      /* of the wait for nodes that gossip has not told of */
	int64_t         silent_ms;   /* of that for nodes that may be dead */
	int64_t         patience_ms; /* of that for nodes that are alive and do not answer */
	VmqTimer       *timer;
};

static void
source_free(void *data)
{
	Source *source = data;

	link_free(source->link);
	g_free(source->name);
	g_free(source);
}

/* ---- the copy arrives ---- */

/*
 * The copy includes the work of all earlier processes of this node. An empty copy does not name them, so
 * gossip is asked for their generations.
 */
static void
note_earlier_processes(Cluster *cluster)
{
	const State *state = gossip_state(cluster->gossip);

	for (const Node *node = state_find_name(state, cluster->node_id); node != NULL;
	     node = node->next_of_name)
		if (node != state_at(state, 0))
			cluster->last_generation =
				MAX(cluster->last_generation, node->id.generation);
	gossip_follow(cluster->gossip, cluster->last_generation);
}

static void
finish(Fetch *fetch)
{
	VmqJournalCopy *copy = g_steal_pointer(&fetch->copy);

	fetch->is_done = true;
	vmq_timer_stop(fetch->timer);
	if (copy != NULL) {
		note_earlier_processes(fetch->cluster);
		vmq_info("cluster", "peer %s had a copy of the journal, with %u sessions",
		         fetch->chosen->name, vmq_journal_copy_count_sessions(copy));
	} else if (fetch->cluster->starter != NULL && fetch->version == 0) {
		_exit(EX_UNAVAILABLE); /* there is nothing to go on with (dead_nodes.h) */
	} else {
		fetch->cluster->began_alone =
			fetch->cluster->takes_over &&
			state_count(gossip_state(fetch->cluster->gossip)) == 1;
	}
	if (copy != NULL || (fetch->cluster->takes_over && !fetch->cluster->began_alone))
		fetch->on_outdated(fetch->data);
	vmq_journal_restore(fetch->cluster->host, copy);
}

static void
ask_for(Fetch *fetch, const Source *source)
{
	g_autoptr(GByteArray) frame = g_byte_array_new();

	fetch->chosen = source;
	fetch->arrived_ms = vmq_now_ms();
	fetch->copy = vmq_journal_copy_new();
	frame_put_copy_state(frame, &(FrameCopy){.end = source->version});
	link_send(source->link, frame);
}

/* What has arrived of the copy cannot be used. */
static void
forget(Fetch *fetch, const Source *source)
{
	if (fetch->chosen != source)
		return;
	fetch->chosen = NULL;
	fetch->patience_ms = vmq_now_ms() + PATIENCE_MS;
	g_clear_pointer(&fetch->copy, vmq_journal_copy_free);
}

/* What the nodes have may be another copy than they said. */
static void
ask_all_again(Fetch *fetch)
{
	for (guint i = 0; i < fetch->sources->len; i++) {
		Source *source = fetch->sources->pdata[i];

		g_clear_pointer(&source->link, link_free);
		source->state = SOURCE_BROKEN;
		source->retry_ms = 0;
	}
}

static void
on_down(Link *link, const char *why, void *data)
{
	Source *source = data;

	/* A process there has stood in for this node, and has ended now (dead_nodes.h). */
	if (link_was_connected(link) && source->state == SOURCE_ASKED && !source->fetch->is_done) {
		ask_all_again(source->fetch);
		return;
	}
	if (source->state != SOURCE_HAS_NONE && !source->fetch->is_done) {
		vmq_debug("cluster",
		          "peer %s may have a copy of the journal, and is asked again: %s",
		          source->name, why);
		source->state = SOURCE_BROKEN;
		source->retry_ms = vmq_now_ms() + RETRY_MS;
		forget(source->fetch, source);
	}
	source->link = NULL;
	link_free(link);
}

static void
on_frame(Link *link, const Frame *frame, void *data)
{
	Source *source = data;
	Fetch  *fetch = source->fetch;

	(void) link;
	if (fetch->is_done || source->state == SOURCE_HAS_NONE)
		return;
	if (frame->type == FRAME_COPY && fetch->chosen == source) {
		fetch->arrived_ms = vmq_now_ms();
		if (vmq_journal_copy_add(fetch->copy, frame->copy.units))
			return;
		vmq_error("cluster",
		          "the copy of the journal at peer %s cannot be used: it is from a later "
		          "version of vibemqd",
		          source->name);
		source->state = SOURCE_HAS_NONE;
		forget(fetch, source);
	} else if (frame->type == FRAME_COPY_STATE && source->state == SOURCE_ASKED) {
		source->version = frame->copy.end;
		source->is_outdated = frame->copy.stream != 0;
		source->state = frame->copy.is_complete && frame->copy.end > fetch->version
		                        ? SOURCE_HAS_COPY
		                        : SOURCE_HAS_NONE;
		vmq_debug("cluster", "peer %s has %s copy of the journal", source->name,
		          source->state == SOURCE_HAS_NONE ? "no later"
		          : source->is_outdated            ? "an outdated"
		                                           : "a later");
	} else if (frame->type == FRAME_COPY_STATE && fetch->chosen == source) {
		finish(fetch);
	}
}

static const LinkEvents events = {.on_frame = on_frame, .on_down = on_down};

/* ---- the nodes that may have it ---- */

static Source *
find(const Fetch *fetch, const char *name)
{
	for (guint i = 0; i < fetch->sources->len; i++)
		if (g_str_equal(((Source *) fetch->sources->pdata[i])->name, name))
			return fetch->sources->pdata[i];
	return NULL;
}

static Source *
find_or_add(Fetch *fetch, const char *name)
{
	Source *source = find(fetch, name);

	if (source != NULL)
		return source;
	source = g_new0(Source, 1);
	source->fetch = fetch;
	source->name = g_strdup(name);
	source->state = SOURCE_BROKEN;
	g_ptr_array_add(fetch->sources, source);
	return source;
}

static void
ask(Source *source, VmqBytes address)
{
	const Fetch     *fetch = source->fetch;
	g_autofree char *text = g_strndup((const char *) address.data, address.size);
	VmqTls          *tls = protection_new_tls(fetch->cluster->protection, source->name);

	if (tls == NULL) { /* the peer would close the link */
		vmq_warn("cluster",
		         "peer %s is not asked for a copy of the journal, because links are not "
		         "encrypted yet (secret_mode)",
		         source->name);
		source->state = SOURCE_HAS_NONE;
		return;
	}
	vmq_debug("cluster", "asking peer %s at %s", source->name, text);
	source->state = SOURCE_ASKED;
	source->link = link_dial(text, tls, &fetch->link, &events, source, NULL);
	vmq_tls_free(tls);
	if (source->link == NULL) /* nobody can dial this address */
		source->state = SOURCE_HAS_NONE;
}

/*
 * If all nodes were stopped, the first one that is there again cannot tell of the others. So this
 * one waits for those that it knew.
 */
static bool
are_known_there(const Fetch *fetch)
{
	for (guint i = 0; i < fetch->known->len; i++)
		if (gossip_newest(fetch->cluster->gossip, fetch->known->pdata[i]) == NULL)
			return false;
	return true;
}

/*
 * Whether a node has died before it answered. A process there may have stood in for this node meanwhile, so
 * others may have got a copy after they have answered.
 */
static bool
has_died_asked(const Fetch *fetch, const char *name)
{
	const Source *source = find(fetch, name);

	return source != NULL && source->state == SOURCE_ASKED;
}

/* Asks the nodes that are alive. Returns whether an answer may still come. */
static bool
ask_nodes(Fetch *fetch, int64_t now_ms)
{
	const Gossip *gossip = fetch->cluster->gossip;
	const State  *state = gossip_state(gossip);
	bool          knows_all =
		gossip_knows_all(gossip) && state_count(state) > 1 && are_known_there(fetch);
	bool    is_answered = true, is_any_absent = false;
	int64_t interval_ms = fetch->cluster->gossip_interval_ms;

	fetch->is_any_silent = false;
	for (unsigned i = 1; i < state_count(state); i++) {
		const Node *node = state_at(state, i);
		VmqBytes    caps = node_get(node, "x.caps"), address = node_get(node, "peer_addr");
		Source     *source;

		if (gossip_newest(gossip, node->id.name) != node ||
		    g_str_equal(node->id.name, fetch->cluster->node_id))
			continue;
		if (!gossip_is_present(gossip, node->id.name)) {
			if (has_died_asked(fetch, node->id.name)) {
				ask_all_again(fetch);
				return true;
			}
			fetch->is_any_silent = is_any_absent = true;
			continue;
		}
		knows_all &= caps.data != NULL && address.data != NULL;
		if (caps.data == NULL || address.data == NULL ||
		    !link_caps_have(caps, CLUSTER_CAP_COPIES)) {
			fetch->is_any_silent = true; /* another process may stand in for it */
			continue;
		}
		source = find_or_add(fetch, node->id.name);
		if (source->state == SOURCE_BROKEN && now_ms >= source->retry_ms)
			ask(source, address);
		is_answered &= source->state > SOURCE_BROKEN;
	}
	if (!is_answered && now_ms >= fetch->patience_ms)
		vmq_error("cluster", "a node that may have a copy of the journal does not answer: "
		                     "this one starts without it, and sessions may be lost");
	if (!knows_all)
		fetch->silent_ms = now_ms + interval_ms;
	return (!knows_all && now_ms < fetch->end_ms) ||
	       (fetch->is_any_silent && now_ms < fetch->silent_ms) ||
	       (is_any_absent &&
	        now_ms < fetch->silent_ms + (SILENT_INTERVALS - 1) * interval_ms) ||
	       (!is_answered && now_ms < fetch->patience_ms);
}

/*
 * Whether a process has stood in for this node since a journal with this version was written, and has
 * acknowledged more. The version is a stamp, and a generation the time of a start.
 */
static bool
has_stood_in_since(const Cluster *cluster, uint64_t version)
{
	for (const Node *node = state_find_name(gossip_state(cluster->gossip), cluster->node_id);
	     node != NULL; node = node->next_of_name) {
		VmqBytes caps = node_get(node, "x.caps");

		if (node->id.generation > version >> 16 &&
		    link_caps_have(caps, CLUSTER_CAP_AHEAD) &&
		    link_caps_have(caps, CLUSTER_CAP_STAND_IN))
			return true;
	}
	return false;
}

/* `best` is NULL if no copy is later than the journal of this node. */
static bool
knows_of_later(const Fetch *fetch, const Source *best)
{
	uint64_t version = best != NULL ? best->version : fetch->version;

	if (best != NULL && best->is_outdated)
		return true;
	/* A stand-in does not wait, but ends: see stand_in_check_journal(). */
	return version != 0 && fetch->cluster->starter == NULL &&
	       has_stood_in_since(fetch->cluster, version);
}

/* Not in fetch_new(): there vmq_now_ms() is still the time before the disk was read. */
static void
set_deadlines(Fetch *fetch)
{
	fetch->end_ms = vmq_now_ms() + fetch->cluster->join_timeout_ms;
	fetch->silent_ms = vmq_now_ms() + fetch->cluster->gossip_interval_ms;
	fetch->patience_ms = vmq_now_ms() + PATIENCE_MS;
}

/* Whether most nodes that gossip knows have answered, or are starting themselves and so cannot. */
static bool
have_most_answered(const Fetch *fetch)
{
	const Gossip *gossip = fetch->cluster->gossip;
	const State  *state = gossip_state(gossip);
	unsigned      n = 1, n_answered = 1;

	for (unsigned i = 1; i < state_count(state); i++) {
		const Node   *node = state_at(state, i);
		const Source *source = find(fetch, node->id.name);
		VmqBytes      caps = node_get(node, "x.caps");

		if (gossip_newest(gossip, node->id.name) != node ||
		    g_str_equal(node->id.name, fetch->cluster->node_id) ||
		    link_caps_have(caps, CLUSTER_CAP_LEFT))
			continue;
		n++;
		n_answered += (source != NULL && source->state > SOURCE_BROKEN) ||
		              (link_caps_have(caps, FETCH_CAP) && node->answered_ms != 0);
	}
	return n > 1 && 2 * n_answered > n;
}

/*
 * This node has begun anew because another process has gone on for it. Whatever it did without that copy
 * would be lost, so the time for which it waits begins when it is no longer cut off.
 */
static void
await_answers(Fetch *fetch)
{
	fetch->needs_answers = !have_most_answered(fetch);
	if (fetch->needs_answers &&
	    vmq_now_ms() - fetch->arrived_ms >= fetch->cluster->join_timeout_ms)
		vmq_warn_limited(PATIENCE_MS, "cluster",
		                 "too few nodes answer, and another one has gone on with the "
		                 "sessions of this one: it accepts no clients until it reaches "
		                 "most of them. Restart it only if they are down");
	set_deadlines(fetch);
}

static void
check_transfer(Fetch *fetch)
{
	if (vmq_now_ms() - fetch->arrived_ms < TRANSFER_MS)
		return;
	vmq_warn("cluster",
	         "peer %s does not send the copy of the journal: all nodes are asked again",
	         fetch->chosen->name);
	forget(fetch, fetch->chosen);
	ask_all_again(fetch);
}

static void
on_timer(void *data)
{
	Fetch        *fetch = data;
	const Source *best = NULL;

	vmq_timer_set(fetch->timer, CHECK_MS);
	if (fetch->end_ms == 0) {
		fetch->arrived_ms = vmq_now_ms();
		set_deadlines(fetch);
	}
	if (fetch->needs_answers)
		await_answers(fetch);
	if (fetch->chosen != NULL)
		check_transfer(fetch);
	if (fetch->chosen != NULL || ask_nodes(fetch, vmq_now_ms()) || fetch->needs_answers)
		return;
	for (guint i = 0; i < fetch->sources->len; i++) {
		const Source *source = fetch->sources->pdata[i];

		if (source->state == SOURCE_HAS_COPY &&
		    (best == NULL || source->version > best->version))
			best = source;
	}
	if (fetch->is_any_silent && vmq_now_ms() < fetch->patience_ms &&
	    knows_of_later(fetch, best)) {
		vmq_warn_limited(
			PATIENCE_MS, "cluster",
			"no node that answers has the latest journal of this one: it waits "
			"for a silent node, for a minute at most. Start the nodes that are "
			"down");
		return;
	}
	if (best != NULL)
		ask_for(fetch, best);
	else
		finish(fetch);
}

/* ---- life ---- */

static void
on_sink(const char *name, void *data)
{
	const Fetch *fetch = data;

	if (fetch->cluster->takes_over && g_str_has_prefix(name, PEER_SINK_PREFIX))
		g_ptr_array_add(fetch->known, g_strdup(name + strlen(PEER_SINK_PREFIX)));
}

Fetch *
fetch_new(Cluster *cluster, uint64_t version, VmqInvokeFunc on_outdated, void *data)
{
	Fetch *fetch = g_new0(Fetch, 1);

	fetch->cluster = cluster;
	fetch->needs_answers = cluster->starter == NULL && program_was_restarted();
	/* What this node has written while it was cut off does not make its journal the later one. */
	fetch->version = fetch->needs_answers ? 0 : version;
	fetch->on_outdated = on_outdated;
	fetch->data = data;
	fetch->link = cluster->link;
	fetch->link.caps =
		cluster->starter != NULL ? FETCH_CAPS " " CLUSTER_CAP_STAND_IN : FETCH_CAPS;
	fetch->sources = g_ptr_array_new_with_free_func(source_free);
	fetch->timer = vmq_timer_new(on_timer, fetch);
	fetch->known = g_ptr_array_new_with_free_func(g_free);
	vmq_journal_list_sinks(cluster->host, on_sink, fetch);
	gossip_set(cluster->gossip, "x.caps",
	           cluster->link.needed_cap != NULL ? FETCH_CAPS " " CLUSTER_CAP_COPIES
	                                            : FETCH_CAPS,
	           vmq_now_ms());
	vmq_timer_set(cluster->gossip_timer, 0);
	vmq_timer_set(fetch->timer, CHECK_MS);
	vmq_info("cluster",
	         "asking the other nodes for a copy of the journal%s; clients can connect "
	         "afterwards",
	         fetch->version == 0
	                 ? ", because that of this node is empty, not complete or outdated"
	                 : ", in case it is later");
	return fetch;
}

void
fetch_free(Fetch *fetch)
{
	if (fetch == NULL)
		return;
	fetch->cluster->link.needed_cap = NULL;
	vmq_timer_free(fetch->timer);
	g_ptr_array_unref(fetch->known);
	g_ptr_array_unref(fetch->sources);
	vmq_journal_copy_free(fetch->copy);
	g_free(fetch);
}
