# SPDX-License-Identifier: Apache-2.0
"""sessions.py - a broker with many sessions and retained messages: moving in, inspecting it, backups, and joining"""
import json
import os
import pathlib
import struct
import sys

from brokers import TOP
from feature_groups.engine import Group, run_tool, settle
from feature_groups.traffic import ask, call, ctl, expect_no_more, fetch, open_http, pump, receive
from lib import journal
from lib.cluster import Node, await_whole
from lib.daemon import Daemon
from lib.wait import wait_until

AUTH = {"name": "auth", "allow_anonymous": True, "all_topics": True}
# What the console's first page polls at a single node.
OVERVIEW = ("health status history listeners flapping dead-letters denials queues?by=messages&count=8 "
            "counters?counter=*_dropped_* auth-status").split()
CONFIG, STORED, QUEUED, RETAINED, SUBSCRIPTION, CLIENT = range(1, 7)        # the chunks of mosquitto.db


def make_mosquitto_db(inputs, n):
    """Each device has a session with two filters and a queued command, and a retained message."""
    def chunk(kind, *parts):
        return struct.pack(">II", kind, sum(map(len, parts))) + b"".join(parts)

    stored, clients, rest = [], [], []
    for i in range(n):
        name, payload, branch = inputs.name(i).encode(), inputs.payload(i).encode(), inputs.branch(i).encode()
        state, command = struct.pack("=Q", 2 * i + 1), struct.pack("=Q", 2 * i + 2)
        for number, topic, retain in (state, inputs.topic(i).encode(), 1), (command, branch + b"/cmd/set", 0):
            stored.append(chunk(STORED, number, struct.pack(">qIHHHHHBB", 0, len(payload), 1, len(name), 0, len(topic),
                                                            0, 1, retain), name, topic, payload))
        clients += [chunk(CLIENT, struct.pack(">qIHHHHI", 0, 0xffffffff, 1, len(name), 0, 0, 0), name),
                    chunk(QUEUED, command, struct.pack(">HHBBBB", 1, len(name), 1, 11, 0, 1), name)]
        rest += [chunk(SUBSCRIPTION, struct.pack(">IHHBBH", 0, len(name), len(one), 1, 0, 0), name, one)
                 for one in (branch + b"/cmd/#", b"all/%d/+" % (i // 100))] + [chunk(RETAINED, state)]
    return b"".join([b"\0\xb5\0mosquitto db", struct.pack(">II", 0, 6),
                     chunk(CONFIG, struct.pack("=QBB6x", 2 * n, 1, 8)), *stored, *clients, *rest])


def read_retained(run, prefix, broker, n):
    """Each filter is given with the number of its messages. The last message marks the end of the row."""
    inputs, few = run.inputs, min(n, 20)
    for row, units, filters in (
            ("retained-all", n, {inputs.all: n}),
            ("retained-few", few, {"%s/+/%s/#" % (inputs.root, inputs.name(i)): 1 for i in range(few)}),
            ("retained-none", 1, {inputs.root + "/+/+/absent": 0, inputs.topic(0): 1})):
        if run.wants(prefix + row):
            reader = run.client(broker, "reader")
            with run.measure(prefix + row, units, broker):
                for one, count in filters.items():
                    reader.subscribed(one)
                    receive([reader], count)
            expect_no_more([reader])
            reader.disconnect()


def use_mosquitto(run, n):
    peer = run.mosquitto("persistence true", "persistence_location %s/" % run.dir)
    run.started("mosquitto-start", n, peer)
    run.costs["mosquitto-memory"] = Daemon.resident_kib(peer, "RssAnon") * 1024 / n
    read_retained(run, "mosquitto-", peer, n)
    with run.measure("mosquitto-stop", n, peer):
        peer.process.terminate()
        assert peer.process.wait() == 0


def inspect(run, broker, n):
    inputs, http = run.inputs, open_http(run, broker)

    def asking(command, **arguments):
        return lambda _: bool(ask(broker, command, **arguments))

    def changing(command, key, **arguments):
        """The broker then checks all sessions against the new rights."""
        return lambda i: (ask(broker, command, **{key: "new%d" % i}, **arguments), settle(broker))

    name, topic = inputs.name(n - 1), inputs.branch(n - 1) + "/cmd/set"
    for row, action in {
            "status": asking("status"), "health": lambda _: ask(broker, "health"),
            "client": asking("client", client=name), "why": asking("why", topic=topic, to=name),
            "may-publish": asking("may-publish", topic=topic, client=name), "find": asking("find", by="queued"),
            "find-text": asking("find", text=name), "queues": asking("queues"),
            "groups": lambda _: not ask(broker, "groups"), "subscribers": asking("subscriptions", topic=topic),
            "topics": asking("topics", branch=inputs.root), "topics-text": asking("topics", text=name),
            "retained-one": asking("retained", filter=inputs.topic(0)),
            "metrics": lambda _: b"vibemq_sessions" in fetch(http, "/metrics"),
            "console-overview": lambda _: [fetch(http, "/api/" + one) for one in OVERVIEW],
            "emqx-clients": lambda _: len(json.loads(fetch(http, "clients?limit=100"))["data"]) >= min(n, 100),
            "ban": changing("ban", "client"), "user-add": changing("user-add", "user", generate=True),
            "role-set": changing("role-set", "role", publish="a/#"),
            "reload": lambda _: (ask(broker, "reload"), settle(broker))}.items():
        run.repeat(row, broker, action, 3)
    for row, count, action in (("ctl-clients", n, lambda: ctl(broker, "clients")),
                               ("ctl-clients-json", n, lambda: ctl(broker, "--json", "clients")),
                               ("ctl-subscriptions", 2 * n, lambda: ctl(broker, "subscriptions")),
                               ("ctl-retained", n, lambda: ctl(broker, "retained", "#", "--values")),
                               ("http-clients", n, lambda: map(str, call(http, "clients")))):
        run.repeat(row, broker, lambda _: sum(inputs.kind + "-" in line for line in action()) == count, 1, count)


def has_fleet(broker, n):
    status, = ask(broker, "status")
    return (status["sessions"], status["retained"]) == (n, n)


def hold_fleet(run, n):
    db, folder, backup = (os.path.join(run.dir, name) for name in ("mosquitto.db", "journal", "backup"))
    pathlib.Path(db).write_bytes(make_mosquitto_db(run.inputs, n))
    with run.measure("convert-db", n):
        lines = run_tool(sys.executable, TOP + "/contrib/mosquitto2vibemq/mosquittodb2vibemq", db)
    os.mkdir(folder, 0o700)
    with run.measure("journal-load", n):
        run_tool(journal.PROGRAM, "load", folder, input=lines)
    if run.wants("journal-dump"):
        with run.measure("journal-dump", n):
            assert run_tool(journal.PROGRAM, "dump", folder).count(b'"type":"session"') == n
    if any(row.startswith("mosquitto-") for row in run.rows):
        use_mosquitto(run, n)

    broker = run.started("start", n, run.broker(AUTH, run.http, {"name": "persist", "path": folder}))
    assert has_fleet(broker, n)
    run.costs["memory"] = broker.resident_kib("RssAnon") * 1024 / n
    run.idle("idle", broker)
    read_retained(run, "", broker, n)
    inspect(run, broker, n)
    if run.wants("backup", "restore"):
        with run.measure("backup", n, broker):
            ctl(broker, "backup", backup)
    run.repeat("kick", broker, lambda i: ask(broker, "kick", client=run.inputs.name(i), end_session=True), 2)
    if run.wants("top"):
        with run.watch(broker, "top") as has_printed:
            wait_until(has_printed, 60, "the first screen")
            run.idle("top", broker)
    with run.measure("stop", n, broker, pings=False):
        broker.stop()
    if run.wants("restore"):
        with run.measure("restore", n, broker := run.broker(AUTH, run.persist)):
            ctl(broker, "restore", backup)
        assert has_fleet(broker, n)


def join(run, n):
    nodes, packets = run.cluster(), run.inputs.packets(n, n, retain=True)
    new = Node(4, (1, 2, 3), {"workers": 1}, secret_file=nodes[0].options["secret_file"], takeover_after="1h")
    new.settings["plugins"].insert(0, {"name": "persist", "path": os.path.join(new.dir, "journal")})
    run.callback(new.close)

    def await_retained(*some):
        wait_until(lambda: all(one.status().get("retained") == n for one in some), 60, "the retained messages")

    with run.measure("retained-store", len(nodes) * n, *nodes):
        pump([run.client(nodes[0], "gateway")], packets, burst=500)
        await_retained(*nodes)
    settle(*nodes, pause_s=min(run.scale, 1))
    run.idle("cluster-idle", *nodes)
    for row in "join", "rejoin":
        with run.measure(row, n, *nodes, new):
            await_retained(new.start())
            await_whole([*nodes, new])
        new.stop()


GROUPS = [
    Group("fleet", hold_fleet, 10000, "offline sessions with two filters and a message, and retained messages", """
        mosquitto-start          session
        mosquitto-stop           session
        mosquitto-memory         session(bytes)
        mosquitto-retained-all   message
        mosquitto-retained-few   filter
        mosquitto-retained-none  filter
        convert-db               session         mosquitto-start
        journal-load             session         mosquitto-start
        journal-dump             session         mosquitto-start
        start                    session         mosquitto-start
        stop                     session         mosquitto-stop
        memory                   session(bytes)  mosquitto-memory
        idle                     second
        top                      second          idle
        retained-all             message         mosquitto-retained-all
        retained-few             filter          mosquitto-retained-few
        retained-none            filter          mosquitto-retained-none
        status                   request
        find                     request
        ctl-clients              line            start
        ctl-clients-json         line            start
        ctl-subscriptions        line            start
        ctl-retained             line            retained-all
        http-clients             line            ctl-clients-json
        backup                   session         stop
        restore                  session         start\n"""
          + "".join(row + " request status\n" for row in
                    "health client why may-publish groups retained-one kick ban".split())
          + "".join(row + " request find\n" for row in (
              "find-text queues subscribers topics topics-text metrics console-overview emqx-clients user-add "
              "role-set reload").split())),
    Group("join", join, 10000, "retained messages at three nodes", """
        retained-store  copy
        cluster-idle    second
        join            message  retained-store
        rejoin          message  retained-store""")]
