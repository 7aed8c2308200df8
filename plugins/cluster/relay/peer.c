/* SPDX-License-Identifier: Apache-2.0 */
/* peer.c - another node: the link that this node dials, and the peer's state */
#include "link/protection.h"
#include "relay/peer_priv.h"

#include <string.h>

/* The pause between two dials doubles each time, and varies by a fifth at random. */
#define BACKOFF_FIRST_MS 100
#define BACKOFF_LAST_MS  10000

/* A link that was up for this long sets the pause back to its first value. */
#define BACKOFF_RESET_MS 1000

/* The longest pause after any link that was up: clients wait for the next one. */
#define BACKOFF_LOST_MS 1000

/* The pause after another node has answered: an operator has to correct an address then. */
#define BACKOFF_ADDRESS_TAKEN_MS 60000

/*
 * A node is dialled this often after its last sign of life. Forged gossip can tell of many nodes
 * that do not exist, all at the address of a third party.
 */
#define MAX_SILENT_DIALS 3

/* From this pause on, a peer that can dial this node but cannot be dialled is logged. */
#define BACKOFF_WARN_MS 1600

/* A peer that gossip does not hear of answers a Ping over its link within this time. */
#define PROBE_MS 1000

/* ---- the link ---- */

void
peer_dial_now(Peer *peer)
{
	if (peer->dialled != NULL || peer->address == NULL || peer->cluster->stopping ||
	    peer->cluster->stage != CLUSTER_STARTED)
		return;
	peer->address_taken = false;
	peer->dial_failed = false;
	peer->backoff_ms = BACKOFF_FIRST_MS;
	vmq_timer_set(peer->dial_timer, 0);
}

static void
dial_later(Peer *peer)
{
	double jitter = 0.8 + 0.4 * g_random_double();

	vmq_timer_set(peer->dial_timer,
	              (unsigned) (MIN(peer->backoff_ms, peer->journal != 0 ? BACKOFF_LOST_MS
	                                                                   : BACKOFF_LAST_MS) *
	                          jitter));
	peer->backoff_ms = MIN(peer->backoff_ms * 2, BACKOFF_LAST_MS);
}

/* Messages from the peer arrive, but not those for it: usually it advertises a wrong address. */
static void
warn_if_one_way(Peer *peer, const char *why)
{
	if (peer->warned_one_way || peer->address_taken || peer->accepted->len == 0 ||
	    peer->backoff_ms < BACKOFF_WARN_MS)
		return;
	peer->warned_one_way = true;
	vmq_warn("cluster",
	         "peer %s has dialled this node, but cannot be dialled at %s: %s; messages for it "
	         "are kept until it can; check its peer_advertise_addr and the firewalls",
	         peer->name, peer->address, why);
}

void
peer_drop_dialled(Peer *peer, VmqLogLevel level, const char *why)
{
	int64_t up_ms = peer->up_ms;
	bool    was_refused = link_was_refused(peer->dialled);

	if (up_ms != 0)
		peer->had_no_filters = peer->interest_received && !peer_has_filters(peer) &&
		                       link_can(peer->dialled, CLUSTER_CAP_MOVES);
	peer->up_ms = 0;
	peer->is_resumed = peer->sends_none = peer->has_retained = false;
	peer->interest_received = false;
	g_clear_pointer(&peer->dialled, link_free);
	peer_stop_push(peer);
	peer_pace_end(peer);
	vmq_throttle_release(peer->throttle);
	if (peer->cluster->gossip != NULL)
		gossip_reintroduce(peer->cluster->gossip, peer->name);
	if (up_ms != 0) {
		peer_join_groups(peer);
		peer->last_link_ms = vmq_now_ms();
		vmq_counter_add(peer->cluster->counters.link_downs, 1);
		vmq_log(level, "cluster", "peer %s down: %s", peer->name, why);
		peer->backoff_ms = vmq_now_ms() - up_ms >= BACKOFF_RESET_MS
		                           ? BACKOFF_FIRST_MS
		                           : MIN(peer->backoff_ms, BACKOFF_LOST_MS);
	} else {
		vmq_debug("cluster", "peer %s: dialling %s failed: %s", peer->name, peer->address,
		          why);
		warn_if_one_way(peer, why);
	}
	peer->dial_failed = up_ms == 0;
	peer->dial_refused = was_refused;
	peer_tell(peer, PEER_EVENT_LINKS_CHANGED);
	if (!peer->cluster->stopping && (peer->is_alive || !peer->address_taken))
		dial_later(peer);
	peer_check_lost(peer);
	peer->cluster->on_peer_changed(peer->cluster);
}

static void
on_dialled_down(Link *link, const char *why, void *data)
{
	(void) link;
	peer_drop_dialled(data, peer_loss_level(data), why);
}

/*
 * The address of a dead node is soon given to another one, while gossip remembers the dead for
 * long. So a dead peer is not dialled there again until it gives a sign of life.
 */
static void
leave_address(Peer *peer, const char *holder)
{
	if (peer->is_alive)
		vmq_warn("cluster",
		         "peer %s cannot be reached: at its address %s answers node %s; check the "
		         "peer_advertise_addr of both",
		         peer->name, peer->address, holder);
	else
		vmq_info("cluster", "peer %s is not at %s any more, %s is", peer->name, peer->address,
		         holder);
	peer->address_taken = true;
	peer->backoff_ms = BACKOFF_ADDRESS_TAKEN_MS;
	on_dialled_down(peer->dialled, "another node answered", peer);
}

static void
on_dialled_up(Link *link, void *data)
{
	Peer *peer = data;

	if (peer->journal != 0 ? !peer_is_writer(peer, link)
	                       : peer->cluster->has_map && link_can(link, CLUSTER_CAP_MAP)) {
		on_dialled_down(link, "another journal has answered", peer);
		return;
	}
	if (peer->journal == 0 && !g_str_equal(link_get_node_id(link), peer->name)) {
		leave_address(peer, link_get_node_id(link));
		return;
	}
	peer_send_version(peer, link);
	peer->up_ms = vmq_now_ms();
	peer->warned_one_way = false;
	peer->said_goodbye = false;
	peer->dial_refused = false;
	peer->is_vibemqd = link_is_vibemqd(link);
	peer->has_journal = link_can(link, "journal");
	vmq_info("cluster", "peer %s up at %s (%s)", peer->name, peer->address,
	         link_can(link, CLUSTER_CAP_STAND_IN) ? "a stand-in"
	         : peer->is_vibemqd                   ? "vibemqd"
	                                              : "VibeMQ");
	peer->knows_groups = link_can(link, "groups");
	peer_send_groups(peer);
	peer_open_sink(peer, link);
	peer_join_groups(peer);
	/* Peers with these capabilities begin by listing the messages that they have. */
	if (peer->is_vibemqd && !link_can(link, "sums"))
		peer_start_push(peer, NULL);
	if (!link_can(link, "ack"))
		peer_resume(peer, 0);
	else
		peer_repeat_ack(peer);
	peer_tell(peer, PEER_EVENT_DIALLED);
	peer_tell(peer, PEER_EVENT_LINKS_CHANGED);
	peer->cluster->on_peer_changed(peer->cluster);
}

static void
on_dialled_drained(Link *link, void *data)
{
	Peer *peer = data;

	if (link_get_told(link) != NULL) {
		link_set_told(link, NULL);
		peer_send_groups(peer);
	}
	peer_send_spool(peer);
	vmq_throttle_update(peer->throttle);
	peer_continue_push(peer);
	peer_tell(peer, PEER_EVENT_DRAINED);
}

static void
on_dialled_frame(Link *link, const Frame *frame, void *data)
{
	Peer *peer = data;

	switch (frame->type) {
	case FRAME_SUBSCRIPTION_SYNC:
	case FRAME_SUBSCRIPTION_UPDATE:
		peer_take_filters(peer, link, frame);
		break;
	case FRAME_PUSHED:
		peer_take_end_of_filters(peer);
		break;
	case FRAME_GOODBYE:
		peer->said_goodbye = true;
		break;
	case FRAME_ACK:
		peer_resume(peer, frame->number);
		break;
	case FRAME_VERSION:
		peer_take_version(peer, link, frame->number);
		break;
	case FRAME_PORTION:
		peer_take_portion(peer, frame->portion);
		break;
	case FRAME_RETAINED_SUMS:
		peer_start_push(peer, frame);
		break;
	case FRAME_PUBLISH: /* VibeMQ does not send it over this link, but the protocol allows it */
		peer_receive(peer, link, frame);
		break;
	default:
		break;
	}
}

static const LinkEvents dialled_events = {
	.on_up = on_dialled_up,
	.on_frame = on_dialled_frame,
	.on_drained = on_dialled_drained,
	.on_down = on_dialled_down,
};

/* Counts dials without a sign of life, and refuses them when there have been too many. */
static bool
may_dial(Peer *peer)
{
	if (peer->journal != 0)
		return peer->is_alive && peer->cluster->is_listed;
	if (peer->accepted->len > 0 || gossip_is_present(peer->cluster->gossip, peer->name)) {
		peer->n_silent_dials = 0;
		return true;
	}
	if (peer->n_silent_dials >= MAX_SILENT_DIALS)
		return false;
	peer->n_silent_dials++;
	return true;
}

/*
 * After an outage, TCP may wait as long again before it sends again. A new link works at once, so it
 * replaces the old one if that does not answer.
 */
static void
probe_link(Peer *peer)
{
	link_probe(peer->dialled);
	vmq_timer_set(peer->dial_timer, PROBE_MS);
}

static void
replace_silent_link(Peer *peer)
{
	if (peer->up_ms == 0 || link_has_answered(peer->dialled))
		return;
	peer_drop_dialled(peer, VMQ_LOG_INFO, "it gossips again, but this link does not answer");
	peer_dial_now(peer);
}

static void
on_dial_timer(void *data)
{
	Peer   *peer = data;
	VmqTls *tls;
	g_autoptr(GError) error = NULL;

	if (peer->dialled != NULL) {
		replace_silent_link(peer);
		return;
	}
	if (peer->cluster->stopping || peer->address == NULL)
		return;
	if (!may_dial(peer)) {
		peer_check_lost(peer);
		dial_later(peer);
		return;
	}
	tls = protection_new_tls(peer->cluster->protection,
	                         peer->journal != 0 ? peer->host : peer->name);
	peer->dialled =
		link_dial(peer->address, tls, &peer->cluster->link, &dialled_events, peer, &error);
	vmq_tls_free(tls);
	if (peer->dialled != NULL && peer->journal != 0)
		link_set_number(peer->dialled, CLUSTER_CAP_TO, peer->journal);
	if (peer->dialled != NULL)
		return;
	vmq_debug("cluster", "peer %s: dialling %s failed: %s", peer->name, peer->address,
	          error->message);
	warn_if_one_way(peer, error->message);
	peer->dial_failed = true;
	dial_later(peer);
	peer->cluster->on_peer_changed(peer->cluster);
}

void
peer_set_address(Peer *peer, const char *address)
{
	NodeAddress parsed;

	if (!node_address_parse(address, &parsed) || !node_address_is_usable(&parsed)) {
		vmq_warn("cluster",
		         "peer %s cannot be reached: it advertises %s, which nobody can dial; set "
		         "its peer_advertise_addr",
		         peer->name, address);
		return;
	}
	if (g_strcmp0(peer->address, address) == 0)
		return;
	g_free(peer->address);
	peer->address = g_strdup(address);
	peer->said_goodbye = false;
	if (peer->dialled != NULL)
		on_dialled_down(peer->dialled, "its address changed", peer);
	peer_dial_now(peer);
}

void
peer_set_gossiped_caps(Peer *peer, VmqBytes caps)
{
	if (link_caps_have(caps, CLUSTER_CAP_LEFT)) {
		peer_check_lost(peer);
		return;
	}
	if (!peer->cluster->has_map || peer->up_ms != 0 || peer->accepted->len > 0 ||
	    !link_caps_have(caps, CLUSTER_CAP_JOURNAL))
		return;
	if (peer->last_link_ms == 0) /* its silence begins now */
		peer->last_link_ms = vmq_now_ms();
	peer->has_journal = true;
	peer_tell(peer, PEER_EVENT_EXPECTED);
}

void
peer_renew_links(Peer *peer)
{
	if (peer->dialled != NULL &&
	    !protection_allows(peer->cluster->protection, peer->dialled, true)) {
		peer_drop_dialled(peer, VMQ_LOG_INFO, "this node dials again with its new secret");
		peer_dial_now(peer);
	}
	peer_close_refused(peer);
}

/* ---- state ---- */

void
peer_set_alive(Peer *peer, bool alive)
{
	if (!alive)
		vmq_log(peer_loss_level(peer), "cluster", "node %s no longer gossips", peer->name);
	else if (peer->is_dead)
		vmq_info("cluster", "node %s gossips again", peer->name);
	if (alive && peer->is_dead && peer->up_ms != 0)
		probe_link(peer);
	peer->is_alive = alive;
	peer->is_dead = !alive;
	if (alive) {
		peer_dial_now(peer);
		return;
	}
	if (peer->accepted->len == 0)
		peer_tell(peer, PEER_EVENT_ENDED);
	peer_tell(peer, PEER_EVENT_LINKS_CHANGED);
	peer_check_lost(peer);
}

void
peer_check_alive(Peer *peer)
{
	if (peer->journal != 0 || gossip_is_present(peer->cluster->gossip, peer->name))
		return;
	if (peer->is_alive)
		peer_set_alive(peer, false);
	else
		peer_check_lost(
			peer); /* without an address it is not dialled, which would do this */
}

VmqLogLevel
peer_loss_level(const Peer *peer)
{
	return peer->said_goodbye || peer->is_draining || peer->cluster->stopping ||
	                       peer->cluster->is_drained
	               ? VMQ_LOG_INFO : VMQ_LOG_WARN;
}

/* A refused connection says enough. After other failures, such as a slow handshake, the next dial may succeed. */
static bool
cannot_be_dialled(const Peer *peer)
{
	return peer->dial_refused || (peer->dial_failed && peer->backoff_ms >= BACKOFF_WARN_MS);
}

PeerJoinStep
peer_get_join_step(const Peer *peer)
{
	bool is_up = peer->up_ms != 0;
	bool is_linked = is_up || peer->accepted->len > 0;
	/* It is dead, and a process will stand in for it: its sessions are not available before. */
	bool will_come = peer_returns(peer);

	if ((peer->said_goodbye && peer->journal == 0) ||
	    (!is_linked && (peer->address_taken || (cannot_be_dialled(peer) && !will_come))))
		return PEER_JOIN_DONE;
	/*
	 * Links come first: join_timeout ends the wait for them. Without a link each way, anybody
	 * that has dialled this node could keep it waiting for retained messages without end.
	 */
	if (!is_up || peer->accepted->len == 0 || (peer->is_vibemqd && !peer->interest_received))
		return PEER_JOIN_LINKS;
	if (!peer->groups_received && link_can(peer->accepted->pdata[0], "groups"))
		return PEER_JOIN_LINKS;
	if (!peer->retained_received && link_can(peer->accepted->pdata[0], "pushed"))
		return PEER_JOIN_RETAINED;
	return PEER_JOIN_DONE;
}

Link *
peer_get_private_link(const Peer *peer)
{
	return peer->up_ms != 0 && peer->accepted->len > 0 &&
	                       link_get_key_name(peer->dialled) != NULL
	               ? peer->dialled
	               : NULL;
}

Link *
peer_get_dialled(const Peer *peer)
{
	return peer->up_ms != 0 ? peer->dialled : NULL;
}

Link *
peer_get_accepted(const Peer *peer)
{
	return peer->accepted->len > 0 ? peer->accepted->pdata[0] : NULL;
}

bool
peer_is_full(const Peer *peer)
{
	return peer->is_full;
}

bool
peer_publishes(const Peer *peer)
{
	if (peer->journal != 0 || peer_is_out_of_reach(peer))
		return peer->journal != 0;
	/* Datagrams may be lost while its links work. */
	return !vmq_addr_is_none(peer->sink) && (!peer->is_dead || peer->accepted->len > 0) &&
	       !peer->said_goodbye && !peer->seems_ended;
}

bool
peer_returns(const Peer *peer)
{
	return peer->journal != 0 ||
	       (peer->cluster->has_map && peer->has_journal && !peer_is_out_of_reach(peer));
}

bool
peer_has_said_goodbye(const Peer *peer)
{
	return peer->said_goodbye;
}

bool
peer_is_stand_in(const Peer *peer)
{
	for (guint i = 0; i < peer->accepted->len; i++)
		if (link_can(peer->accepted->pdata[i], CLUSTER_CAP_STAND_IN))
			return true;
	return false;
}

bool
peer_is_unused(const Peer *peer, int64_t idle_ms)
{
	return vmq_addr_is_none(peer->sink) && peer->dialled == NULL && peer->accepted->len == 0 &&
	       vmq_now_ms() - peer->last_link_ms >= idle_ms;
}

void
peer_begin_stop(Peer *peer)
{
	peer_send_spool(peer); /* it may have paused */
	if (peer->up_ms != 0 || peer_is_listed(peer))
		return;
	peer_forget_groups(peer);
	peer_move_messages(peer);
}

bool
peer_needs_nothing(const Peer *peer)
{
	if (peer->goodbye_sent)
		return peer->needed_nothing;
	return spool_get_length(peer->spool) == 0 &&
	       (peer->sends_none || !peer->can_move || !peer->has_journal);
}

bool
peer_is_served(const Peer *peer, bool may_need)
{
	/* A peer that stops, too, sends no more acknowledgements. */
	return peer->goodbye_sent || peer->up_ms == 0 || peer->said_goodbye ||
	       (peer_has_everything(peer) && !may_need);
}

void
peer_say_goodbye(Peer *peer)
{
	bool is_done = peer->said_goodbye || peer_has_everything(peer);

	if (peer->goodbye_sent)
		return;
	peer->needed_nothing = peer_needs_nothing(peer);
	vmq_timer_stop(peer->dial_timer);
	if (!peer_is_listed(peer)) /* else the next writer of this journal needs them */
		peer_forget_groups(peer);
	/*
	 * Acknowledges everything first. The peer gives unacknowledged messages of shared groups to other
	 * members.
	 */
	peer_send_ack(peer);
	if (peer->up_ms != 0)
		link_say_goodbye(peer->dialled);
	else if (!is_done && peer->is_kept)
		vmq_info(
			"cluster",
			"peer %s is not connected: it gets the messages that were kept for it when "
			"this node has been started again",
			peer->name);
	else if (!is_done)
		vmq_warn("cluster",
		         "peer %s is not connected: this node stops, and the messages that it "
		         "kept for the peer are lost",
		         peer->name);
	peer->goodbye_sent = true;
}

const char *
peer_get_name(const Peer *peer)
{
	return peer->name;
}

const char *
peer_get_key(const Peer *peer)
{
	return peer->key;
}

static Peer *
peer_new(Cluster *cluster, const char *key)
{
	Peer *peer = g_new0(Peer, 1);

	peer->cluster = cluster;
	peer->key = g_strdup(key);
	peer->name = g_strndup(key, strlen(key) - (cluster->has_map && directory_has_tag(key)
	                                                   ? DIRECTORY_TAG_BYTES
	                                                   : 0));
	peer->needs_early = cluster->is_early;
	peer->backoff_ms = BACKOFF_FIRST_MS;
	peer->n_silent_dials =
		MAX_SILENT_DIALS - 1; /* so it is dialled once without a sign of life */
	peer->dial_timer = vmq_timer_new(on_dial_timer, peer);
	peer_receive_init(peer);
	peer_filters_init(peer);
	peer_groups_init(peer);
	peer_send_init(peer);
	peer_pace_init(peer);
	peer_tell(peer, PEER_EVENT_ADDED);
	return peer;
}

Peer *
peer_find_or_add(Cluster *cluster, const char *key)
{
	Peer *peer = g_hash_table_lookup(cluster->peers, key);

	if (peer == NULL) {
		peer = peer_new(cluster, key);
		g_hash_table_insert(cluster->peers, g_strdup(key), peer);
		cluster->on_peer_changed(cluster);
	}
	return peer;
}

Peer *
peer_find_node(const Cluster *cluster, const char *name)
{
	GHashTableIter iter;
	gpointer       value;

	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &value)) {
		Peer *peer = value;

		if (!peer->is_draining && g_str_equal(peer->name, name))
			return peer;
	}
	return NULL;
}

void
peer_free(Peer *peer)
{
	if (peer == NULL)
		return;
	vmq_timer_free(peer->dial_timer);
	peer_tell(peer, PEER_EVENT_FREED);
	g_clear_pointer(&peer->dialled, link_free);
	peer_receive_clear(peer);
	peer_groups_clear(peer);
	peer_send_clear(peer);
	peer_pace_clear(peer);
	peer_filters_clear(peer);
	g_free(peer->address);
	g_free(peer->name);
	g_free(peer->key);
	g_free(peer);
}
