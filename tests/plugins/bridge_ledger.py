# SPDX-License-Identifier: Apache-2.0
"""bridge_ledger.py - messages go both ways through reloads, restarts, refusals and outages, and each is accounted for

A seed chooses the faults and the messages; VMQ_SEED sets the first one. The faults meet messages that are on their way.
Every acknowledged message must arrive, if need be as a resent dead letter. With QoS 2 it arrives once, unless it was
refused: mosquitto also refuses the repetition of a message that it has taken.
"""
import collections
import os
import random
import signal

from lib import control, packet as p
from lib.mosquitto import Mosquitto
from lib.paired import add_journal, paired
from lib.tap import run, test, within
from lib.wait import wait_until

N_STEPS = 14
FOR_EVER = {"clean": False, "properties": {"session_expiry_interval": 0xFFFFFFFF}}
IN_FILTERS = (["down/#"], ["down/+/#", "down/a/#"], ["down/a/#", "down/b/#"], ["+/a/#", "+/b/#"])


class Run:
    def __init__(self, seed, pair):
        self.dice, self.pair, self.site, self.hub = random.Random(seed), pair, pair.site, pair.far
        self.sent, self.steps = {"up": {}, "down": {}}, []
        for broker, way in (self.hub, "up"), (self.site, "down"):
            reader = broker.client("reader", 5, **FOR_EVER)
            reader.subscribed(way + "/#", qos=2)
            reader.disconnect()

    def send(self):
        writers = {"up": self.site.client(""), "down": self.hub.client("", 5)}
        for _ in range(self.dice.randrange(5, 40)):
            way, qos = self.dice.choice(list(writers)), self.dice.choice((1, 2))
            topic = "%s/%s/%d" % (way, self.dice.choice("ab"), qos)
            payload = (b"%d" % len(self.sent[way])).ljust(self.dice.choice((0, 0, 0, 3000)))
            writers[way].published(topic, payload, qos)
            self.sent[way][int(payload)] = topic
        for writer in writers.values():
            writer.disconnect()

    def allow(self, *filters):
        write_acl(self.hub, filters)
        n_reloads = self.hub.log().count("Reloading")
        self.hub.process.send_signal(signal.SIGHUP)
        self.site.until(lambda: self.hub.log().count("Reloading") > n_reloads)

    # ---- the faults

    def outage(self):
        with self.pair.outage():
            self.send()

    def reset(self):
        self.pair.line.close_connections()

    def restart(self):
        self.dice.choice((self.site.stop, self.site.kill))()
        self.site.start()

    def restart_hub(self):
        """Until a reload, mosquitto 2.0.11 denies everything to the sessions that it has restored."""
        self.pair.line.cut()
        self.hub.stop()
        self.hub.start()
        self.allow("up/#")
        self.pair.line.mend()

    def refuse(self):
        """At a reconnect, mosquitto 2.0.20 drops a message that awaits its PUBREL if the ACL file now denies it."""
        self.site.reload()      # it connects at once
        wait_until(lambda: self.site.bridge()["backlog"] == 0, 180, self.site.brief_log)
        self.allow("up/a/#")
        self.send()
        wait_until(lambda: self.site.bridge()["backlog"] == 0, 180, self.site.brief_log)
        self.allow("up/#")

    def resend(self):
        control.ask(self.site, "dead-letters-resend", of="bridge.far")

    def leave_out(self):
        plugin = self.site.settings["plugins"][0]
        with self.pair.outage():
            self.send()
            plugin["remotes"] = []
            self.site.reload()
            plugin["remotes"] = [self.site.remote]
        self.site.await_bridge()

    def change_filters(self):
        """Until the old filters have ended, a new message can arrive twice."""
        self.site.remote["topics"] = [{"out": "up/#"}] + [{"in": one} for one in self.dice.choice(IN_FILTERS)]
        self.site.reload()
        self.site.await_bridge(retained_synced=True)

    def play(self):
        for _ in range(N_STEPS):
            fault = self.dice.choice((self.outage, self.reset, self.restart, self.restart_hub, self.refuse, self.resend,
                                      self.leave_out, self.change_filters))
            self.steps.append(fault.__name__)
            self.send()
            fault()
            if self.dice.random() < 0.7:
                self.site.reload()
                self.site.await_bridge()

    # ---- the account

    def is_done(self):
        line = self.site.bridge()
        if line["dead_letters"] and line["state"] == "connected":
            self.resend()
        return (line["retained_synced"], line.get("backlog"), line["dead_letters"]) == (True, 0, 0)

    def check(self, way, source, target):
        reader, got = target.client("reader", 5, session_present=1, **FOR_EVER), collections.Counter()

        def read_until(is_over):
            while not is_over():
                try:
                    packet = reader.receive(60)
                except AssertionError:
                    raise AssertionError((way, "lost", sorted(set(self.sent[way]) - set(got)), self.steps)) from None
                if packet.type == p.PUBLISH:
                    got[int(packet.payload)] += 1
                    assert packet.topic == self.sent[way][int(packet.payload)], packet.topic
                reader.ack(p.PUBCOMP if packet.type == p.PUBREL else (p.PUBACK, p.PUBREC)[packet.qos - 1], packet.id)

        read_until(lambda: len(got) == len(self.sent[way]))
        self.sent[way][-1] = way + "/a/2"       # any copy comes before this one
        source.client("", 5).published(way + "/a/2", b"-1", 2)
        read_until(lambda: -1 in got)
        doubled = [n for n in got if got[n] > 1 and self.sent[way][n] in ("up/a/2", "down/a/2", "down/b/2")]
        assert not doubled, (way, "doubled", doubled, self.steps)


def write_acl(hub, filters):
    with open(hub.path("acl.new"), "w", encoding="ascii") as file:
        file.write("topic read up/#\ntopic down/#\n" + "".join("topic write %s\n" % one for one in filters))
    os.replace(hub.path("acl.new"), hub.path("acl"))


def account_for(seed, max_queued=100000):
    hub = Mosquitto("allow_anonymous true", "persistence true", "max_queued_messages %d" % max_queued)
    with open(hub.path("mosquitto.conf"), "a", encoding="ascii") as file:
        file.write("acl_file %s\n" % hub.path("acl"))
    write_acl(hub, ["up/#"])
    with paired(hub, topics=[{"out": "up/#"}, {"in": "down/#"}]) as pair:
        add_journal(pair.site)
        one = Run(int(os.environ.get("VMQ_SEED", "0")) + seed, pair)
        one.play()
        pair.site.until(one.is_done)
        one.check("up", pair.site, hub)
        one.check("down", hub, pair.site)
        assert pair.site.bridge()["dropped"] == 0


@test
@within(300)
def each_message_is_accounted_for():
    account_for(0)


@test
@within(300)
def with_a_second_seed_too():
    account_for(1)


@test
@within(300)
def also_if_mosquitto_closes_the_connection_after_each_refusal():
    account_for(2, max_queued=0)


run()
