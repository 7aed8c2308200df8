/* SPDX-License-Identifier: Apache-2.0 */
/* counters.c - the counters that several parts of the plugin share */
#include "relay/common/shared.h"

/* clang-format off */
void
cluster_register_counters(ClusterCounters *counters)
{
	*counters = (ClusterCounters){
		.frames_in = vmq_counter_register("vibemq_cluster_frames_received_total",
			"Messages that peers relayed to this node"),
		.frames_out = vmq_counter_register("vibemq_cluster_frames_sent_total",
			"Messages that this node relayed to peers"),
		.retained_out = vmq_counter_register("vibemq_cluster_retained_sent_total",
			"Retained messages sent to a peer that may have lacked them"),
		.bounds_out = vmq_counter_register("vibemq_cluster_bounds_sent_total",
			"Times that this node told a peer about its oldest job of a keyed group"),
		.datagrams_refused = vmq_counter_register("vibemq_cluster_datagrams_refused_total",
			"Gossip that was refused"),
		.datagrams_unverified = vmq_counter_register("vibemq_cluster_datagrams_unasked_total",
			"Gossip that was ignored: its sender has not shown that it receives our datagrams"),
		.link_downs = vmq_counter_register("vibemq_cluster_link_downs_total",
			"Links to peers that broke"),
		.catch_up_timeouts = vmq_counter_register("vibemq_cluster_catch_up_timeouts_total",
			"Times that a peer's backlog stopped waiting for slow subscribers (catch_up_timeout)"),
		.dropped_full = vmq_counter_register("vibemq_cluster_dropped_full_total",
			"Messages lost to a slow or absent peer"),
		.dropped_large = vmq_counter_register("vibemq_cluster_dropped_large_total",
			"Messages too large for the node they were for"),
		.dropped_without_member = vmq_counter_register("vibemq_cluster_dropped_without_member_total",
			"Messages for shared groups whose last member left before it got them"),
		.refused_strangers = vmq_counter_register("vibemq_cluster_strangers_refused_total",
			"Links that were refused because gossip has not told of the node"),
		.pending_links_cut = vmq_counter_register("vibemq_cluster_pending_links_cut_total",
			"Connections closed because too many had not become links of peers"),
		.too_many_filters = vmq_counter_register("vibemq_cluster_too_many_filters_total",
			"Peers that are sent every message because their filters took too much memory"),
		.spool_narrowed = vmq_counter_register("vibemq_cluster_spool_narrowed_total",
			"Times that a peer's spool was so full that it kept only messages for known subscriptions"),
		.refused_topics = vmq_counter_register("vibemq_cluster_refused_topics_total",
			"Relayed messages with an invalid topic, origin or properties"),
	};
}
/* clang-format on */

void
cluster_register_map_counters(ClusterCounters *counters)
{
	counters->has_copy = vmq_counter_register(
		"vibemq_cluster_has_copy", "1 if another node has a copy of this node's journal");
	counters->copy_behind =
		vmq_counter_register("vibemq_cluster_copy_behind_total",
	                             "Times that acknowledgements had to wait for a new replica");
	counters->copies = vmq_counter_register("vibemq_cluster_copies",
	                                        "Journals of which this node has a replica");
	counters->stand_ins = vmq_counter_register(
		"vibemq_cluster_stand_ins", "Dead nodes for which a process of this node stands in");
}
