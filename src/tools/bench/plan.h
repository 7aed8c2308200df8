/* SPDX-License-Identifier: Apache-2.0 */
/*
 * plan.h - what the command line asks for, with the defaults of the scenario
 *
 * Memory:  plan_clear() frees what a plan owns.
 * Fails:   plan_parse(), with a message for users.
 */
#pragma once

#include "tools/bench/transport.h"

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

typedef enum {
	SCENARIO_FAN_IN,
	SCENARIO_FAN_OUT,
	SCENARIO_PAIRS,
	SCENARIO_TOPICS,
	SCENARIO_SUBSCRIPTIONS,
	SCENARIO_RETAINED,
	SCENARIO_BACKLOG,
	SCENARIO_CONNECT,
	N_SCENARIOS,
} Scenario;

/* What must have happened to a message before it leaves its publisher's window. */
typedef enum { PACE_DELIVERED, PACE_ACKNOWLEDGED, PACE_BOTH } Pace;

typedef struct {
	struct sockaddr_storage address;
	socklen_t               size;
	char                   *host; /* as the user named it */
} Endpoint;

/* Clients connect to the endpoints of a list in turn. */
typedef struct {
	Endpoint *list;
	unsigned  n;
} Endpoints;

typedef struct {
	Scenario  scenario;
	Endpoints publish_to, subscribe_at;
	uint8_t   protocol; /* MQTT_V3_1_1 or MQTT_V5 */
	uint8_t   qos;
	Pace      pace;
	unsigned  n_publishers, n_subscribers, n_topics;
	unsigned  n_filters;     /* SCENARIO_SUBSCRIPTIONS: of all subscribers together */
	unsigned  n_connections; /* SCENARIO_CONNECT */
	unsigned  n_threads, n_idle;
	unsigned  n_dialing; /* clients that may be connecting at the same time */
	unsigned  window;    /* messages of a publisher; 0: no window */
	size_t    payload_size;
	double    rate;       /* messages of a publisher per second; 0: only the window limits */
	uint64_t  n_messages; /* of each publisher; 0: measure for `duration_s` instead */
	double    duration_s, warmup_s;
	double    patience_s; /* messages are lost after so long without any progress */
	char     *username, *password;
	TlsClient *tls;     /* NULL: no TLS */
	char      *ws_path; /* NULL: no WebSocket */
	int      *pids; /* of the broker */
	unsigned  n_pids;
	bool       is_persistent; /* the sessions of subscribers under continuous load */
	bool      as_json, show_version;
} Plan;

bool plan_parse(Plan *plan, int *argc, char ***argv, GError **error);
void plan_clear(Plan *plan);

const char *plan_scenario_name(Scenario scenario);
