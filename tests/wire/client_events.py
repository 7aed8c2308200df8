#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""client_events.py - one broker tells who has connected and disconnected"""
import os
import time

from lib import packet as p, tiny
from lib.client_events import LASTING, ON, about, event, history, watch
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.tap import run, test
from lib.users import PASSWORD, Guarded, login, roles, write

NOT_AUTHORIZED = 0x87
FORGED = "$SYS/brokers/n/clients/d/connected"


def on_disk():
    broker = Daemon(dict(ON))
    broker.settings["plugins"] = [{"name": "persist", "path": os.path.join(broker.dir, "journal"),
                                   "file_size": "64KiB"}]
    return broker


@test
def events_are_off_by_default_and_a_reload_applies_to_new_connections():
    with Daemon() as broker:
        watcher = watch(broker, "d")
        broker.client("d").disconnect()
        watcher.expect_quiet()
        assert broker.logged("set client_events")
        broker.reload(client_events=True)
        device = broker.client("d")
        event(watcher, kind="connected")
        broker.reload(client_events=False)
        device.disconnect()
        event(watcher, reason="normal")
        broker.client("d")
        watcher.expect_quiet()


@test
def events_have_the_members_that_programs_for_emqx_expect():
    with Daemon(dict(ON)) as broker:
        watcher, before = watch(broker, "d"), int(time.time() * 1000)
        device = broker.client("d", username="ann", password="secret", keep_alive=600, properties={
            "session_expiry_interval": 7, "receive_maximum": 5, "user_property": [("a", '"'), ("b", "2")]})
        both = {"clientid": "d", "username": "ann", "ipaddress": "127.0.0.1", "protocol": "mqtt",
                "sockport": device.socket.getpeername()[1], "proto_name": "MQTT", "proto_ver": 5, "client_attrs": {}}
        first = event(watcher, kind="connected", keepalive=600, clean_start=True, expiry_interval=7000,
                      receive_maximum=5, **both)
        assert first["conn_props"] == {"User-Property": {"a": '"', "b": "2"}, "Session-Expiry-Interval": 7,
                                       "Receive-Maximum": 5}
        device.disconnect(4, {"reason_string": "bye"})
        last = event(watcher, kind="disconnected", reason="normal", connected_at=first["ts"],
                     disconn_props={"User-Property": {}, "Reason-String": "bye"}, **both)
        assert before <= first["connected_at"] <= last["disconnected_at"] == last["ts"] <= time.time() * 1000
        assert first["stamp"] < last["stamp"] and len(last["stamp"]) == 20
        broker.client("d", 3)
        event(watcher, proto_name="MQIsdp", proto_ver=3, username=None)


@test
def each_end_has_its_reason():
    with with_control(Daemon(dict(ON))) as broker:
        watcher = watch(broker, "d")

        def ends(reason):
            assert [one[2] for one in history(watcher, 2)] == ["connected", reason]
        broker.client("d").drop()
        ends("tcp_closed")
        broker.client("d", keep_alive=1)
        ends("keepalive_timeout")
        broker.client("d").connect("d")
        ends("protocol_error")
        broker.client("d")
        broker.client("d", **LASTING)
        ends("takenover")
        broker.client("d")
        ends("discarded")
        ask(broker, "kick", client="d")
        ends("kicked")


@test
def identifiers_stay_text():
    with Daemon({**ON, "limits": {"max_name_size": 0}}) as broker:
        for name, level in (("a/+/#", "a%2F%2B%2F%23"), ("%2F", "%252F"), ('ä","x":"\\', 'ä","x":"\\'),
                            ("a\n\x85\uffff", "a%0A%C2%85%EF%BF%BF"), ("/" * 30000, "%2F" * 5462)):
            watcher = watch(broker, level)
            broker.client(name, username=name)
            event(watcher, clientid=name, username=name, level=level)


@test
def no_client_forges_an_event_and_tenants_see_none():
    listeners = [{"address": "127.0.0.1:0"}, {"address": "127.0.0.1:0", "mount_point": "t/"}]
    with Daemon({**ON, "listeners": listeners}) as broker:
        watcher, tenant = watch(broker, "d"), watch(broker, "d", at=1)
        for at in 0, 1:
            forger = broker.client("forger", at=at, will=p.Will(FORGED, b"{}", 1))
            forger.expect(p.PUBACK, id=forger.publish(FORGED, b"{}", 1), reason=NOT_AUTHORIZED)
            forger.drop()
        for at, mount in enumerate((None, "t/")):
            broker.client("d", at=at)
            event(watcher, kind="connected", mountpoint=mount)
        tenant.expect_quiet()
        watcher.expect_quiet()


@test
def reading_needs_a_right_and_refused_clients_cause_no_event():
    with Guarded(roles(admin=["$SYS/brokers/#"], ann=["#"]), dict(ON)) as broker:
        watcher, ann = watch(broker, "d", username="admin", password=PASSWORD), login(broker, "ann")
        ann.expect(p.SUBACK, id=ann.subscribe(about("+"), "#"), reasons=[NOT_AUTHORIZED, 0])
        refused = broker.open()
        refused.connect("d", username="ann", password="wrong")
        refused.expect(p.CONNACK, reason=0x86)
        login(broker, "bob", "d")
        event(watcher, kind="connected", username="bob")
        ann.expect_quiet()


@test
def a_crash_and_a_stop_are_reported_once_to_a_session_that_was_away():
    with on_disk() as broker:
        watch(broker, "clean", "gone", "lasting", **LASTING).disconnect()
        broker.client("clean")
        broker.client("gone").disconnect()
        device = broker.client("lasting", **LASTING)
        for _ in range(40):     # the journal is compacted meanwhile
            device.published("filler", bytes(30000), 1, retain=True)
        broker.kill()
        broker.start()
        broker.client("clean")
        broker.stop()
        broker.start()
        watcher = broker.client("watcher", session_present=1, **LASTING)
        found = sorted((one["clientid"], one["stamp"], one.get("reason")) for one in [event(watcher) for _ in range(8)])
        assert [one[2] for one in found] == [None, "node_down", None, "server_shutting_down",
                                             None, "normal", None, "node_down"], found
        watcher.expect_quiet()


@test
def a_client_is_not_announced_before_a_crash_would_report_its_end():
    broker = Daemon(dict(ON))
    broker.settings["plugins"] = [tiny.section("journal", "journal", word=os.path.join(broker.dir, "journal"))]
    with broker:
        watcher = watch(broker, "d")
        slow = write(broker, "journal.slow", "")
        broker.client("d").pinged()
        watcher.pinged()
        os.unlink(slow)
        event(watcher, kind="connected")


run()
