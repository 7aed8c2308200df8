/* SPDX-License-Identifier: Apache-2.0 */
/* numbers-paho.c - the program of outages.py, with the asynchronous client of Paho C */
#include "numbers.h"

#include <MQTTAsync.h>

#define MAX_BUFFERED 100000

static MQTTAsync client;
static char      filter[100];
static bool      is_v5;

static void
on_subscribed(void *data, MQTTAsync_successData *result)
{
	say("subscribed", 0);
}

static void
on_subscribed_v5(void *data, MQTTAsync_successData5 *result)
{
	say("subscribed", 0);
}

static void
on_connected(void *data, char *cause) /* NOLINT(readability-non-const-parameter) */
{
	static bool               has_subscribed;
	MQTTAsync_responseOptions options = MQTTAsync_responseOptions_initializer;

	say("connected", 0);
	if (is_v5)
		options.onSuccess5 = on_subscribed_v5;
	else
		options.onSuccess = on_subscribed;
	if (!has_subscribed)
		MQTTAsync_subscribe(client, filter, 2, &options);
	has_subscribed = true;
}

static int
on_message(void *data, char *topic, int topic_size, MQTTAsync_message *message)
{
	say_received(message->payload, message->payloadlen);
	MQTTAsync_freeMessage(&message);
	MQTTAsync_free(topic);
	return 1;
}

static bool
publish(const char *topic, int qos, const char *payload)
{
	return MQTTAsync_send(client, topic, (int) strlen(payload), payload, qos, 0, NULL) ==
	       MQTTASYNC_SUCCESS;
}

static int
start_connecting(const char *name)
{
	MQTTAsync_connectOptions options = MQTTAsync_connectOptions_initializer;
	MQTTProperties           session = MQTTProperties_initializer;
	MQTTProperty             expiry = {.identifier = MQTTPROPERTY_CODE_SESSION_EXPIRY_INTERVAL,
	                                   .value.integer4 = EXPIRY_S};

	options.MQTTVersion = is_v5 ? MQTTVERSION_5 : MQTTVERSION_3_1_1;
	options.cleansession = options.cleanstart = 0;
	options.keepAliveInterval = KEEP_ALIVE_S;
	options.username = name;
	options.password = "secret";
	options.automaticReconnect = 1;
	options.maxRetryInterval = 1;
	if (is_v5) {
		MQTTProperties_add(&session, &expiry);
		options.connectProperties = &session;
	}
	return MQTTAsync_connect(client, &options);
}

int
main(int argc, char **argv)
{
	MQTTAsync_createOptions options = MQTTAsync_createOptions_initializer;
	char                    url[100];

	if (argc != 4)
		return EXIT_FAILURE;
	snprintf(url, sizeof(url), "tcp://127.0.0.1:%s", argv[1]);
	snprintf(filter, sizeof(filter), "%s/#", argv[2]);
	options.MQTTVersion = to_number(argv[3]);
	options.sendWhileDisconnected = 1;
	options.maxBufferedMessages = MAX_BUFFERED;
	is_v5 = options.MQTTVersion == MQTTVERSION_5;
	if (MQTTAsync_createWithOptions(&client, url, argv[2], MQTTCLIENT_PERSISTENCE_NONE, NULL,
	                                &options) != MQTTASYNC_SUCCESS)
		return EXIT_FAILURE;
	MQTTAsync_setCallbacks(client, NULL, NULL, on_message, NULL);
	MQTTAsync_setConnected(client, NULL, on_connected);
	if (start_connecting(argv[2]) != MQTTASYNC_SUCCESS)
		return EXIT_FAILURE;
	publish_lines(publish);
	return EXIT_SUCCESS;
}
