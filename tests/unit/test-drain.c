/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test-drain.c - a journal retires only when the nodes that stay have everything
 *
 * In a whole cluster these conditions hide each other, as their messages share a link. So this file plays the peers,
 * the handover and the clock.
 */
#include "failover/drain.h"
#include "migration/handover.h"
#include "relay/incoming/taking.h"
#include "relay/peer.h"
#include "unit.h"

#define N_PEERS 2

typedef struct {
	bool keeps_retained, is_unsettled;
	bool may_get_all; /* the drain has allowed to send it all retained messages */
} FakePeer;

static Cluster  fake_cluster;
static FakePeer peers[N_PEERS];
static bool     has_sessions, lacks_entries, is_empty;
static int64_t  now_ms = 1000;

static struct {
	VmqTimerFunc func;
	void        *data;
	int64_t      due_ms;
} timer;

static void (*confirm)(void *data); /* NULL: the drain does not wait for the workers */

/* ---- the broker ---- */

int64_t
vmq_now_ms(void)
{
	return now_ms;
}

void
vmq_log(G_GNUC_UNUSED VmqLogLevel level, G_GNUC_UNUSED const char *domain,
        G_GNUC_UNUSED const char *format, ...)
{
}

VmqTimer *
vmq_timer_new(VmqTimerFunc func, void *data)
{
	timer.func = func;
	timer.data = data;
	return (VmqTimer *) &timer;
}

void
vmq_timer_set(G_GNUC_UNUSED VmqTimer *self, unsigned in_ms)
{
	timer.due_ms = now_ms + in_ms;
}

void
vmq_timer_free(G_GNUC_UNUSED VmqTimer *self)
{
}

/* ---- the rest of the plugin ---- */

bool
peer_keeps_retained(Peer *peer, bool may_send_all)
{
	((FakePeer *) peer)->may_get_all |= may_send_all;
	return ((FakePeer *) peer)->keeps_retained;
}

bool
peer_is_settled(Peer *peer)
{
	return !((FakePeer *) peer)->is_unsettled;
}

const char *
peer_get_name(G_GNUC_UNUSED const Peer *peer)
{
	return "other";
}

bool
peer_is_out_of_reach(G_GNUC_UNUSED const Peer *peer)
{
	return false;
}

bool
peer_takes_backlog(G_GNUC_UNUSED const Peer *peer)
{
	return false;
}

void
peers_end_delivering(G_GNUC_UNUSED Cluster *cluster)
{
}

void
peers_forward(G_GNUC_UNUSED Cluster *cluster)
{
}

Handover *
handover_new(G_GNUC_UNUSED Cluster *cluster, G_GNUC_UNUSED void (*on_done)(Cluster *cluster))
{
	return (Handover *) &fake_cluster;
}

bool
handover_is_complete(G_GNUC_UNUSED const Handover *handover)
{
	return !has_sessions;
}

const char *
handover_get_obstacle(G_GNUC_UNUSED const Handover *handover)
{
	return "its sessions";
}

void
taking_begin(G_GNUC_UNUSED Cluster *cluster, G_GNUC_UNUSED const char *peer,
             void (*on_taken)(void *data))
{
	confirm = on_taken;
}

static bool
are_entries_kept(G_GNUC_UNUSED Entries *entries)
{
	return !lacks_entries;
}

/* ---- a drain ---- */

static void
on_empty(G_GNUC_UNUSED void *unused)
{
	is_empty = true;
}

static void
begin(void)
{
	fake_cluster = (Cluster){.node_id = (char *) "this",
	                         .stage = CLUSTER_STARTED,
	                         .is_draining = true,
	                         .peers = g_hash_table_new(NULL, NULL),
	                         .are_entries_kept = are_entries_kept};
	for (unsigned i = 0; i < N_PEERS; i++) {
		peers[i] = (FakePeer){0};
		g_hash_table_add(fake_cluster.peers, &peers[i]);
	}
	has_sessions = lacks_entries = is_empty = false;
	drain_begin(&fake_cluster, on_empty, NULL);
}

static void
step(void)
{
	void (*on_taken)(void *data) = confirm;

	confirm = NULL;
	now_ms++;
	if (on_taken != NULL) {
		on_taken(&fake_cluster);
	} else if (timer.due_ms <= now_ms) {
		timer.due_ms = INT64_MAX;
		timer.func(timer.data);
	}
}

static bool
ends_within(unsigned ms)
{
	for (; ms > 0 && !is_empty; ms--)
		step();
	return is_empty;
}

static void
expect_end(void)
{
	ck_assert(ends_within(100));
	drain_free(fake_cluster.drain);
	g_hash_table_unref(fake_cluster.peers);
}

START_TEST(a_drain_waits_until_one_peer_has_the_retained_messages)
{
	for (unsigned i = 0; i < N_PEERS; i++) {
		begin();
		ck_assert(!ends_within(60000));
		peers[i].keeps_retained = true;
		expect_end();
	}
}
END_TEST

START_TEST(all_retained_messages_are_sent_if_no_peer_fetches_them_soon_after_the_moves)
{
	begin();
	has_sessions = true;
	ck_assert(!ends_within(60000));
	has_sessions = false;
	ck_assert(!ends_within(2000) && !peers[0].may_get_all && !peers[1].may_get_all);
	ck_assert(!ends_within(2000) && (peers[0].may_get_all || peers[1].may_get_all));
	peers[0].keeps_retained = true;
	expect_end();
}
END_TEST

START_TEST(a_drain_waits_for_sessions_users_and_the_acknowledgements_of_each_peer)
{
	bool *const obstacles[] = {&has_sessions, &lacks_entries, &peers[0].is_unsettled,
	                           &peers[1].is_unsettled};

	for (unsigned i = 0; i < G_N_ELEMENTS(obstacles); i++) {
		begin();
		peers[0].keeps_retained = *obstacles[i] = true;
		ck_assert(!ends_within(60000));
		*obstacles[i] = false;
		expect_end();
	}
}
END_TEST

START_TEST(a_drain_looks_again_when_the_workers_have_confirmed)
{
	begin();
	peers[0].keeps_retained = true;
	step();
	ck_assert(confirm != NULL);
	peers[0].keeps_retained = false; /* its link has ended */
	ck_assert(!ends_within(60000));
	peers[1].keeps_retained = true;
	expect_end();
}
END_TEST

UNIT_MAIN("drain", a_drain_waits_until_one_peer_has_the_retained_messages,
          all_retained_messages_are_sent_if_no_peer_fetches_them_soon_after_the_moves,
          a_drain_waits_for_sessions_users_and_the_acknowledgements_of_each_peer,
          a_drain_looks_again_when_the_workers_have_confirmed)
