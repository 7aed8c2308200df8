# SPDX-License-Identifier: Apache-2.0
"""calls.py - POST /api/v1/request without waiting for its answer, and a device that replies"""
import http.client
import json

from lib import packet as p
from lib.tap import PATIENCE
from lib.web import TOKEN

SESSION = {"clean": False, "properties": {"session_expiry_interval": 1000}}
TOPICS = {"topic": "cmd/7", "response_topic": "reply/7"}


def connect(node):
    return http.client.HTTPConnection(node.logged(r"http: .*http://([\d.]+:\d+)").group(1), timeout=60 * PATIENCE)


def begin(broker, token=TOKEN, connection=None, **members):
    """Sends a request, by default with the longest timeout. Returns the connection for finish()."""
    connection = connection or connect(broker)
    connection.request("POST", "/api/v1/request", json.dumps({**TOPICS, "timeout_s": 300, **members}).encode(),
                       {"Authorization": "Bearer " + token, "Content-Type": "application/json"})
    return connection


def finish(connection, status=200):
    """Returns the item "reply" of a success, and otherwise the whole answer."""
    response = connection.getresponse()
    answer = json.load(response)
    assert response.status == status, (response.status, answer)
    if status != 200:
        return answer
    assert [item["type"] for item in answer["items"]] == ["published", "reply"], answer
    return answer["items"][1]


def device(node, version=5, filter="cmd/#", qos=1, **how):
    client = node.client("charger", version, **how)
    client.subscribed(filter, qos=qos)
    return client


def take(client):
    return client.acknowledged(client.expect(p.PUBLISH))


def reply(client, request, payload=None):
    """Replies as a device with MQTT 5 does, by default with the request's payload in capitals."""
    client.send_at_once(p.publish(5, request.properties["response_topic"],
                                  request.payload.upper() if payload is None else payload,
                                  properties={"correlation_data": request.properties["correlation_data"]}))
