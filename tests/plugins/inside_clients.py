# SPDX-License-Identifier: Apache-2.0
"""inside_clients.py - what takes load off a node leaves its exports and bridges connected"""
import threading

from lib.bridges import Site
from lib.control import ask
from lib.daemon import Daemon
from lib.exports import Exporter, Hook
from lib.tap import run, test


def hold_answers(hook):
    """The webhook answers when the result is set."""
    release = threading.Event()
    hook.answer = lambda _: (200 if release.wait(60) else 503, b"")
    return release


def count(broker, what):
    return next(line["value"] for line in ask(broker, "counters") if line["counter"] == "vibemq_%s_total" % what)


def drain(broker):
    """The drain disconnects one client, and no other connection."""
    device = broker.client("last")
    broker.await_idle()
    before = count(broker, "disconnects")
    n_clients = ask(broker, "drain")[0]["clients"]
    device.expect_end()
    broker.await_idle()
    assert count(broker, "disconnects") == before + 1
    assert (n_clients, ask(broker, "drain")[0]["clients"], ask(broker, "status")[0]["clients"]) == (1, 0, 0)


@test
def a_drain_ends_while_a_slow_webhook_gets_each_message_once(hook):
    release = hold_answers(hook)
    with Exporter(webhook=hook.url) as broker:
        broker.send(b"a", b"b", b"c")
        drain(broker)
        release.set()
        broker.await_line(exported=3, failures=0)
        assert hook.payloads() == ["a", "b", "c"]


@test
def a_bridge_stays_connected_in_a_drain(_):
    with Daemon() as far, Site(far.client_address()[1], {"out": "a"}) as site:
        site.await_bridge()
        drain(site)
        assert site.bridge()["state"] == "connected"


@test
def a_full_queue_does_not_disconnect_an_export(hook):
    release = hold_answers(hook)
    broker = Exporter(webhook=hook.url, batch_size=1)
    broker.settings["limits"] = {"max_queued_messages": 2, "drop_policy": "disconnect"}
    with broker:
        broker.send(*(b"%d" % n for n in range(10)))
        broker.await_idle()
        assert count(broker, "disconnects") == 1
        release.set()
        broker.await_line(backlog=0, failures=0)
        assert hook.payloads() == ["0", "1", "2", "3", "4"]


run(lambda _: Hook())
