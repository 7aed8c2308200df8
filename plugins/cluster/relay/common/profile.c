/* SPDX-License-Identifier: Apache-2.0 */
/* profile.c - who a peer is, and the rules for its kind */
#include "relay/common/profile.h"

static const PeerRules rules[] = {
	/* clang-format off */
	/* kind          is_extended  survives  is_awaited  follows_map  max_backoff_ms */
	{PEER_VIBEMQ,    false,       false,    false,      false,       10000},
	{PEER_ANNOUNCED, false,       true,     false,      false,       10000},
	{PEER_VOLATILE,  true,        false,    false,      false,       10000},
	{PEER_DURABLE,   true,        true,     false,      false,       10000},
	{PEER_LISTED,    true,        true,     true,       true,        1000},
	/* clang-format on */
};

void
peer_set_kind(Peer *peer, bool is_vibemqd, bool has_journal)
{
	static const PeerKind unlisted[2][2] = {{PEER_VIBEMQ, PEER_ANNOUNCED},
	                                        {PEER_VOLATILE, PEER_DURABLE}};
	PeerKind next = peer->entry.journal != 0 ? PEER_LISTED : unlisted[is_vibemqd][has_journal];

	/* Any program may take over a name, but gossip does not undo what a link has said. */
	g_assert(next != PEER_ANNOUNCED || !peer->rules->is_extended);
	g_assert(rules[next].kind == next);
	peer->rules = &rules[next];
}

Peer *
peers_next(GHashTableIter *iter)
{
	gpointer peer;

	return g_hash_table_iter_next(iter, NULL, &peer) ? peer : NULL;
}

const char *
peer_get_name(const Peer *peer)
{
	return peer->name;
}

bool
peer_is_listed(const Peer *peer)
{
	return peer->rules->kind == PEER_LISTED;
}

bool
peer_has_disk(const Peer *peer)
{
	return peer->entry.has_disk;
}

bool
peer_can_inherit(const Peer *peer)
{
	return peer_is_listed(peer) && !peer->entry.is_draining;
}

bool
peer_is_out_of_reach(const Peer *peer)
{
	return !peer->rules->follows_map && peer->cluster->stand_in != NULL;
}

bool
peer_is_writer(const Peer *peer, const Link *link)
{
	return link_get_key_name(link) != NULL && peer_is_listed(peer) &&
	       link_get_number(link, CLUSTER_CAP_ID) == peer->entry.journal &&
	       link_get_number(link, CLUSTER_CAP_DISK) == peer->entry.disk;
}

bool
peer_returns(const Peer *peer)
{
	return peer->rules->is_awaited ||
	       (peer->cluster->has_map && peer->rules->survives && !peer_is_out_of_reach(peer));
}

VmqLogLevel
peer_loss_level(const Peer *peer)
{
	return peer->said_goodbye || peer->entry.is_draining || peer->cluster->stopping ||
	                       peer->cluster->is_drained
	               ? VMQ_LOG_INFO
	               : VMQ_LOG_WARN;
}

void
peer_tell(Peer *peer, PeerEvent event)
{
	observers_tell(peer->cluster->observers, peer, event);
}

void
peer_note_change(const Peer *peer)
{
	peer->cluster->on_peer_changed(peer->cluster);
}
