# SPDX-License-Identifier: Apache-2.0
"""http_names.py - the HTTP service of the auth plugin has a name, and the name server gives no answer"""
import contextlib
import os

from lib import dns
from lib.daemon import Daemon
from lib.machine import NO_NAMESPACES
from lib.tap import config, reason_codes, run, skip, test
from lib.wait import wait_until

NAME = "auth.test"
os.environ["RES_OPTIONS"] = "timeout:30 attempts:1"      # a lookup takes longer than the broker may


@contextlib.contextmanager
def started(one):
    """A broker with one worker, and its name server as an attribute."""
    if not dns.is_in_namespace():
        skip(NO_NAMESPACES)
    http = {"url": "http://%s/" % NAME, "timeout": one.config.get("timeout", "100ms"), "max_connections": 1}
    auth = {"name": "auth", "sources": [{"http": http}], "allow_anonymous": True, "max_pending": 1}
    settings = {"workers": 1, "plugins": [auth], "log": {"level": "debug"}}
    with dns.Server({NAME: dns.SILENT}) as names, Daemon(settings) as broker:
        broker.names = names
        yield broker


def send_connect(broker, client_id):
    conversation = broker.open()
    conversation.connect(client_id, username="alice", password="secret")
    return conversation


@test
@reason_codes
def a_lookup_that_hangs_delays_no_other_client_and_not_the_end_of_the_broker(broker):
    other = broker.client("other")
    for i in range(3):
        asking = send_connect(broker, "c%d" % i)
        wait_until(lambda: broker.names.asked > i, what="a lookup")
        other.pinged()
        asking.expect_refused(0x88, 3)
        other.pinged()
    assert broker.logged("the HTTP service at auth.test does not say whether .* [Tt]imed? ?out")


@test
@config(timeout="20s")
@reason_codes
def a_client_that_leaves_during_a_lookup_makes_no_room_for_another_lookup(broker):
    """Each of them takes a thread, for as long as the name server gives no answer."""
    other, asking = broker.client("other"), send_connect(broker, "leaving")
    wait_until(lambda: broker.names.asked == 1, what="a lookup")
    asking.drop()
    wait_until(lambda: broker.logged("awaiting a plugin -> closing"), what="its end")
    other.pinged()
    send_connect(broker, "next").expect_refused(0x89, 3)
    assert broker.names.asked == 1


dns.in_namespace()
run(given=started)
