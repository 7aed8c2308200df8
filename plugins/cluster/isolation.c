/* SPDX-License-Identifier: Apache-2.0 */
/* isolation.c - notices that this node has been cut off for so long that another one may stand in for it */
#include "isolation.h"

#include "peer.h"

#define CHECK_MS 1000

/* A node that runs gives a sign within so many intervals of gossip. */
#define SIGN_INTERVALS 3

struct Isolation {
	Cluster  *cluster;
	int64_t   takeover_after_ms;
	int64_t   few_ms; /* how long it has heard from too few while it was running */
	VmqTimer *timer;
};

/* A node that has begun alone serves its clients until it finds others. */
static bool
hears_few(const Cluster *cluster)
{
	int64_t since_ms = vmq_now_ms() - CHECK_MS - SIGN_INTERVALS * cluster->gossip_interval_ms;

	return cluster->is_started && !cluster->began_alone &&
	       peers_get_heard(cluster, since_ms) == PEERS_FEW;
}

static bool
is_cut_off(const Isolation *isolation)
{
	return isolation->few_ms > isolation->takeover_after_ms;
}

static void
on_timer(void *data)
{
	Isolation *isolation = data;
	bool       was_cut_off = is_cut_off(isolation);

	if (isolation->cluster->stopping)
		return;
	vmq_timer_set(isolation->timer, CHECK_MS);
	isolation->few_ms = hears_few(isolation->cluster) ? isolation->few_ms + CHECK_MS : 0;
	if (isolation->few_ms > 0) /* gossip reaches only some nodes in each interval */
		peers_ask(isolation->cluster);
	if (is_cut_off(isolation) == was_cut_off)
		return;
	if (was_cut_off)
		vmq_info("cluster", "this node is no longer cut off, and accepts all clients");
	else
		vmq_warn("cluster",
		         "this node has been cut off for more than %" G_GINT64_FORMAT
		         " ms (takeover_after): it is not ready, and sends clients with persistent "
		         "sessions away. Repair the network; restart this node only if the others "
		         "are down, as it would go on alone",
		         isolation->takeover_after_ms);
	vmq_set_cut_off(!was_cut_off);
}

Isolation *
isolation_new(Cluster *cluster, const VmqConf *conf)
{
	Isolation *isolation;

	if (!cluster->takes_over || cluster->stand_in != NULL)
		return NULL;
	isolation = g_new0(Isolation, 1);
	isolation->cluster = cluster;
	isolation->takeover_after_ms = vmq_conf_get_int(conf, "takeover_after");
	isolation->timer = vmq_timer_new(on_timer, isolation);
	vmq_timer_set(isolation->timer, CHECK_MS);
	return isolation;
}

void
isolation_free(Isolation *isolation)
{
	if (isolation == NULL)
		return;
	vmq_timer_free(isolation->timer);
	g_free(isolation);
}
