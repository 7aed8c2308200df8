# SPDX-License-Identifier: Apache-2.0
"""numbers-python.py - the program of outages.py, with paho-mqtt 1 or 2"""
import json
import os
import sys

import paho.mqtt.client as mqtt
from paho.mqtt.properties import PacketTypes, Properties

port, name, level = int(sys.argv[1]), sys.argv[2], int(sys.argv[3])
is_first = True


def say(event, n=0):
    os.write(1, (json.dumps({"event": event, "n": n}) + "\n").encode())


def on_connect(client, _, flags, reason, properties=None):
    global is_first
    if reason == 0:
        say("connected")
        if is_first:
            client.subscribe(name + "/#", 2)
        is_first = False


api = [mqtt.CallbackAPIVersion.VERSION2] if hasattr(mqtt, "CallbackAPIVersion") else []
client = mqtt.Client(*api, client_id=name, protocol=level, clean_session=None if level == 5 else False)
client.on_connect = on_connect
client.on_subscribe = lambda *_: say("subscribed")
client.on_message = lambda client, _, message: say("received", int(message.payload))
client.username_pw_set(name, "secret")
client.reconnect_delay_set(1, 1)
session = Properties(PacketTypes.CONNECT)
session.SessionExpiryInterval = 3600
client.connect_async("127.0.0.1", port, **({"clean_start": False, "properties": session} if level == 5 else {}))
client.loop_start()
for line in sys.stdin:
    topic, qos, n = line.split()
    is_queued = client.publish(topic, n, int(qos)).rc in (mqtt.MQTT_ERR_SUCCESS, mqtt.MQTT_ERR_NO_CONN)
    say("accepted" if is_queued else "declined", int(n))
