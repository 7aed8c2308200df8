# SPDX-License-Identifier: Apache-2.0
"""bridge_sizes.py - large messages from the other broker, and topics at the edge of a prefix"""
from lib import cluster, packet as p
from lib.paired import add_journal, mosquitto, paired, paired_cluster
from lib.tap import run, test, versions, within
from lib.wait import wait_until

MIB = 1 << 20


@test
@versions(4, 5)
@within(180)
def a_message_of_up_to_15_mib_comes_in_and_a_larger_one_leaves_the_older_value(version):
    with paired(mosquitto(), version) as pair:
        add_journal(pair.site)
        older = {"in/list": bytes(15 * MIB - 100), "both/list": bytes(2 * MIB)}
        pair.retain(pair.far, older, 1)
        pair.agree_on(older)
        pair.retain(pair.far, dict.fromkeys(older, bytes(16 * MIB)), 1)
        pair.site.await_bridge(dropped=2)
        assert pair.site.logged("larger than that broker accepts .*topic=far/t/in/list"), pair.site.log()

        def check():
            pair.site.await_bridge(retained_synced=True, backlog=0)
            assert pair.retained(pair.site) == older
            assert pair.retained(pair.far) == dict.fromkeys(older, bytes(16 * MIB))

        with pair.outage():
            pass
        check()
        pair.site.stop()
        pair.site.start()
        check()
        client = pair.site.open()
        client.connect()
        assert client.expect(p.CONNACK).properties["maximum_packet_size"] == MIB


@test
@within(120)
def a_limit_that_is_set_applies_to_the_bridge():
    with paired(mosquitto(), settings={"limits": {"max_packet_size": "10KiB"}}) as pair:
        pair.retain(pair.far, {"in/a": b"old", "in/b": b"old"}, 2)
        pair.agree_on({"in/a": b"old", "in/b": b"old"})
        with pair.outage():
            pair.retain(pair.far, {"in/a": bytes(20000), "in/b": bytes(900000), "in/c": b"behind"}, 2)
        pair.site.await_bridge(retained_synced=True)
        assert pair.retained(pair.site) == {"in/a": b"old", "in/b": b"old", "in/c": b"behind"}


@test
@within(120)
def an_announced_limit_keeps_large_messages_off_the_line_and_nothing_is_cleared_or_overwritten():
    with paired(mosquitto(), max_incoming_size="10KiB") as pair:
        old = {"in/a": b"old", "both/a": b"old"}
        pair.retain(pair.far, old, 1)
        pair.agree_on(old)
        new = {**dict.fromkeys(old, bytes(900000)), "in/c": b"behind"}
        for changes in new, {}:
            with pair.outage():
                pair.retain(pair.far, changes, 1)
            pair.site.await_bridge(retained_synced=True)
            assert pair.retained(pair.site) == {**old, "in/c": b"behind"}
            assert pair.retained(pair.far) == new
        assert pair.site.bridge()["dropped"] == 0      # it would count what it has read


@test
@within(180)
def a_large_message_reaches_the_other_nodes():
    with paired_cluster() as (pair, others):
        reader = others[0].client("")
        reader.subscribed("t/in/#", qos=1)
        pair.retain(pair.far, {"in/list": bytes(15 * MIB - 100)}, 1)
        reader.expect_publish("t/in/list", bytes(15 * MIB - 100), timeout=60)
        wait_until(lambda: cluster.retained(others[1], "t/in/list"), 60)


@test
@within(120)
def the_parent_of_a_prefix_becomes_the_other_parent_or_is_counted():
    topics = [{"both": "#", "prefix": "phones/ann/", "local_prefix": "people/ann/"},
              {"in": "#", "prefix": "bare/"}, {"out": "#", "local_prefix": "up/"}]
    with paired(mosquitto(), topics=topics) as pair:
        here, there = pair.site.client(""), pair.far.client("", 5)
        there.published("phones/ann", b"in", 1, retain=True)
        pair.site.until(lambda: cluster.retained(pair.site, "people/ann") == b"in")
        with pair.outage():
            there.published("phones/ann", b"", retain=True)
        pair.site.until(lambda: cluster.retained(pair.site, "people/ann") is None)
        here.published("people/ann", b"out", 1, retain=True)
        pair.site.until(lambda: cluster.retained(pair.far, "phones/ann") == b"out")
        there.published("bare", b"x", 1)
        here.published("up", b"x", 1)
        pair.site.await_bridge(dropped=1, dead_letters=1)


@test
@within(120)
def the_local_state_goes_out_if_an_entry_names_it():
    topics = [{"both": "#", "prefix": "site/"}, {"out": "link", "prefix": "site/"}]
    with paired(mosquitto(), topics=topics, local_state_topic="link") as pair:
        pair.site.until(lambda: cluster.retained(pair.far, "site/link") == b"1")
        reader = pair.site.client("")
        reader.subscribed("link", "behind")
        reader.expect_publish("link", b"1")
        writer = pair.far.client("", 5)
        writer.published("site/link", b"forged", 1, retain=True)
        writer.published("site/behind", b"x", 1)
        reader.expect_publish("behind", b"x", timeout=60)


run()
