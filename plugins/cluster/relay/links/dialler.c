/* SPDX-License-Identifier: Apache-2.0 */
/* dialler.c - the link that this node dials to a peer */
#include "relay/links/dialler.h"

#include "link/protection.h"

#include <internal/timeline.h>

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

typedef enum { DIALLER_DOWN, DIALLER_CONNECTING, DIALLER_UP } DiallerState;

struct Dialler {
	Peer                *peer;
	Cluster             *cluster;
	const DiallerEvents *events;
	LinkEvents           link_events;
	DiallerState         state;
	int64_t              since_ms;
	Link                *link;
	char                *address;
	VmqTimer            *timer;
	unsigned             backoff_ms;
	unsigned             n_silent_dials; /* since the last sign of life */
	unsigned             troubles;       /* DialTrouble */
	bool                 warned_one_way;
};

static void
set_state(Dialler *dialler, DiallerState next)
{
	g_assert(next == DIALLER_DOWN ? dialler->state != next : next == dialler->state + 1);
	g_assert((next == DIALLER_DOWN) == (dialler->link == NULL));
	dialler->state = next;
	dialler->since_ms = vmq_now_ms();
}

void
dialler_dial_now(Dialler *dialler)
{
	if (dialler->link != NULL || dialler->address == NULL || dialler->cluster->stopping ||
	    dialler->cluster->stage != CLUSTER_STARTED)
		return;
	dialler_forget(dialler, DIAL_FAILED | DIAL_ADDRESS_TAKEN);
	dialler->backoff_ms = BACKOFF_FIRST_MS;
	vmq_timer_set(dialler->timer, 0);
}

static void
dial_later(Dialler *dialler)
{
	double   jitter = 0.8 + 0.4 * g_random_double();
	unsigned pause_ms = MIN(dialler->backoff_ms, dialler->peer->rules->max_backoff_ms);

	vmq_timer_set(dialler->timer, (unsigned) (pause_ms * jitter));
	dialler->backoff_ms = MIN(dialler->backoff_ms * 2, BACKOFF_LAST_MS);
}

/* If messages from the peer arrive, but not those for it, it usually advertises a wrong address. */
static void
note_failure(Dialler *dialler, const char *why)
{
	dialler->troubles |= DIAL_FAILED;
	vmq_debug("cluster", "peer %s: dialling %s failed: %s", dialler->peer->name,
	          dialler->address, why);
	if (dialler->warned_one_way || dialler_has_met(dialler, DIAL_ADDRESS_TAKEN) ||
	    peer_get_accepted(dialler->peer) == NULL || dialler->backoff_ms < BACKOFF_WARN_MS)
		return;
	dialler->warned_one_way = true;
	vmq_warn("cluster",
	         "peer %s has dialled this node, but cannot be dialled at %s: %s; messages for it "
	         "are kept until it can; check its peer_advertise_addr and the firewalls",
	         dialler->peer->name, dialler->address, why);
}

/* The texts name no reason, which may differ from node to node. A stand-in is not the node. */
static void
record_link(const Peer *peer, const Link *link, VmqLogLevel level, const char *what)
{
	if (!link_can(link, CLUSTER_CAP_STAND_IN) && !peer->cluster->stopping &&
	    !peer->cluster->is_drained)
		vmq_timeline_add(VMQ_EVENT_NODE, level, peer->name, 0, "%s %s", peer->name, what);
}

/* The failover of a silent node may begin before its link times out. */
static void
record_loss(const Peer *peer, const Link *link, VmqLogLevel level)
{
	if (peer->said_goodbye)
		record_link(peer, link, VMQ_LOG_INFO, "has stopped");
	else if (level <= VMQ_LOG_WARN || (peer_is_listed(peer) && !peer_is_writer(peer, link)))
		record_link(peer, link, VMQ_LOG_ERROR, "is down or out of reach");
	else
		record_link(peer, link, VMQ_LOG_INFO, "is disconnected");
}

/* A link that ends with a journal, or with this node, says nothing about the other node. */
static void
log_loss(const Peer *peer, VmqLogLevel level, const char *why)
{
	if (peer->entry.is_draining || peer->cluster->is_drained ||
	    (peer->cluster->stopping && peer_is_listed(peer)))
		vmq_log(level, "cluster", "the link to the journal of %s has ended: %s", peer->name,
		        why);
	else
		vmq_log(level, "cluster", "peer %s down: %s", peer->name, why);
}

void
dialler_drop(Dialler *dialler, VmqLogLevel level, const char *why)
{
	Peer *peer = dialler->peer;
	Link *link = g_steal_pointer(&dialler->link);
	bool  was_up = dialler->state == DIALLER_UP;
	bool  has_lasted = dialler_get_uptime_ms(dialler) >= BACKOFF_RESET_MS;

	if (link == NULL)
		return;
	set_state(dialler, DIALLER_DOWN);
	dialler_forget(dialler, DIAL_FAILED | DIAL_REFUSED);
	if (link_was_refused(link))
		dialler->troubles |= DIAL_REFUSED;
	if (dialler->cluster->gossip != NULL)
		gossip_reintroduce(dialler->cluster->gossip, peer->name);
	if (was_up) {
		peer->last_link_ms = vmq_now_ms();
		vmq_counter_add(dialler->cluster->counters.link_downs, 1);
		record_loss(peer, link, level);
		log_loss(peer, level, why);
		dialler->backoff_ms =
			has_lasted ? BACKOFF_FIRST_MS : MIN(dialler->backoff_ms, BACKOFF_LOST_MS);
	} else {
		note_failure(dialler, why);
	}
	if (!dialler->cluster->stopping &&
	    (peer->life == PEER_ALIVE || !dialler_has_met(dialler, DIAL_ADDRESS_TAKEN)))
		dial_later(dialler);
	dialler->events->on_down(peer, was_up ? link : NULL);
	link_free(link);
}

static void
on_down(G_GNUC_UNUSED Link *link, const char *why, void *peer)
{
	dialler_drop(((Peer *) peer)->dialler, peer_loss_level(peer), why);
}

/*
 * The address of a dead node is soon given to another one, while gossip remembers the dead for
 * long. So a dead peer is not dialled there again until it gives a sign of life.
 */
static void
leave_address(Dialler *dialler, const char *holder)
{
	if (dialler->peer->life == PEER_ALIVE)
		vmq_warn("cluster",
		         "peer %s cannot be reached: at its address %s answers node %s; check the "
		         "peer_advertise_addr of both",
		         dialler->peer->name, dialler->address, holder);
	else
		vmq_info("cluster", "peer %s is not at %s any more, %s is", dialler->peer->name,
		         dialler->address, holder);
	dialler->troubles |= DIAL_ADDRESS_TAKEN;
	dialler->backoff_ms = BACKOFF_ADDRESS_TAKEN_MS;
	dialler_drop(dialler, peer_loss_level(dialler->peer), "another node answered");
}

static void
on_up(Link *link, void *data)
{
	Peer    *peer = data;
	Dialler *dialler = peer->dialler;

	if (peer->rules->follows_map ? !peer_is_writer(peer, link)
	                             : peer->cluster->has_map && link_can(link, CLUSTER_CAP_MAP)) {
		on_down(link, "another journal has answered", peer);
	} else if (!peer->rules->follows_map && !g_str_equal(link_get_node_id(link), peer->name)) {
		leave_address(dialler, link_get_node_id(link));
	} else {
		set_state(dialler, DIALLER_UP);
		dialler->warned_one_way = false;
		dialler_forget(dialler, DIAL_REFUSED);
		/* Those that a starting node finds have not come now. */
		if (peer->cluster->is_ready || peer->cluster->readiness == NULL)
			record_link(peer, link, VMQ_LOG_INFO, "is connected");
		dialler->events->link.on_up(link, peer);
	}
}

/* Counts dials without a sign of life, and refuses them when there have been too many. */
static bool
may_dial(Dialler *dialler)
{
	if (dialler->peer->rules->follows_map)
		return dialler->peer->life == PEER_ALIVE && dialler->cluster->is_listed;
	if (peer_get_accepted(dialler->peer) != NULL ||
	    gossip_is_present(dialler->cluster->gossip, dialler->peer->name)) {
		dialler->n_silent_dials = 0;
		return true;
	}
	if (dialler->n_silent_dials >= MAX_SILENT_DIALS)
		return false;
	dialler->n_silent_dials++;
	return true;
}

/*
 * After an outage, TCP may wait as long again before it sends again. A new link works at once, so it
 * replaces the old one if that does not answer.
 */
void
dialler_probe(Dialler *dialler)
{
	link_probe(dialler->link);
	vmq_timer_set(dialler->timer, PROBE_MS);
}

static void
replace_silent_link(Dialler *dialler)
{
	if (dialler->state != DIALLER_UP || link_has_answered(dialler->link))
		return;
	dialler_drop(dialler, VMQ_LOG_INFO, "it gossips again, but this link does not answer");
	dialler_dial_now(dialler);
}

static void
on_dial_timer(void *data)
{
	Dialler *dialler = data;
	VmqTls  *tls;
	g_autoptr(GError) error = NULL;

	if (dialler->link != NULL) {
		replace_silent_link(dialler);
		return;
	}
	if (dialler->cluster->stopping || dialler->address == NULL)
		return;
	if (!may_dial(dialler)) {
		dialler->events->on_silence(dialler->peer);
		dial_later(dialler);
		return;
	}
	tls = protection_new_tls(dialler->cluster->protection, dialler->peer->rules->follows_map
	                                                               ? dialler->peer->entry.host
	                                                               : dialler->peer->name);
	dialler->link = link_dial(dialler->address, tls, &dialler->cluster->link,
	                          &dialler->link_events, dialler->peer, &error);
	vmq_tls_free(tls);
	if (dialler->link != NULL) {
		set_state(dialler, DIALLER_CONNECTING);
		if (dialler->peer->rules->follows_map)
			link_set_number(dialler->link, CLUSTER_CAP_TO,
			                dialler->peer->entry.journal);
		return;
	}
	note_failure(dialler, error->message);
	dial_later(dialler);
	peer_note_change(dialler->peer);
}

void
dialler_set_address(Dialler *dialler, const char *address)
{
	NodeAddress parsed;

	if (!node_address_parse(address, &parsed) || !node_address_is_usable(&parsed)) {
		vmq_warn("cluster",
		         "peer %s cannot be reached: it advertises %s, which nobody can dial; set "
		         "its peer_advertise_addr",
		         dialler->peer->name, address);
		return;
	}
	if (g_strcmp0(dialler->address, address) == 0)
		return;
	g_free(dialler->address);
	dialler->address = g_strdup(address);
	dialler->peer->said_goodbye = false;
	dialler_drop(dialler, peer_loss_level(dialler->peer), "its address changed");
	dialler_dial_now(dialler);
}

/* A refused connection says enough. After other failures, such as a slow handshake, the next dial may succeed. */
bool
dialler_is_hopeless(const Dialler *dialler)
{
	return dialler_has_met(dialler, DIAL_REFUSED) ||
	       (dialler_has_met(dialler, DIAL_FAILED) && dialler->backoff_ms >= BACKOFF_WARN_MS);
}

void
dialler_stop(Dialler *dialler)
{
	vmq_timer_stop(dialler->timer);
}

bool
dialler_has_met(const Dialler *dialler, DialTrouble trouble)
{
	return dialler->troubles & trouble;
}

void
dialler_forget(Dialler *dialler, unsigned troubles)
{
	dialler->troubles &= ~troubles;
}

const char *
dialler_get_address(const Dialler *dialler)
{
	return dialler->address;
}

int64_t
dialler_get_uptime_ms(const Dialler *dialler)
{
	return dialler->state == DIALLER_UP ? vmq_now_ms() - dialler->since_ms : 0;
}

Link *
dialler_get_link(const Dialler *dialler)
{
	return dialler->link;
}

Link *
peer_get_dialled(const Peer *peer)
{
	return peer->dialler->state == DIALLER_UP ? peer->dialler->link : NULL;
}

bool
peer_has_links(const Peer *peer)
{
	return peer_get_dialled(peer) != NULL && peer_get_accepted(peer) != NULL;
}

bool
peer_has_any_link(const Peer *peer)
{
	return peer_get_dialled(peer) != NULL || peer_get_accepted(peer) != NULL;
}

Link *
peer_get_private_link(const Peer *peer)
{
	Link *link = peer->dialler->link;

	return peer_has_links(peer) && link_get_key_name(link) != NULL ? link : NULL;
}

Dialler *
dialler_new(Peer *peer, const DiallerEvents *events)
{
	Dialler *dialler = g_new(Dialler, 1);

	*dialler = (Dialler){peer, peer->cluster, events, events->link,
	                     .backoff_ms = BACKOFF_FIRST_MS};
	dialler->link_events.on_up = on_up;
	dialler->link_events.on_down = on_down;
	dialler->timer = vmq_timer_new(on_dial_timer, dialler);
	dialler->n_silent_dials = MAX_SILENT_DIALS - 1; /* one dial needs no sign of life */
	return dialler;
}

void
dialler_free(Dialler *dialler)
{
	vmq_timer_free(dialler->timer);
	link_free(dialler->link);
	g_free(dialler->address);
	g_free(dialler);
}
