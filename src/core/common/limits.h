/* SPDX-License-Identifier: Apache-2.0 */
/*
 * limits.h - the limits that a reload can change: section `limits` of vibemqd.yaml(5)
 *
 * To add a limit, add a line here, and describe it in man/vibemqd.yaml.5 and etc/vibemqd.yaml.
 * A test fails if one of them lacks it or has another default.
 */
#pragma once

#include "route/job.h"

#include "base/options.h"

#include <stdint.h>

/*
 * The message to drop when the queue of a client is full. DROP_DISCONNECT drops the newest one and
 * disconnects the client.
 */
typedef enum { DROP_NEWEST, DROP_OLDEST, DROP_DISCONNECT } DropPolicy;

/* clang-format off */

/* The limits that an entry of limits.clients can set, too. */
#define CLIENT_LIMITS(NUMBER) \
	NUMBER(uint32_t, max_inflight, INT, "32", 1, 65535, \
	       "QoS 1 and 2 messages sent to a client that it has not acknowledged") \
	NUMBER(uint32_t, max_queued_messages, INT, "1000", 0, 100000000, \
	       "messages queued for a client; 0: no limit") \
	NUMBER(uint64_t, max_inflight_bytes, SIZE, "16MiB", 0, INT64_C(1) << 40, \
	       "bytes sent to a client that it has not acknowledged; 0: no limit") \
	NUMBER(uint64_t, max_queued_bytes, SIZE, "16MiB", 0, INT64_C(1) << 40, \
	       "bytes queued for a client; 0: no limit") \
	NUMBER(uint32_t, max_publish_rate, INT, "0", 0, 10000000, \
	       "messages per second that are read from a client; 0: no limit") \
	NUMBER(uint32_t, max_publish_bytes_rate, SIZE, "0", 0, INT64_C(1) << 30, \
	       "bytes of messages per second that are read from a client; 0: no limit")

#define LIMITS(NUMBER, TIME, SWITCH) \
	NUMBER(uint32_t, max_packet_size, SIZE, "1MiB", KIB, 256 * MIB, \
	       "the largest packet that a client may send") \
	NUMBER(uint32_t, max_payload_size, SIZE, "0", 0, 256 * MIB, \
	       "the largest payload that a client may publish; 0: no limit") \
	NUMBER(uint32_t, max_connect_size, SIZE, "64KiB", 256, MIB, \
	       "the largest packet that a client may send before it is connected") \
	NUMBER(uint32_t, max_name_size, SIZE, "4KiB", 0, 64 * KIB, \
	       "the longest client identifier and user name of a client; 0: no limit") \
	TIME(uint32_t, connect_timeout, ms, "30s", 100, 3600000, \
	     "the longest time from accepting a connection to the end of its handshake") \
	NUMBER(uint32_t, min_transfer_rate, SIZE, "100", 0, 256 * MIB, \
	       "bytes per second at which an incomplete packet is a sign of life; 0: at any rate") \
	NUMBER(uint32_t, max_connections, INT, "0", 0, 10000000, \
	       "connections in all; 0: no limit") \
	NUMBER(uint32_t, max_connections_per_address, INT, "0", 0, 10000000, \
	       "connections from one IP address; 0: no limit") \
	NUMBER(uint32_t, max_connect_rate_per_address, INT, "0", 0, 10000000, \
	       "new connections from one IP address per second; 0: no limit") \
	NUMBER(uint32_t, flapping_count, INT, "15", 0, 1000000, \
	       "disconnects within flapping_window from which a client is flapping; 0: none is") \
	TIME(uint32_t, flapping_window, ms, "1m", 1000, 86400000, \
	     "the time in which the disconnects of a client are counted") \
	TIME(uint32_t, flapping_ban_time, ms, "0s", 0, INT64_C(2592000000), \
	     "how long a flapping client is banned; 0: it is not") \
	SWITCH(flapping_by_address, "false", \
	       "whether IP addresses are counted and banned, instead of client identifiers") \
	NUMBER(uint32_t, max_recent_clients, INT, "5000", 0, 1000000, \
	       "clients whose last connections are remembered; 0: none") \
	NUMBER(uint32_t, max_registry_entries, INT, "1000000", 0, 100000000, \
	       "users, roles and bans of the cluster, with removed ones; 0: no limit") \
	NUMBER(uint32_t, receive_maximum, INT, "1000", 1, 65535, \
	       "QoS 2 messages from a client that it has not released") \
	TIME(uint32_t, keep_alive_max, s, "0s", 0, 65535000, \
	     "the longest keep alive of an MQTT 5 client; 0: no limit") \
	NUMBER(uint32_t, topic_alias_maximum, INT, "16", 0, 65535, \
	       "topic aliases of a connection, in each direction") \
	NUMBER(uint32_t, max_topic_levels, INT, "128", 1, 65535, \
	       "levels of a topic or topic filter") \
	SWITCH(unasked_pingresp, "true", \
	       "whether a slowed client gets PINGRESP when its PINGREQ may be too far behind") \
	SWITCH(hide_outages, "true", \
	       "whether a client waits or is only disconnected in an outage, and gets no code") \
	SWITCH(allow_control_characters, "false", \
	       "whether topics and properties of messages may contain control characters") \
	NUMBER(uint32_t, max_subscriptions, INT, "0", 0, 100000000, \
	       "subscriptions of a client; 0: no limit") \
	NUMBER(uint8_t, max_qos, INT, "2", 0, 2, \
	       "the highest QoS that clients may use") \
	SWITCH(wildcard_available, "true", \
	       "whether topic filters may contain wildcards") \
	SWITCH(shared_available, "true", \
	       "whether there are shared subscriptions") \
	SWITCH(queue_prefix_shared, "false", \
	       "whether $queue/FILTER means $share/$queue/FILTER") \
	SWITCH(subscription_id_available, "true", \
	       "whether subscriptions may have identifiers") \
	NUMBER(uint32_t, max_queued_messages_total, INT, "0", 0, INT64_C(4000000000), \
	       "messages queued for all clients; 0: no limit") \
	NUMBER(uint64_t, max_queued_bytes_total, SIZE, "0", 0, 1024 * GIB, \
	       "bytes queued for all clients; 0: no limit") \
	NUMBER(uint64_t, queue_memory, SIZE, "0", 0, 1024 * GIB, \
	       "memory for queues that can go to disk; 0: a quarter of memory_limit, or 256MiB") \
	NUMBER(uint32_t, max_delayed_messages, INT, "1000000", 0, 1000000, \
	       "delayed messages that wait at this node; 0: $delayed/ is an ordinary topic level") \
	NUMBER(uint64_t, max_delayed_bytes, SIZE, "64MiB", 0, 16 * GIB, \
	       "memory for delayed messages; 0: no limit") \
	SWITCH(queue_qos0, "false", \
	       "whether QoS 0 messages are queued for clients that are not connected") \
	SWITCH(durable_groups, "false", \
	       "whether shared groups keep messages while no member is connected") \
	NUMBER(uint64_t, max_handover_bytes, SIZE, "8MiB", 64 * KIB, 16 * GIB, \
	       "backlog of one worker for another, from which publishers are throttled") \
	NUMBER(uint64_t, max_journal_bytes, SIZE, "64MiB", 64 * KIB, 16 * GIB, \
	       "bytes that wait to be written to the journal, from which publishers are throttled") \
	NUMBER(uint64_t, max_unsent_bytes, SIZE, "4MiB", 64 * KIB, 16 * GIB, \
	       "bytes kept for a connection whose client does not read them") \
	NUMBER(uint64_t, max_burst_bytes, SIZE, "256MiB", 0, 1024 * GIB, \
	       "memory for all subscribers that a burst takes beyond their default limits; 0: none") \
	TIME(uint32_t, max_burst_time, ms, "1m", 1000, 86400000, \
	     "how long a subscriber may use max_burst_bytes before it has to catch up") \
	NUMBER(uint64_t, max_traffic_bytes, SIZE, "64MiB", 0, 1024 * GIB, \
	       "memory for the live values of topics while an operator watches; 0: no limit") \
	NUMBER(uint32_t, max_viewers, INT, "16", 0, 1000, \
	       "operators who watch the message stream at a time; 0: no limit") \
	NUMBER(uint32_t, max_backup_moves, INT, "500000", 0, 1000000000, \
	       "sessions that may move to or from a worker during a backup; 0: no limit") \
	TIME(uint32_t, health_max_wait, ms, "5m", 0, INT64_C(2592000000), \
	     "the wait of a message from which health is degraded; 0: no limit") \
	NUMBER(uint8_t, health_queue_percent, INT, "80", 0, 100, \
	       "how full a consumer's queue is when health is degraded; 0: no limit") \
	NUMBER(uint32_t, health_dead_letters, INT, "10", 0, 1000000000, \
	       "dead letters within health_window from which health is degraded; 0: no limit") \
	TIME(uint32_t, health_window, ms, "5m", 0, 86400000, \
	     "how long losses, dead letters and refusals keep health degraded") \
	TIME(uint32_t, session_expiry_max, s, "0s", 0, INT64_C(4294967294000), \
	     "the longest time that a session lasts without a connection; 0: no limit") \
	SWITCH(retained_available, "true", \
	       "whether clients may publish retained messages") \
	SWITCH(check_retain_source, "true", \
	       "whether a retained message is sent only if its publisher may still publish it")
/* clang-format on */

/* The switches tell that max_queued_* and max_inflight* were not set. */
#define CLIENT_FIELDS                                                             \
	CLIENT_LIMITS(FIELD_NUMBER)                                               \
	DropPolicy drop_policy;                                                   \
	bool       is_important;                                                  \
	bool       is_queue_default, is_queue_bytes_default, is_inflight_default, \
		is_inflight_bytes_default;

typedef struct {
	CLIENT_FIELDS
} ClientLimits;

#define LIMITS_MAX_RULES 200

/* An entry of limits.clients. Patterns live as long as the configuration; NULL matches all. */
typedef struct {
	const char  *user, *client_id;
	ClientLimits limits; /* with the values of the section `limits` where the entry has none */
} ClientRule;

/* An entry of limits.groups. */
typedef struct {
	const char   *name; /* a pattern */
	GroupStrategy strategy;
	uint32_t      max_deliveries, ack_timeout_ms; /* 0: none */
	bool          is_durable;                     /* ask limits_is_group_durable() */
} GroupRule;

typedef struct {
	/* For the clients that no rule matches. session_limits() has those of a certain client. */
	union {
		ClientLimits of_others;
		struct {
			CLIENT_FIELDS
		};
	};
	uint8_t  n_client_rules, n_group_rules;
	bool     needs_senders;    /* a group has GROUP_BY_PUBLISHER */
	bool     has_ack_timeout;  /* for any group */
	bool     has_publish_rate; /* for any client */
	bool     is_unsent_default; /* max_unsent_bytes was not set */
	bool     is_packet_default; /* max_packet_size was not set */
	bool     is_delayed_default; /* neither max_delayed_messages nor max_delayed_bytes was */
	uint32_t n_reloads;        /* before these limits; core_set_limits() counts them */

	LIMITS(FIELD_NUMBER, FIELD_TIME, FIELD_SWITCH)
	uint64_t memory_limit; /* of the process, in bytes; 0: no limit */
	uint64_t machine_memory_limit; /* "auto" without a control group: see growth.h; else 0 */
	uint64_t node_memory_limit; /* a stand-in has none, but sizes its buffers by its node's */

	/* Properties for MQTT 5 clients; NULL: none. They live as long as the configuration. */
	const char *server_reference, *response_information;

	bool log_connections; /* each client that connects or disconnects */

	ClientRule client_rules[LIMITS_MAX_RULES];
	GroupRule  group_rules[LIMITS_MAX_RULES];
} Limits;

/*
 * Returns 1 + the index of the first rule that matches, or 0. `username` is NULL if there is none.
 * `is_client` is false for the queue of a group or a plugin.
 */
unsigned limits_find_rule(const Limits *limits, const char *client_id, const char *username,
                          bool is_client);

/* `rule` is a result of limits_find_rule(). */
static inline const ClientLimits *
limits_of_rule(const Limits *limits, unsigned rule)
{
	return rule == 0 ? &limits->of_others : &limits->client_rules[rule - 1].limits;
}

static inline bool
limits_allow_payload(const Limits *limits, size_t size)
{
	return limits->max_payload_size == 0 || size <= limits->max_payload_size;
}

/* `filter` is "$share/GROUP/FILTER". Allocates nothing, so it may be asked for each message. */
GroupStrategy limits_get_group_strategy(const Limits *limits, const char *filter);
const GroupRule *limits_find_group_rule(const Limits *limits,
                                        const char   *filter); /* or the defaults */
bool             limits_is_group_durable(const Limits *limits, const char *filter);

/* As the configuration writes them, in the order of the enums. */
extern const char *const drop_policy_names[];
extern const char *const group_strategy_names[];
