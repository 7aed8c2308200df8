# SPDX-License-Identifier: Apache-2.0
"""drain.py - SIGTERM: what clients receive when the broker stops (MQTT 5.0, 3.14, 4.13)"""
import os
import signal

from lib import daemon, packet as p
from lib.mqtt import Closed
from lib.tap import config, covers, reason_codes, run, test, versions
from lib.wait import wait_until

PLUGINS = [{"name": "steps", "file": os.path.join(daemon.BUILD, "tests/plugins/.libs/steps.so")}]


@test
@versions(3, 4, 5)
@reason_codes
def a_stopping_broker_disconnects_its_clients_with_the_reason(broker, version):
    clients = [broker.client("c%d" % i, version) for i in range(4)]
    broker.stop()
    for client in clients:
        disconnect = client.expect_closed(*([0x8B] if version == 5 else []))
        assert disconnect is None or not disconnect.properties


REFERENCE = "b.example.org [2001:db8::7]:1884"


@test
@versions(4, 5)
@config(server_reference=REFERENCE)
def a_stopping_broker_can_name_another_server(broker, version):
    clients = [broker.client("c%d" % i, version) for i in range(4)]
    broker.stop()
    for client in clients:
        disconnect = client.expect_closed(*([0x9C] if version == 5 else []))
        assert version < 5 or disconnect.properties == {"server_reference": REFERENCE}, disconnect


@test
@config(server_reference=REFERENCE, server_moved=True)
def a_stopping_broker_can_say_that_it_has_moved_permanently(broker):
    client = broker.client("c")
    broker.stop()
    assert client.expect_closed(0x9D).properties == {"server_reference": REFERENCE}


@test
def a_reload_can_set_the_server_reference(broker):
    client = broker.client("c")
    broker.settings["server_reference"] = REFERENCE
    broker.write_settings()
    broker.signal(signal.SIGHUP)
    wait_until(lambda: broker.logged("broker: configuration reloaded"))
    broker.stop()
    assert client.expect_closed(0x9C).properties == {"server_reference": REFERENCE}


@test
def signals_with_a_meaning_for_other_brokers_are_ignored(broker):
    """For example, mosquitto saves its state on SIGUSR1."""
    client = broker.client("c")
    for number in (signal.SIGUSR1, signal.SIGUSR2, signal.SIGALRM, signal.SIGUSR1):
        broker.signal(number)
        wait_until(lambda: broker.logged(r"signal %d \(.*\) ignored" % number), what=broker.log)
    client.pinged()


@test
@covers("MQTT-3.1.2-24")
@config(server_reference=REFERENCE)
def a_server_reference_above_the_maximum_packet_size_is_left_out(broker):
    client = broker.client("c", properties={"maximum_packet_size": 40})
    broker.stop()
    assert not client.expect_closed(0x9C).properties


@test
@config(plugins=PLUGINS, server_reference=REFERENCE)
def a_client_that_is_still_connecting_gets_the_server_reference_too(broker):
    conversation = start_connecting(broker, b"continue")
    broker.stop()
    connack = conversation.expect_refused(0x9C, None)
    assert connack.properties == {"server_reference": REFERENCE}, connack


def start_connecting(broker, step):
    conversation = broker.open()
    conversation.connect("half", properties={"authentication_method": "steps", "authentication_data": step})
    if step == b"continue":
        conversation.expect(p.AUTH)
    return conversation


@test
@config(plugins=PLUGINS)
@reason_codes
def a_client_that_is_still_connecting_gets_a_connack_with_a_valid_reason(broker):
    conversations = [start_connecting(broker, step) for step in (b"continue", b"never")]
    broker.client("witness").pinged()
    broker.stop()
    for conversation in conversations:
        conversation.expect_refused(0x88, None)


@test
@reason_codes
def clients_that_connect_while_the_broker_stops_are_disconnected_properly(broker):
    """Their CONNECT packets move between workers while the broker disconnects the other clients."""
    conversations = [broker.open() for _ in range(24)]
    witness = broker.client("witness")
    witness.pinged()
    broker.freeze()
    for number, conversation in enumerate(conversations):
        conversation.connect("c%d" % number)
    broker.signal(signal.SIGTERM)
    broker.thaw()
    assert broker.wait_exit() == 0
    for conversation in conversations:
        try:
            first = conversation.receive()
        except Closed:
            continue
        assert first.type == p.CONNACK, first
        if first.reason == 0:
            conversation.expect_closed(0x8B)
        else:
            assert first.reason == 0x88, first
            conversation.expect_end()


run(daemon.for_test)
