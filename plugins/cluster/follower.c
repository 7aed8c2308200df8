/* SPDX-License-Identifier: Apache-2.0 */
/* follower.c - another node has a copy of this node's journal */
#include "follower.h"

#include "copier.h"
#include "dead_nodes.h"
#include "fetch.h"
#include "options.h"
#include "peer.h"
#include "replaced.h"

/* The journal is sent in frames of about this size, as many as the link can send at once. */
#define FRAME_BYTES (128 * 1024)
#define LINK_BYTES  (256 * 1024)

/* A few links come up at about the same time. Then the right one is chosen. */
#define CHOICE_MS 200

/* If a follower is too slow, another copy begins this time after the last one at the earliest. */
#define PAUSE_MS 10000

/* How often in ack_timeout the follower is checked, and the longest time between two checks. */
#define CHECKS       10
#define MAX_CHECK_MS 100

/*
 * With the option `takeover`, a node that hears from only half of all nodes waits this long. By
 * then it knows which of them have ended, and that it is not the one that is cut off (REFUSED_MS in
 * peer.c).
 */
#define HALF_MS 4000

/*
 * With the option `takeover`, this node may die next, and what only it has would be lost. So acknowledgements
 * wait for the next copy, COPY_MS at most. A follower that is silent for SWITCH_MS is replaced if another
 * node can have the copy.
 */
#define COPY_MS   10000
#define SWITCH_MS 2000

/* After a node was cut off, gossip tells within so many intervals whether another one has gone on for it. */
#define NEWS_INTERVALS 3

struct Follower {
	Cluster    *cluster;
	Copier      copier;
	CopierState told;     /* the state that was logged */
	char       *name;     /* of the peer; NULL: none */
	char       *slow;     /* the last one that did not take the journal; NULL: none */
	const Link *link;     /* to it, see peer_get_copy_link() */
	GQueue      frames;   /* of GByteArray, which wait for the link */
	uint64_t    newest;   /* the highest number of a stream that a peer knows */
	bool        is_held;  /* see on_outdated() */
	bool        is_ahead; /* see note_progress() */
	int64_t     held_ms;  /* until then, if no copy has begun */
	int64_t     doubt_ms; /* see begin_doubt(); 0: there is none */
	int64_t     cut_ms; /* this node was cut off until then; 0: it was not during this doubt */
	int64_t     begin_ms; /* when a copy begins, or has begun; 0: no peer can have one */
	unsigned    check_ms;
	VmqTimer   *timer;
	VmqCounter  is_safe, n_behind;
};

static Link *
find_link(const Follower *follower, const char *name)
{
	const Peer *peer =
		name != NULL ? g_hash_table_lookup(follower->cluster->peers, name) : NULL;

	return peer != NULL ? peer_get_copy_link(peer) : NULL;
}

static Link *
get_link(const Follower *follower)
{
	return find_link(follower, follower->name);
}

/* ---- the state ---- */

static void
log_state(const Follower *follower)
{
	int64_t timeout_ms = follower->copier.config.ack_timeout_ms;

	if (follower->copier.state == COPIER_JOINING)
		vmq_debug("cluster", "peer %s gets a copy of the journal", follower->name);
	else if (follower->copier.state == COPIER_SAFE)
		vmq_info("cluster", "peer %s has a copy of the journal", follower->name);
	else if (follower->copier.state == COPIER_BEHIND)
		vmq_warn(
			"cluster",
			"peer %s has not taken the journal for %" G_GINT64_FORMAT
			" ms (ack_timeout): %s, what they publish is only on this node",
			follower->name, timeout_ms,
			follower->cluster->takes_over
				? "clients wait until it has caught up or another node has a copy, "
				  "for 10 s at most unless this node is cut off. After that"
				: "clients do not wait for it, and until it has caught up");
}

/*
 * The follower is silent. If this node is the one that is cut off, another one goes on with its
 * copy, and would not know what is acknowledged from now on. So acknowledgements wait until this
 * node knows better.
 */
static void
begin_doubt(Follower *follower)
{
	if (!follower->cluster->takes_over || follower->doubt_ms != 0)
		return;
	follower->doubt_ms = vmq_now_ms();
	peers_ask(follower->cluster);
}

/*
 * A copy is complete. That alone does not end the doubt: both nodes may be cut off, while the others go
 * on with an older copy. A node that stops cannot find that out, as it dials nobody.
 */
static void
end_doubt_if_most_answer(Follower *follower)
{
	if (follower->doubt_ms == 0)
		return;
	if (follower->cluster->stopping ||
	    (follower->cut_ms == 0 &&
	     peers_get_heard(follower->cluster, follower->doubt_ms) == PEERS_MOST))
		follower->doubt_ms = follower->cut_ms = 0;
}

static VmqFollowMode
get_mode(const Follower *follower)
{
	if (follower->copier.state == COPIER_SAFE && follower->doubt_ms == 0)
		return VMQ_FOLLOW_SAFE;
	return follower->is_held || follower->doubt_ms != 0 ? VMQ_FOLLOW_HOLD : VMQ_FOLLOW_ALONE;
}

/* The copies that other nodes have are outdated now. If this one dies, nobody must go on with them. */
static void
tell_others(const Follower *follower)
{
	g_autoptr(GByteArray) frame = g_byte_array_new();
	GHashTableIter iter;
	gpointer       name, peer;

	frame_put_copy(frame, &(FrameCopy){.stream = follower->copier.stream});
	g_hash_table_iter_init(&iter, follower->cluster->peers);
	while (g_hash_table_iter_next(&iter, &name, &peer))
		if (peer_get_copy_link(peer) != NULL && !g_str_equal(name, follower->name))
			link_send(peer_get_copy_link(peer), frame);
}

/*
 * Answers leave this node now, so copies from its earlier processes are outdated. tell_others() says that to
 * peers only; a node that is just starting may find such a copy on its disk.
 */
static void
note_progress(Follower *follower)
{
	Cluster *cluster = follower->cluster;

	if (follower->is_ahead || !cluster->takes_over || !cluster->is_started ||
	    cluster->is_unknown || get_mode(follower) == VMQ_FOLLOW_HOLD)
		return;
	follower->is_ahead = true;
	cluster_add_capability(cluster, CLUSTER_CAP_AHEAD);
	gossip_set(cluster->gossip, "x.caps", cluster->link.caps, vmq_now_ms());
}

/* Tells the journal how far the follower is, and everybody else if that means something new. */
static void
apply_state(Follower *follower)
{
	const Copier *copier = &follower->copier;
	bool          was_safe = follower->told == COPIER_SAFE;
	bool          is_safe = copier->state == COPIER_SAFE;

	follower->is_held = follower->is_held && !is_safe;
	if (is_safe) {
		end_doubt_if_most_answer(follower);
		g_clear_pointer(&follower->slow, g_free);
	} else if (copier->state == COPIER_BEHIND && was_safe) {
		begin_doubt(follower);
	}
	if (copier->state != COPIER_OFF)
		vmq_journal_follow_safe(follower->cluster->host, copier->acked, get_mode(follower));
	note_progress(follower);
	if (copier->state == follower->told)
		return;
	follower->told = copier->state;
	log_state(follower);
	if (is_safe != was_safe)
		vmq_counter_add(follower->is_safe, is_safe ? 1 : -1);
	if (is_safe)
		tell_others(follower);
	if (copier->state == COPIER_BEHIND)
		vmq_counter_add(follower->n_behind, 1);
	follower->cluster->on_peer_changed(follower->cluster);
}

static void
unref_frame(void *frame)
{
	g_byte_array_unref(frame);
}

/*
 * This node stops, and no other one has a current copy. Older copies still have sessions that have moved
 * away. If this node was restored from one of them, these sessions would exist twice. So it waits for a new
 * copy.
 */
static void
hold_for_next_copy(Follower *follower)
{
	if (!follower->is_held)
		follower->held_ms = vmq_now_ms() + follower->cluster->join_timeout_ms;
	follower->is_held = true;
}

void
follower_stop(Follower *follower)
{
	if (follower != NULL && follower->cluster->takes_over && follower->link == NULL)
		hold_for_next_copy(follower);
}

static void
end_copy(Follower *follower, int64_t pause_ms, const char *why)
{
	/* Nobody can go on with a copy that was not complete, or has been behind: see apply_state(). */
	if (follower->copier.state == COPIER_SAFE)
		begin_doubt(follower);
	follower->is_held = follower->is_held && vmq_now_ms() < follower->held_ms;
	if (follower->cluster->stopping && follower->cluster->takes_over)
		hold_for_next_copy(follower);
	copier_end(&follower->copier);
	vmq_journal_follow_end(follower->cluster->host, get_mode(follower));
	g_queue_clear_full(&follower->frames, unref_frame);
	follower->begin_ms = vmq_now_ms() + pause_ms;
	follower->link = NULL;
	if (!follower->cluster->stopping)
		vmq_warn("cluster",
		         "peer %s has no copy of the journal any more: %s; until another copy is "
		         "complete, what clients publish is only on this node",
		         follower->name, why);
	g_clear_pointer(&follower->name, g_free);
	apply_state(follower);
}

/* ---- the choice ---- */

/* Whether there is another node than this one, of which the links are not up yet. `node` may be NULL. */
static bool
is_any_other_present(const Cluster *cluster, const char *node)
{
	GHashTableIter iter;
	gpointer       name, peer;

	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, &name, &peer))
		if (g_strcmp0(name, node) != 0 && peer_get_private_link(peer) == NULL &&
		    !peer_has_said_goodbye(peer) && gossip_is_present(cluster->gossip, name))
			return true;
	return false;
}

/*
 * The next node by name, but not `except`; after the last one comes the first. NULL: there is none. The starter of
 * a stand-in has the copy only if no other node can, as both end together; and one that did not take the
 * journal, perhaps because its disk is full, only if the starter cannot either.
 */
static const char *
choose(const Follower *follower, const char *except)
{
	const char    *own = follower->cluster->node_id, *best = NULL;
	const char    *starter = follower->cluster->starter;
	GHashTableIter iter;
	gpointer       name, peer;

	g_hash_table_iter_init(&iter, follower->cluster->peers);
	while (g_hash_table_iter_next(&iter, &name, &peer)) {
		if (peer_get_copy_link(peer) == NULL || g_strcmp0(name, starter) == 0 ||
		    g_strcmp0(name, except) == 0 || g_strcmp0(name, follower->slow) == 0)
			continue;

		bool is_behind_own = strcmp(name, own) > 0;
		bool is_best_behind_own = best != NULL && strcmp(best, own) > 0;

		if (best == NULL || is_behind_own > is_best_behind_own ||
		    (is_behind_own == is_best_behind_own && strcmp(name, best) < 0))
			best = name;
	}
	if (best == NULL && g_strcmp0(starter, except) != 0 &&
	    find_link(follower, starter) != NULL &&
	    (vmq_now_ms() >= follower->held_ms ||
	     !is_any_other_present(follower->cluster, starter)))
		return starter;
	if (best == NULL && g_strcmp0(follower->slow, except) != 0 &&
	    find_link(follower, follower->slow) != NULL)
		return follower->slow;
	return best;
}

/* ---- doubt ---- */

/* Nobody can have a copy. */
static void
release(Follower *follower)
{
	follower->is_held = false;
	vmq_journal_follow_end(follower->cluster->host, get_mode(follower));
	vmq_warn("cluster",
	         "no peer can have a copy of the journal: what clients publish is only on "
	         "this node");
}

/* The follower still gossips. Its link may be busy with sessions that move. */
static bool
is_only_slow(const Follower *follower)
{
	const Cluster *cluster = follower->cluster;

	return vmq_now_ms() - gossip_get_last_sign(cluster->gossip, follower->name) <
	       NEWS_INTERVALS * cluster->gossip_interval_ms;
}

/* Whether somebody will soon have a copy, so that clients should wait for that. */
static bool
may_get_copy(const Follower *follower)
{
	if (follower->copier.state == COPIER_SAFE)
		return false;
	if (follower->copier.state == COPIER_BEHIND)
		return is_only_slow(follower) || choose(follower, follower->name) != NULL;
	return follower->copier.state == COPIER_JOINING || choose(follower, NULL) != NULL;
}

/*
 * This node is not cut off if it still hears from most of the others, and they know of no process
 * that stands in for it. If it hears from half of them, it cannot know, and goes on after a while.
 * If it is stopping, others may soon go on with the copy that has ended, so what still arrives is
 * never acknowledged.
 */
static void
check_doubt(Follower *follower)
{
	bool       is_long = vmq_now_ms() - follower->doubt_ms >= HALF_MS;
	PeersHeard heard;

	if (follower->doubt_ms == 0 || follower->cluster->stopping ||
	    replaced_check(follower->cluster))
		return;
	heard = peers_get_heard(follower->cluster, follower->doubt_ms);
	if (heard == PEERS_FEW && is_long)
		follower->cut_ms = vmq_now_ms();
	if (follower->cut_ms != 0 &&
	    vmq_now_ms() <
	            follower->cut_ms + NEWS_INTERVALS * follower->cluster->gossip_interval_ms &&
	    heard != PEERS_FEW)
		return;
	if (follower->cut_ms == 0 && may_get_copy(follower) &&
	    vmq_now_ms() - follower->doubt_ms < COPY_MS)
		return;
	if (heard == PEERS_MOST || (heard == PEERS_HALF && is_long)) {
		follower->doubt_ms = follower->cut_ms = 0;
		follower->cluster->began_alone = false;
		if (follower->copier.state == COPIER_OFF)
			vmq_journal_follow_end(follower->cluster->host, get_mode(follower));
		else
			apply_state(follower);
	} else if (is_long) {
		vmq_warn_limited(60000, "cluster",
		                 "this node hears from fewer than half of all nodes, and another "
		                 "one may go on with its sessions: clients get no "
		                 "acknowledgements until that has changed");
	}
}

/* ---- copies ---- */

static void
begin_copy(Follower *follower, const char *name)
{
	follower->name = g_strdup(name);
	follower->begin_ms = vmq_now_ms();
	follower->link = get_link(follower);
	follower->newest = MAX(follower->newest + 1, (uint64_t) g_get_real_time());
	copier_begin(&follower->copier, follower->newest,
	             vmq_journal_follow_begin(follower->cluster->host), vmq_now_ms());
	apply_state(follower);
}

void
follower_update(Follower *follower)
{
	if (follower != NULL && follower->link != NULL && get_link(follower) != follower->link)
		end_copy(follower, CHOICE_MS, "its link broke");
	else if (follower_has_copy(follower))
		tell_others(follower);
}

/* The peer does not take the journal, or its link does not work: others are asked first from now on. */
static void
replace(Follower *follower, int64_t pause_ms, const char *why)
{
	g_free(follower->slow);
	follower->slow = g_strdup(follower->name);
	end_copy(follower, pause_ms, why);
}

static bool
can_replace_silent(const Follower *follower)
{
	return follower->cluster->takes_over && follower->copier.state == COPIER_BEHIND &&
	       vmq_now_ms() - follower->copier.moved_ms >=
	               follower->copier.config.ack_timeout_ms + SWITCH_MS &&
	       choose(follower, follower->name) != NULL;
}

/*
 * Only the starter of this process could have the copy, but now another node can. Links do not show
 * that, as those of a silent node stay for long.
 */
static bool
can_leave_starter(const Follower *follower)
{
	const char *starter = follower->cluster->starter;
	const char *other = starter != NULL ? choose(follower, starter) : NULL;

	return g_strcmp0(follower->name, starter) == 0 && other != NULL &&
	       g_strcmp0(other, follower->slow) != 0 &&
	       gossip_get_last_sign(follower->cluster->gossip, other) > follower->begin_ms;
}

static void
on_timer(void *data)
{
	Follower *follower = data;
	int64_t   now_ms = vmq_now_ms();

	vmq_timer_set(follower->timer, follower->check_ms);
	check_doubt(follower);
	follower->cluster->is_held = get_mode(follower) == VMQ_FOLLOW_HOLD;
	note_progress(follower);
	if (!follower->cluster->is_started)
		follower->held_ms = now_ms + follower->cluster->join_timeout_ms;
	if (follower->link != NULL) {
		const char *why = copier_check(&follower->copier, now_ms);

		if (why != NULL)
			replace(follower, MAX(follower->begin_ms + PAUSE_MS - now_ms, 0), why);
		else if (can_replace_silent(follower))
			replace(follower, 0,
			        "it takes nothing, and another one gets the next copy");
		else if (can_leave_starter(follower))
			end_copy(follower, 0, "another node can have it now");
		else
			apply_state(follower);
		return;
	}

	const char *name = choose(follower, NULL);

	if (name != NULL && follower->cluster->began_alone && follower->cut_ms == 0)
		follower->doubt_ms = follower->cut_ms = now_ms; /* it was cut off until now */
	if (follower->is_held && name == NULL && now_ms >= follower->held_ms)
		release(follower);
	if (name != NULL && follower->begin_ms == 0)
		follower->begin_ms = now_ms + CHOICE_MS;
	else if (name == NULL && now_ms >= follower->begin_ms)
		follower->begin_ms = 0;
	else if (name != NULL && now_ms >= follower->begin_ms && follower->cut_ms == 0 &&
	         (!follower->cluster->stopping || follower->is_held)) /* peers wait for it then */
		begin_copy(follower, name);
}

const char *
follower_get_name(const Follower *follower)
{
	return follower != NULL ? follower->name : NULL;
}

bool
follower_has_copy(const Follower *follower)
{
	return follower != NULL && follower->copier.state == COPIER_SAFE;
}

bool
follower_may_have_copy(const Follower *follower)
{
	return follower != NULL &&
	       (follower->copier.state != COPIER_OFF || choose(follower, NULL) != NULL ||
	        is_any_other_present(follower->cluster, follower->cluster->starter));
}

bool
follower_is_done(const Follower *follower)
{
	if (follower == NULL)
		return true;
	if (follower->is_held && follower_may_have_copy(follower))
		return false;
	return vmq_journal_is_safe(vmq_journal_mark()) || follower->copier.state == COPIER_OFF;
}

bool
follower_is_joining(const Follower *follower, bool may_begin)
{
	if (follower == NULL)
		return false;
	return follower->copier.state == COPIER_JOINING ||
	       (may_begin && follower->copier.state == COPIER_OFF &&
	        choose(follower, NULL) != NULL);
}

/* ---- the units ---- */

void
follower_continue(Follower *follower)
{
	Link *link = follower != NULL ? get_link(follower) : NULL;

	while (link != NULL && follower->frames.head != NULL &&
	       link_get_unsent(link) < LINK_BYTES) {
		GByteArray *frame = g_queue_pop_head(&follower->frames);

		link_send(link, frame);
		g_byte_array_unref(frame);
	}
}

/* Only the last frame has the position behind the units. */
static void
on_take(void *data, VmqBytes units, uint64_t end)
{
	Follower *follower = data;
	uint64_t  before = follower->copier.sent;

	while (units.size > 0) {
		size_t      size = MIN(units.size, FRAME_BYTES);
		GByteArray *frame = g_byte_array_new();

		frame_put_copy(frame, &(FrameCopy){.stream = follower->copier.stream,
		                                   .end = size == units.size ? end : before,
		                                   .units = {units.data, size}});
		g_queue_push_tail(&follower->frames, frame);
		units = (VmqBytes){units.data + size, units.size - size};
	}
	copier_add(&follower->copier, end, vmq_now_ms());
	follower_continue(follower);
}

void
follower_acknowledge(Follower *follower, const char *peer, const FrameCopy *state)
{
	if (follower == NULL || g_strcmp0(peer, follower->name) != 0)
		return;
	if (state->stream > follower->copier.stream) {
		follower->newest = state->stream;
		end_copy(follower, 0, "it has a later one, as the clock of this node was set back");
		return;
	}
	peer_note_answer(g_hash_table_lookup(follower->cluster->peers, peer));
	copier_acknowledge(&follower->copier, state->stream, state->end, state->is_complete,
	                   vmq_now_ms());
	apply_state(follower);
}

/* ---- life ---- */

/*
 * This node begins, and others have an older copy of its journal at most. If it died now, they would go on with
 * that. So nothing is acknowledged before the next copy is complete, or before join_timeout if nobody can have one.
 */
static void
on_outdated(void *data)
{
	Follower *follower = data;

	follower->is_held = true;
	follower->held_ms = vmq_now_ms() + follower->cluster->join_timeout_ms;
	vmq_journal_follow_safe(follower->cluster->host, 0, VMQ_FOLLOW_HOLD);
}

static void
on_fetch(void *data, uint64_t version)
{
	Cluster *cluster = ((Follower *) data)->cluster;

	dead_nodes_restore(cluster->dead_nodes);
	cluster->fetch = fetch_new(cluster, version, on_outdated, data);
}

static const VmqFollowerOps ops = {.take = on_take, .fetch = on_fetch};

Follower *
follower_new(Cluster *cluster, const VmqConf *conf)
{
	int64_t   timeout_ms = vmq_conf_get_int(conf, "ack_timeout");
	Follower *follower;

	if (!check_makes_copies(conf))
		return NULL;
	follower = g_new0(Follower, 1);
	follower->cluster = cluster;
	follower->copier.config.ack_timeout_ms = timeout_ms;
	follower->copier.config.max_backlog = (uint64_t) vmq_conf_get_int(conf, "max_copy_backlog");
	follower->check_ms = (unsigned) CLAMP(timeout_ms / CHECKS, 1, MAX_CHECK_MS);
	follower->is_safe = vmq_counter_register(
		"vibemq_cluster_has_copy", "1 if another node has a copy of this node's journal");
	follower->n_behind = vmq_counter_register(
		"vibemq_cluster_copy_behind_total",
		"Times that clients did not wait any longer for the node with the copy");
	follower->timer = vmq_timer_new(on_timer, follower);
	vmq_timer_set(follower->timer, follower->check_ms);
	vmq_journal_follow(cluster->host, &ops, follower);
	return follower;
}

void
follower_free(Follower *follower)
{
	if (follower == NULL)
		return;
	vmq_timer_free(follower->timer);
	g_queue_clear_full(&follower->frames, unref_frame);
	g_free(follower->name);
	g_free(follower->slow);
	g_free(follower);
}
