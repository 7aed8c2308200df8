/* SPDX-License-Identifier: Apache-2.0 */
/*
 * settings.h - the options of a bridge to one other broker
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/conf.h>
#include <vibemq/stream.h>

/*
 * The most messages with QoS 1 and 2 that are on their way to the other broker. With more, mosquitto closes
 * the connection, and it can tell that only clients of MQTT 5. Other brokers may accept fewer.
 */
#define MAX_INFLIGHT 20

/* Whose documented limits apply. SERVICE_OTHER has none. */
typedef enum { SERVICE_AUTO, SERVICE_AWS, SERVICE_AZURE, SERVICE_OTHER } Service;

/* Of the other broker; 0: no limit. */
typedef struct {
	uint32_t packet_size, payload_size, rate;
} RemoteLimits;

/* One node of the other broker. */
typedef struct {
	char   *url; /* as configured, but without a user name and password, for the log */
	char   *host, *port;
	VmqTls *tls; /* NULL: no address of this bridge has TLS */
} RemoteAddress;

typedef struct {
	RemoteAddress *addresses; /* the option `address`, followed by `other_addresses` */
	unsigned       n_addresses;

	char        *name, *client_id;
	char      *username; /* NULL: none */
	char      *password; /* NULL: none */
	GPtrArray *topics;   /* topics.h */
	char        *state_topic;    /* at the other broker; NULL: none */
	char        *local_state_topic; /* the same at this broker */
	char        *password_doubt; /* a warning about the password file; NULL: none */
	char        *checksum;       /* of all options, and of the files that they name */
	char        *route_checksum; /* of the first host and port, and the topics */
	char        *old_route_checksum; /* the same for the former ID of notes */
	Service      service;        /* SERVICE_AUTO: the address does not tell */
	RemoteLimits limits;
	uint32_t     max_incoming_size; /* the Maximum Packet Size in CONNECT; 0: none */
	bool         has_max_rate; /* it is set, perhaps to 0 */
	uint8_t      max_qos, max_inflight;
	bool         may_retain, tries_private;
	uint16_t   keep_alive_s;
	uint8_t    protocol;
	bool         is_clean; /* no session outlasts the connection */
} RemoteSettings;

extern const VmqOption remote_options[];

/* Reads an entry of `remotes`, and the files that it names. NULL with `error` if it is not valid. */
RemoteSettings *remote_settings_read(const VmqConf *conf, GError **error);
void            remote_settings_free(RemoteSettings *settings); /* accepts NULL */

G_DEFINE_AUTOPTR_CLEANUP_FUNC(RemoteSettings, remote_settings_free)
