/* SPDX-License-Identifier: Apache-2.0 */
/*
 * counters.h - the counters of the core and of client connections
 *
 * Each line of COUNTERS declares a field of CoreCounters, the name under which the counter is
 * published, and its help text. Names that end in "_total" only grow; the others also shrink.
 *
 * Threads: any thread may add to a counter.
 */
#pragma once

#include <vibemq/metrics.h>

/* clang-format off */
#define COUNTERS(COUNTER) \
	/* Connections. */ \
	COUNTER(connections, "vibemq_connections_total", \
	        "Connections that were accepted by the listeners") \
	COUNTER(refused_full, "vibemq_connections_refused_full_total", \
	        "Connections refused because of max_connections") \
	COUNTER(refused_per_address, "vibemq_connections_refused_per_address_total", \
	        "Connections refused because of max_connections_per_address") \
	COUNTER(refused_rate, "vibemq_connections_refused_rate_total", \
	        "Connections refused because of max_connect_rate_per_address") \
	COUNTER(refused_memory, "vibemq_connections_refused_memory_total", \
	        "Connections refused because memory_limit was reached") \
	COUNTER(probes, "vibemq_connection_probes_total", \
	        "Connections of health checks, which connected no client") \
	COUNTER(connect_packets, "vibemq_connect_packets_total", "CONNECT packets received") \
	COUNTER(connect_timeouts, "vibemq_connect_timeouts_total", \
	        "Handshakes that took longer than connect_timeout") \
	COUNTER(handshakes_failed, "vibemq_handshakes_failed_total", \
	        "Connections that failed before their login was checked, without health checks") \
	COUNTER(slow_transfers, "vibemq_slow_transfers_total", \
	        "Clients that were disconnected as a packet was slower than min_transfer_rate") \
	COUNTER(unanswered, "vibemq_unanswered_total", \
	        "Authentications that a plugin did not decide within connect_timeout") \
	COUNTER(connects, "vibemq_connects_total", "Clients that were connected") \
	COUNTER(connects_refused, "vibemq_connects_refused_total", "Clients that were refused") \
	COUNTER(logins_refused, "vibemq_logins_refused_total", \
	        "Clients refused because of their password, token, certificate or name") \
	COUNTER(banned, "vibemq_banned_total", "Connections refused or closed because of a ban") \
	COUNTER(flapping, "vibemq_flapping_total", \
	        "Times that a client or an address began to connect again and again") \
	COUNTER(disconnects, "vibemq_disconnects_total", "Clients whose connection ended") \
	COUNTER(takeovers, "vibemq_takeovers_total", \
	        "Connections closed because the client connected again") \
	COUNTER(starved, "vibemq_starved_total", \
	        "Times that a large packet had to wait because memory_limit was reached") \
	COUNTER(connections_shed, "vibemq_connections_shed_total", \
	        "Connections closed because memory_limit was reached") \
	COUNTER(closed_unread, "vibemq_connections_closed_unread_total", \
	        "Connections that a takeover or a drain closed with unread packets, as their client kept sending or was throttled") \
	COUNTER(lingering_cut, "vibemq_lingering_cut_total", \
	        "Closed connections that were cut early because too many were still closing") \
	\
	/* Packets and bytes. */ \
	COUNTER(packets_in, "vibemq_packets_received_total", "Packets received from clients") \
	COUNTER(packets_out, "vibemq_packets_sent_total", \
	        "Packets sent to clients, without PUBLISH") \
	COUNTER(bytes_in, "vibemq_bytes_received_total", "Bytes received from clients") \
	COUNTER(bytes_out, "vibemq_bytes_sent_total", "Bytes sent to clients") \
	COUNTER(clients_not_reading, "vibemq_clients_not_reading_total", \
	        "Times that the broker stopped reading from a client that did not read") \
	COUNTER(publishers_throttled, "vibemq_publishers_throttled_total", \
	        "Times that a publisher was throttled because a receiver or the disk was slower") \
	COUNTER(publishers_slowed, "vibemq_publishers_slowed_total", \
	        "Times that a client began to exceed max_publish_rate or max_publish_bytes_rate") \
	COUNTER(malformed, "vibemq_malformed_packets_total", \
	        "Packets that broke the protocol and ended their connection") \
	COUNTER(packets_too_large, "vibemq_packets_too_large_total", \
	        "Packets larger than max_packet_size or max_connect_size") \
	COUNTER(payloads_too_large, "vibemq_payloads_too_large_total", \
	        "Messages and wills of clients refused because of max_payload_size") \
	\
	/* Messages. */ \
	COUNTER(publishes_in, "vibemq_publishes_received_total", \
	        "PUBLISH packets received from clients") \
	COUNTER(publishes_out, "vibemq_publishes_sent_total", "PUBLISH packets sent to clients") \
	COUNTER(payload_in, "vibemq_payload_bytes_received_total", \
	        "Bytes of payload received from clients") \
	COUNTER(payload_out, "vibemq_payload_bytes_sent_total", \
	        "Bytes of payload sent to clients") \
	COUNTER(publishes_refused, "vibemq_publishes_refused_total", \
	        "PUBLISH packets refused, for example because they were not authorized") \
	COUNTER(plugin_refused, "vibemq_publishes_refused_by_plugin_total", \
	        "Messages and wills that the hook on_publish of a plugin has refused") \
	COUNTER(plugin_taken, "vibemq_publishes_taken_by_plugin_total", \
	        "Messages that the hook on_publish of a plugin has taken") \
	COUNTER(plugin_refused_filters, "vibemq_subscribes_refused_by_plugin_total", \
	        "Topic filters that the hook on_subscribe of a plugin has refused") \
	COUNTER(subscribes_refused, "vibemq_subscribes_refused_total", \
	        "Subscriptions refused because of a limit") \
	COUNTER(subscribes_refused_memory, "vibemq_subscribes_refused_memory_total", \
	        "Subscriptions refused because of memory_limit") \
	COUNTER(delayed_refused, "vibemq_delayed_refused_total", \
	        "Delayed messages that were refused for lack of room") \
	COUNTER(publishes_denied, "vibemq_publishes_denied_total", \
	        "PUBLISH packets discarded because the client may not publish there") \
	COUNTER(subscribes_denied, "vibemq_subscribes_denied_total", \
	        "Subscriptions refused or muted because the client may not read them") \
	COUNTER(retained_refused, "vibemq_retained_refused_total", \
	        "Retained messages refused because of max_retained_messages or memory_limit") \
	COUNTER(journal_refused, "vibemq_journal_refused_total", \
	        "Messages and other requests refused or delayed because the disk was full") \
	COUNTER(reserve_refused, "vibemq_reserve_refused_total", \
	        "Messages for absent clients refused because their node is short of memory") \
	COUNTER(retained_withheld, "vibemq_retained_withheld_total", \
	        "Retained messages not sent because of check_retain_source") \
	COUNTER(dropped_queue_full, "vibemq_dropped_queue_full_total", \
	        "Messages dropped because the queue of their client was full") \
	COUNTER(dropped_all_queues_full, "vibemq_dropped_all_queues_full_total", \
	        "Messages dropped because all queues together were full") \
	COUNTER(dropped_memory, "vibemq_dropped_memory_total", \
	        "Messages dropped because memory_limit was reached") \
	COUNTER(dropped_unsent, "vibemq_dropped_unsent_total", \
	        "QoS 0 messages dropped because their client was too far behind") \
	COUNTER(topic_order_waived, "vibemq_topic_order_waived_total", \
	        "Times that a queue was too long for QoS 0 to wait for the messages of its topic") \
	COUNTER(dropped_expired, "vibemq_dropped_expired_total", \
	        "Messages that expired before they could be sent") \
	COUNTER(dropped_too_large, "vibemq_dropped_too_large_total", \
	        "Messages larger than the Maximum Packet Size of their client") \
	COUNTER(dropped_with_member, "vibemq_dropped_with_member_total", \
	        "Messages for a shared group that were lost with the session of a member") \
	COUNTER(dropped_denied, "vibemq_dropped_denied_total", \
	        "Queued messages dropped because their client was no longer allowed to read them, " \
	        "or its subscription was refused") \
	COUNTER(deliveries_denied, "vibemq_deliveries_denied_total", \
	        "New messages that matched a subscription, but that its client was not allowed to read") \
	COUNTER(jobs_postponed, "vibemq_group_jobs_postponed_total", \
	        "Times that a job of a shared group had to wait, because it had come back several times") \
	COUNTER(order_waived, "vibemq_group_order_waived_total", \
	        "Times that a shared group stopped waiting for the older jobs of other nodes") \
	COUNTER(jobs_given_up, "vibemq_group_dead_letters_total", \
	        "Jobs of shared groups that became dead letters: after max_deliveries, for their size, " \
	        "or as their group has ended") \
	COUNTER(ack_timeouts, "vibemq_group_ack_timeouts_total", \
	        "Members that were disconnected after the ack_timeout of their shared group") \
	COUNTER(dropped_with_segment, "vibemq_dropped_with_segment_total", \
	        "Queued messages that were lost because their segment was missing or damaged") \
	COUNTER(purged, "vibemq_purged_total", "Messages that operators have purged from queues") \
	COUNTER(catch_all_sinks, "vibemq_catch_all_spools", \
	        "Spools that take every message, because the subscriptions of a node are not known") \
	COUNTER(wills, "vibemq_wills_total", "Will Messages published") \
	COUNTER(wills_outdated, "vibemq_wills_outdated_total", \
	        "Times that a will was dropped because its client had published on a later connection") \
	\
	/* The present state of the broker, and events that concern all of it. */ \
	COUNTER(messages, "vibemq_messages", "Messages in memory") \
	COUNTER(message_bytes, "vibemq_message_payload_bytes", "Bytes of payload in memory") \
	COUNTER(sealed, "vibemq_sealed_messages", "Queued messages in segments") \
	COUNTER(sealed_bytes, "vibemq_sealed_bytes", "Bytes of queues in segments, before compression") \
	COUNTER(burst_bytes, "vibemq_burst_bytes", \
	        "Memory of messages that wait for subscribers beyond their default limits") \
	COUNTER(queue_memory, "vibemq_queue_memory_bytes", "Memory of queues that can go to disk") \
	COUNTER(queue_memory_throttled, "vibemq_queue_memory_throttled_total", \
	        "Times that a publisher was throttled until queues had gone to disk") \
	COUNTER(in_flight, "vibemq_messages_in_flight", \
	        "Messages that were sent to clients and not yet acknowledged") \
	COUNTER(sessions, "vibemq_sessions", "Sessions, with and without a connection") \
	COUNTER(sessions_expired, "vibemq_sessions_expired_total", "Sessions that expired") \
	COUNTER(sessions_shed, "vibemq_sessions_shed_total", \
	        "Always 0, as no session ends for lack of memory") \
	COUNTER(subscriptions, "vibemq_subscriptions", "Subscriptions of clients") \
	COUNTER(shared_subscriptions, "vibemq_shared_subscriptions", \
	        "Subscriptions of clients that are shared") \
	COUNTER(memory_reached, "vibemq_memory_limit_reached_total", \
	        "Times that memory_limit was reached") \
	COUNTER(traffic_left_out, "vibemq_traffic_left_out_total", \
	        "Messages whose topics are missing in the live view of topics") \
	COUNTER(viewers_left_out, "vibemq_viewers_left_out_total", \
	        "Messages that a viewer of the message stream did not see") \
	COUNTER(viewers_refused, "vibemq_viewers_refused_total", \
	        "Requests for the message stream refused because of max_viewers") \
	COUNTER(backup_moves_exceeded, "vibemq_backup_moves_exceeded_total", \
	        "Times that more sessions moved during a backup than max_backup_moves") \
	COUNTER(entries_refused, "vibemq_registry_refused_total", \
	        "Users, roles and bans refused because of max_registry_entries") \
	COUNTER(reloads_failed, "vibemq_reloads_failed_total", \
	        "Reloads that failed, so that the old configuration stayed in use")
/* clang-format on */

#define COUNTER_FIELD(field_, name_, help_) VmqCounter field_;

typedef struct {
	COUNTERS(COUNTER_FIELD)
} CoreCounters;

void counters_register(CoreCounters *counters);
