/* SPDX-License-Identifier: Apache-2.0 */
/* numbers-mosquitto.c - the program of outages.py, with libmosquitto */
#include "numbers.h"

#include <mosquitto.h>
#include <mqtt_protocol.h>
#include <pthread.h>
#include <signal.h>

static struct mosquitto *client;
static char              filter[100];

static void
on_connect(struct mosquitto *self, void *data, int reason)
{
	static bool has_subscribed;

	if (reason != 0)
		return;
	say("connected", 0);
	if (!has_subscribed)
		mosquitto_subscribe(self, NULL, filter, 2);
	has_subscribed = true;
}

static void
on_subscribe(struct mosquitto *self, void *data, int id, int n, const int *granted)
{
	say("subscribed", 0);
}

static void
on_message(struct mosquitto *self, void *data, const struct mosquitto_message *message)
{
	say_received(message->payload, message->payloadlen);
}

/* The library also queues a message for which it has no connection. */
static bool
publish(const char *topic, int qos, const char *payload)
{
	int result =
		mosquitto_publish(client, NULL, topic, (int) strlen(payload), payload, qos, false);

	return result == MOSQ_ERR_SUCCESS || result == MOSQ_ERR_NO_CONN;
}

static void *
run_publisher(void *unused)
{
	publish_lines(publish);
	return NULL;
}

int
main(int argc, char **argv)
{
	mosquitto_property *session = NULL;
	pthread_t           publisher;

	if (argc != 4)
		return EXIT_FAILURE;
	signal(SIGPIPE, SIG_IGN);
	snprintf(filter, sizeof(filter), "%s/#", argv[2]);
	mosquitto_lib_init();
	client = mosquitto_new(argv[2], false, NULL);
	mosquitto_threaded_set(client, true);
	mosquitto_int_option(client, MOSQ_OPT_PROTOCOL_VERSION, to_number(argv[3]));
	mosquitto_username_pw_set(client, argv[2], "secret");
	mosquitto_connect_callback_set(client, on_connect);
	mosquitto_subscribe_callback_set(client, on_subscribe);
	mosquitto_message_callback_set(client, on_message);
	if (to_number(argv[3]) == MQTT_PROTOCOL_V5)
		mosquitto_property_add_int32(&session, MQTT_PROP_SESSION_EXPIRY_INTERVAL, EXPIRY_S);
	mosquitto_connect_bind_v5(client, "127.0.0.1", to_number(argv[1]), KEEP_ALIVE_S, NULL,
	                          session);
	pthread_create(&publisher, NULL, run_publisher, NULL);
	say("ended", mosquitto_loop_forever(client, -1, 1));
	_Exit(EXIT_FAILURE);
}
