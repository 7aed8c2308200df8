#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""control.py - the control socket and vibemqctl: what an operator can see and do"""
import os
import pty
import re
import signal
import stat
import subprocess
import termios

from lib import packet as p
from lib.control import Operator, ask, start_vibemqctl, vibemqctl, with_control
from lib.daemon import Daemon
from lib.tap import config, reason_codes, run, test
from lib.wait import wait_until


LASTING = {"session_expiry_interval": 3600}


def given(one):
    return with_control(Daemon(one.config))


def types(lines):
    return [line["type"] for line in lines]


def leave_session(broker, client_id, *filters, qos=1):
    """A client that has gone, and whose session stays."""
    client = broker.client(client_id, clean=False, properties=LASTING)
    for name in filters:
        client.subscribed(name, qos=qos)
    client.disconnect()


# ---- looking ----

@test
def clients_are_listed_with_what_waits_for_them(broker):
    here = broker.client("here")
    here.subscribed("a/#", qos=1)
    leave_session(broker, "away", "a/#", "b")
    broker.client().published("a/b", b"12345", 1)
    clients = {line["client"]: line for line in ask(broker, "clients")}
    assert clients["here"]["connected"] and clients["here"]["protocol"] == "5.0"
    assert clients["here"]["sent"] == 1 and clients["here"]["received"] == 0
    assert clients["here"]["subscriptions"] == 1 and clients["here"]["in_flight"] == 1
    assert not clients["away"]["connected"] and clients["away"]["subscriptions"] == 2
    assert clients["away"]["queued"] == 1 and "address" not in clients["away"]
    assert [line["client"] for line in ask(broker, "clients", client="a??y")] == ["away"]
    assert "here" in vibemqctl(broker, "clients", "h*")


@test
def one_client_is_told_with_its_subscriptions(broker):
    leave_session(broker, "away", "a/#", "$share/g/b")
    lines = ask(broker, "client", client="away")
    assert types(lines) == ["client", "subscription", "subscription", "connection"], lines
    assert {line["filter"] for line in lines[1:3]} == {"a/#", "$share/g/b"}
    assert ask(broker, "subscriptions", filter="*share*")[0]["client"] == "away"
    assert "has no session" in vibemqctl(broker, "client", "nobody", status=1)


@test
@config(limits={"max_queued_messages": 2})
def a_client_is_told_with_the_messages_that_it_did_not_get(broker):
    leave_session(broker, "away", "a/#")
    publisher = broker.client()
    for i in range(12):
        publisher.published("a/%d" % i, b"x", 1)
    dropped = [line for line in ask(broker, "client", client="away") if line["type"] == "dropped"]
    assert [line["topic"] for line in dropped] == ["a/%d" % i for i in range(11, 3, -1)], dropped
    assert dropped[0]["why"] == "limits.max_queued_messages"
    assert "limits.max_queued_messages" in vibemqctl(broker, "why", "a/11", "--to", "away")


@test
def many_subscriptions_come_completely_and_in_parts(broker):
    client, wanted = broker.client("many"), set()
    for i in range(0, 5000, 100):
        names = ["%05d/%s" % (k, "x" * 200) for k in range(i, i + 100)]
        client.subscribed(*names)
        wanted.update(names)
    operator = Operator(broker)
    before = broker.resident_kib()
    for _ in range(8):      # 11 MB of answers, which nobody reads yet
        operator.send("subscriptions")
    assert broker.resident_kib() - before < 5000, broker.resident_kib() - before
    for _ in range(8):
        lines = operator.rest()
        assert len(lines) == len(wanted) and {line["filter"] for line in lines} == wanted
    operator.close()


@test
def an_operator_may_leave_in_the_middle_of_an_answer(broker):
    client = broker.client("many")
    client.subscribed(*["%05d/%s" % (i, "x" * 500) for i in range(1500)])
    for _ in range(20):
        operator = Operator(broker)
        operator.send("subscriptions")
        operator.line()
        operator.close()
    assert len(ask(broker, "subscriptions")) == 1500


@test
def retained_messages_are_listed_and_cleared(broker):
    client = broker.client()
    for topic in ("a/1", "a/2", "b"):
        client.published(topic, b"123", 1, retain=True)
    assert {(line["topic"], line["payload_bytes"]) for line in ask(broker, "retained")} == {
        ("a/1", 3), ("a/2", 3), ("b", 3)}
    assert "a/1" in vibemqctl(broker, "retained", "a/#", "--clear")
    assert [line["topic"] for line in ask(broker, "retained")] == ["b"]
    assert "needs a filter" in vibemqctl(broker, "retained", "--clear", status=1)


@test
def the_status_names_state_and_version(broker):
    broker.client("a")
    line, = ask(broker, "status")
    assert line["state"] == line["code"] == "ready" and line["clients"] == 1 and line["memory_bytes"] > 1 << 20, line
    counters = {line["counter"]: line["value"] for line in ask(broker, "counters")}
    assert counters["vibemq_connects_total"] == 1
    assert {line["counter"] for line in ask(broker, "counters", counter="*sessions")} == {"vibemq_sessions"}
    assert ask(broker, "listeners") == [{"type": "listener", "listener": "127.0.0.1:0", "connections": 1}]


@test
@config(limits={"max_queued_messages": 100})
def long_queues_are_found_among_many_clients(broker):
    for i in range(30):
        leave_session(broker, "c%d" % i, "a/%d" % (i % 3))
    publisher = broker.client("publisher")
    for i in range(3):
        for _ in range(i * 10):
            publisher.published("a/%d" % i, b"", 1)
    assert len(ask(broker, "clients", queued=20)) == 10 and len(ask(broker, "clients", queued="10")) == 20
    assert len(ask(broker, "clients", queued=1, limit=7)) == 7 and not ask(broker, "clients", queued=21)
    assert len(ask(broker, "clients", limit=31)) == len(ask(broker, "clients", limit=32)) == 31
    for wrong in ({"queued": "x"}, {"limit": 0}, {"limit": "x"}, {"queued": -1}):
        line, = ask(broker, "clients", **wrong)
        assert line["type"] == "error" and "is not a number of" in line["error"], line


@test
def the_history_has_a_line_for_every_five_seconds(broker):
    publisher = broker.client("a")

    def has_a_line():
        publisher.published("a", b"", 1)
        return any(line["clients"] == 1 and line["received_per_s"] > 0 and line["dropped"] == 0
                   for line in ask(broker, "history"))
    wait_until(has_a_line, 20, lambda: ask(broker, "history"))


# ---- top ----

@test
@config(limits={"max_queued_messages": 50})
def top_finds_the_busiest_clients_and_the_longest_queues(broker):
    for i in range(30):
        leave_session(broker, "away%d" % i, *["a/%d" % k for k in range(i)])
    busy, idle = broker.client("busy"), broker.client("idle")
    idle.subscribed("b")

    def look():
        for _ in range(100):
            busy.published("b", b"")
        return [line for line in ask(broker, "top") if line["type"] == "busy" and line["client"] == "busy"]
    wait_until(look)        # a rate is measured over half a second at least
    for i in range(30):
        busy.published("a/%d" % i, b"", 1)
    queues = [line for line in ask(broker, "top") if line["type"] == "queue"]
    longest = sorted((line["queued"] for line in queues), reverse=True)
    assert longest[:20] == list(range(29, 9, -1)) and len(longest) == len({line["client"] for line in queues}), longest
    with start_vibemqctl(broker, "top", stdout=subprocess.PIPE) as process:
        for _ in range(2):  # without a terminal, one round follows another
            while process.stdout.readline() != "Longest queues\n":
                pass
            assert re.match(r"queued +queue +dropped +client", process.stdout.readline())
            assert re.match(r"    29 .* away29 ", process.stdout.readline())
        process.terminate()


@test
@config(workers=1)
def top_finds_a_client_that_sends_few_but_large_messages(broker):
    chatty = [broker.client("chatty%d" % i) for i in range(25)]
    camera, viewer = broker.client("camera"), broker.client("viewer")
    viewer.subscribed("picture")

    def look():
        for client in chatty:
            for _ in range(4):
                client.published("word", b"x")
        camera.published("picture", b"x" * 100000)
        viewer.receive()
        lines = ask(broker, "top")
        heavy = [line["client"] for line in lines if line["type"] == "heavy"]
        busy = [line["client"] for line in lines if line["type"] == "busy"]
        return sorted(heavy[:2]) == ["camera", "viewer"] and len(busy) == 20 and "camera" not in busy
    wait_until(look)
    sender, receiver = (ask(broker, "client", client=name)[0] for name in ("camera", "viewer"))
    assert sender["payload_in_bytes"] == receiver["payload_out_bytes"] == 100000 * sender["received"], sender
    with start_vibemqctl(broker, "top", stdout=subprocess.PIPE) as process:
        for _ in range(2):      # The first screen may cover only a time in which the camera sent nothing.
            while process.stdout.readline() != "Most bytes\n" or process.stdout.readline() == "-\n":
                camera.published("nobody", b"x" * 100000)
        assert re.search(r"(iB|bytes) .* (camera|viewer) ", process.stdout.readline())
        process.terminate()


@test
def top_gives_the_terminal_back(broker):
    for end, status in ((lambda process, keys: os.write(keys, b"q"), 0),
                        (lambda process, keys: process.send_signal(signal.SIGINT), -signal.SIGINT),
                        (lambda process, keys: broker.stop(), 1)):
        keys, terminal = pty.openpty()
        before, seen = termios.tcgetattr(terminal), b""
        with start_vibemqctl(broker, "top", stdin=terminal, stdout=terminal, stderr=terminal) as process:
            # Two rounds: the thread sanitizer can lose a signal that comes as the first wait begins.
            while seen.count(b"Longest queues") < 2:
                seen += os.read(keys, 65536)
            assert termios.tcgetattr(terminal) != before and seen.startswith(b"\x1b[?1049h")
            end(process, keys)
            while b"\x1b[?1049l" not in seen:
                seen += os.read(keys, 65536)
            assert process.wait(20) == status
            assert termios.tcgetattr(terminal) == before
        os.close(keys)
        os.close(terminal)


# ---- why ----

@test
def why_names_the_reason(broker):
    client = broker.client("c")
    client.subscribed("a/+", "/Slash/#", qos=1)
    leave_session(broker, "away", "q0", qos=0)

    def why(topic, client_id="c"):
        return vibemqctl(broker, "why", topic, "--to", client_id)
    assert re.search(r"subscription +good +a/\+, with QoS 1\n.*sent at once", why("a/b"))
    assert "/Slash/# is similar" in why("slash/x") and "/Slash/# is similar" in why("/slsh/x/y")
    assert "none of 2 matches" in why("b")
    assert "QoS 0 are not kept for a client that is away" in why("q0", "away")
    assert "not a topic name" in vibemqctl(broker, "why", "a/#", "--to", "c", status=1)


# ---- trace ----

@test
def commands_that_are_cancelled_in_the_middle_free_their_state(broker):
    """The build with sanitizers reports what they leak."""
    topics = ["%04d%s" % (i, "t" * 1000) for i in range(1000)]      # several parts of an answer
    leave_session(broker, "c", *topics)
    publisher = broker.client("p")
    for topic in topics:
        publisher.published(topic, b"x", 1, retain=True)
    for command, arguments in (("subscriptions", {}), ("client", {"client": "c"}), ("retained", {}),
                               ("topics", {"count": 500}), ("traffic", {}), ("find", {}), ("top", {}),
                               ("queue-show", {"queue": "c", "count": 500}), ("timeline", {}), ("charts", {}),
                               ("why", {"topic": topics[0], "to": "c"})):
        operator = Operator(broker)
        operator.send(command, **arguments)
        assert operator.line()["type"] != "error", command
        operator.close()
    assert len(ask(broker, "retained")) == len(topics)


@test
def a_trace_shows_packets_and_decisions_until_the_operator_leaves(broker):
    leave_session(broker, "away", "a/#")
    operator, other = Operator(broker), Operator(broker)
    operator.send("trace", topic="a/#")
    other.send("trace", client="p*")
    publisher = broker.client("publisher")
    # The watchers may not have been there yet when the first message came.
    wait_until(lambda: publisher.published("a/b", b"12345", 1) and operator.has_line() and other.has_line(), 10)
    seen = {}
    while {"received", "queued"} - set(seen):
        line = operator.line()
        seen[line["what"]] = line
    assert seen["received"]["client"] == "publisher" and seen["received"]["payload_bytes"] == 5
    assert seen["queued"]["client"] == "away" and seen["queued"]["topic"] == "a/b"
    broker.client("p2")
    publisher.subscribed("x/#")
    publisher.publish("alias/it", b"", properties={"topic_alias": 1})
    publisher.publish("", b"", properties={"topic_alias": 1})
    publisher.disconnect()
    lines = []
    while not lines or lines[-1].get("packet") != "DISCONNECT":
        lines.append(other.line())
    packets = [line.get("packet") for line in lines]
    assert "PUBLISH" in packets and "PUBACK" in packets, packets
    assert "from 127.0.0.1" in next(line["detail"] for line in lines if line["what"] == "connected")
    assert [line["filter"] for line in lines if line["what"] == "subscribed"] == ["x/#"]
    assert [line["topic"] for line in lines if "topic" in line].count("alias/it") == 2, lines
    operator.close()
    other.close()
    assert "needs a client, a topic" in vibemqctl(broker, "trace", status=1)


@test
@config(limits={"max_retained_messages": 1})
def a_trace_names_publishers_that_send_no_packet(broker):
    operator, probe = Operator(broker), broker.client("probe")
    operator.send("trace", topic="a/#")
    wait_until(lambda: probe.published("a/probe", b"", 1) and operator.has_line(), 10)
    lines = (line for line in iter(operator.line, None) if line["topic"] != "a/probe")

    def expect(*wanted):
        line = next(lines)
        assert tuple(line.get(key) for key in ("client", "what", "topic", "detail")) == wanted, line
    ask(broker, "publish", topic="a/kept", payload="x", retain=True)
    expect("$operator", "published", "a/kept", "retain")
    error = ask(broker, "publish", topic="a/more", payload="x", retain=True)[0]["error"]
    expect("$operator", "refused", "a/more", error.removeprefix("nothing was published: "))
    ask(broker, "retained", filter="a/kept", clear=True)
    expect(None, "published", "a/kept", "by the broker or a plugin")
    broker.client("lamp", will=p.Will("a/gone", b"x", 1)).drop()
    expect("lamp", "published", "a/gone", "will")


@test
def a_trace_that_nobody_reads_does_not_fill_the_memory(broker):
    operator = Operator(broker)
    operator.send("trace", topic="#")
    publisher = broker.client("publisher")
    publisher.published("a", b"", 1)
    for _ in range(100):
        for _ in range(500):
            publisher.publish("a/" + "x" * 100, b"")
        publisher.published("a", b"", 1)
    n_lines = 0
    while "events were left out" not in operator.line()["what"]:
        n_lines += 1
    assert n_lines < 40000, n_lines
    operator.close()


# ---- completion ----

def complete(broker, line):
    """What the shell offers when Tab is pressed behind this line."""
    completion = os.path.join(os.environ["VMQ_TOP_SRCDIR"], "etc/bash-completion/vibemqctl")
    script = """. "$1"; COMP_LINE=$2 COMP_POINT=${#2}; _vibemqctl "$3"; printf '%s\n' "${COMPREPLY[@]}" """
    program = os.path.join(os.path.dirname(broker.binary), "vibemqctl")
    ran = subprocess.run(["bash", "-c", script, "-", completion, line, program], text=True, capture_output=True,
                         cwd=broker.dir, env=dict(os.environ, VIBEMQ_CONTROL=broker.control), check=True)
    assert not ran.stderr, ran.stderr
    return sorted(ran.stdout.split("\n")[:-1])


@test
def rows_without_the_number_are_sorted_last(broker):
    leave_session(broker, "absent", "a")
    broker.client("present")
    shown = vibemqctl(broker, "clients", "--sort", "connected_for_s")
    assert shown.index("present") < shown.index("absent"), shown


@test
def the_shell_completes_what_the_broker_knows(broker):
    for name in ("ab", "a:b:1", "a:b:2", "$(touch bad)", "b c"):
        leave_session(broker, name, "a")
    assert complete(broker, "vibemqctl cl") == ["client", "clients"]
    assert complete(broker, "vibemqctl --js") == ["--json"] and "kick" in complete(broker, "vibemqctl --json ")
    assert complete(broker, "vibemqctl kick --") == ["--address", "--away", "--end-session", "--json", "--mount-point",
                                                     "--node", "--sort", "--user"]
    assert complete(broker, "vibemqctl why x --t") == ["--to"]
    assert complete(broker, "vibemqctl why x --to b") == [r"b\ c"] == complete(broker, r"vibemqctl client b\ ")
    assert complete(broker, "vibemqctl kick a:b:") == ["1", "2"]    # Readline has the rest
    assert complete(broker, "vibemqctl kick $") == [r"\$\(touch\ bad\)"]
    assert not os.path.exists(os.path.join(broker.dir, "bad"))
    assert complete(broker, "vibemqctl clients --queued ") == [""]
    assert complete(broker, "vibemqctl dead") == ["dead-letters"] * 4
    assert complete(broker, "vibemqctl dead-letters ") == ["discard", "resend", "show"]
    assert complete(broker, "vibemqctl queue show a --c") == ["--count"]
    for typed, offered in (("ba", "backup"), ("reload --", "--all"), ("config --", "--written"),
                           ("backup --", "--without"), ("backup control", "control.sock"),
                           ("restore f --merge --", "--check"), ("restore f --only ", "users")):
        assert offered in complete(broker, "vibemqctl " + typed), typed
    broker.stop()
    assert complete(broker, "vibemqctl k") == [""]


# ---- doing ----

@test
def a_kicked_client_learns_why_and_may_keep_its_session(broker):
    client = broker.client("c", clean=False, properties=LASTING)
    client.subscribed("a", qos=1)
    assert "yes" in vibemqctl(broker, "kick", "c")
    assert client.expect(p.DISCONNECT).reason == 0x98
    wait_until(lambda: not ask(broker, "clients")[0]["connected"])
    ask(broker, "kick", client="c", end_session=False)
    assert ask(broker, "clients")
    ask(broker, "kick", client="c", end_session=True)
    assert not ask(broker, "clients")
    client = broker.client("d", clean=False, properties=LASTING)
    ask(broker, "kick", client="d", end_session=True)
    client.expect(p.DISCONNECT)
    wait_until(lambda: not ask(broker, "clients"))
    assert broker.logged("client=d: an operator has closed its connection and ended its session")


@test
def a_reload_says_what_is_wrong_or_opens_new_listeners(broker):
    broker.settings["limits"] = {"max_inflight": "x"}
    broker.write_settings()
    error = vibemqctl(broker, "reload", status=1)
    assert "max_inflight" in error and re.search(r"vibemqd.yaml:\d+:\d+", error), error
    broker.settings["limits"] = {"max_inflight": 5}
    broker.write_settings()
    assert "ready" in vibemqctl(broker, "reload")
    leave_session(broker, "c", "a")


@test
@reason_codes
def a_drained_broker_accepts_nobody_and_sends_all_clients_away(broker):
    clients = [broker.client("c%d" % i) for i in range(10)]
    assert ask(broker, "drain", rate=100)[0]["clients"] == 10
    for client in clients:
        assert client.expect(p.DISCONNECT).reason == 0x8B
    assert [ask(broker, "status")[0][key] for key in ("state", "code")] == ["draining"] * 2
    try:
        broker.client("late")
        raise AssertionError("a client was accepted")
    except ConnectionError:
        pass
    assert "ready" in vibemqctl(broker, "reload")
    broker.await_ready()                # it has another port now
    broker.client("back", at=-1)
    assert "is not a rate" in vibemqctl(broker, "drain", "--rate", "0", status=1)


@test
def debug_lines_are_chosen_while_the_broker_runs(broker):
    assert "conn" in vibemqctl(broker, "log", "conn")
    broker.client("seen").disconnect()
    wait_until(lambda: broker.logged("debug conn: .*active"), 10, broker.log)
    vibemqctl(broker, "log")
    n_lines = broker.log().count("debug conn: ")
    broker.client("unseen").disconnect()
    broker.client("other")
    assert broker.log().count("debug conn: ") == n_lines


# ---- the socket ----

@test
def mistakes_are_explained(broker):
    operator = Operator(broker)
    for request, error in ((b"x", "an object"), (b"{}", "names no command"), (b"[1]", "an object"),
                           (b'{"command":"x"}', "no command x"), (b'{"command":"kick"}', "needs the argument client"),
                           (b'{"command":"clients","x":1}', "no argument x"),
                           (b'{"command":"status","node":"n"}', "no node n"), (b'{"command":{}}', "an object"),
                           (b"\xff\x00{", "an object"), (b"", "an object")):
        operator.socket.sendall(request + b"\n")
        line, = operator.rest()
        assert line["type"] == "error" and error in line["error"], (request, line)
    assert operator.ask("x")[0]["code"] == "unknown_command"
    operator.socket.sendall(b"x" * 200000)
    assert operator.rest()[0]["error"] == "a request may have at most 128 KiB" and operator.lines.read() == b""
    leave_session(broker, "c", "a")
    assert "there is no such column" in vibemqctl(broker, "clients", "--sort", "x", status=1)
    assert vibemqctl(broker, "clients", "--sort", "queued") == vibemqctl(broker, "--sort", "queued", "clients")
    assert "there is no such command" in vibemqctl(broker, "x", status=2)
    assert "no such argument" in vibemqctl(broker, "clients", "--x", status=2)
    assert "kick" in vibemqctl(broker)


@test
def only_the_owner_and_the_group_may_connect(broker):
    assert stat.S_IMODE(os.stat(broker.control).st_mode) == 0o660
    broker.stop()
    assert not os.path.exists(broker.control)
    assert "is vibemqd running" in vibemqctl(broker, status=1)


@test
def systemd_makes_a_folder_for_the_socket(broker):
    broker.stop()
    del broker.settings["control"]
    os.environ["RUNTIME_DIRECTORY"] = broker.dir
    try:
        broker.start()
    finally:
        os.environ["RUNTIME_DIRECTORY"] = ""
    assert "ready" in vibemqctl(broker, "status")


@test
def the_broker_starts_without_a_default_socket_that_cannot_be_made(broker):
    broker.stop()
    del broker.settings["control"]
    os.environ["RUNTIME_DIRECTORY"] = os.path.join(broker.dir, "none")
    try:
        broker.start()
    finally:
        os.environ["RUNTIME_DIRECTORY"] = ""
    broker.client("c").pinged()
    assert broker.logged("vibemqctl cannot reach this broker: cannot listen on"), broker.log()


@test
def a_wrong_path_is_an_error_that_names_its_place(broker):
    broker.stop()
    for path, error in (("x", r"vibemqd.yaml:\d+:\d+: path: .x. is not valid"), ("/none/x", "cannot listen on")):
        broker.settings["control"] = {"path": path}
        assert broker.spawn().wait_exit() != 0
        assert broker.logged(error), broker.log()
    broker.settings["control"] = {"path": broker.control}
    broker.start()


@test
@config(workers=2)
def clients_of_all_workers_are_sent_away_if_few_are_at_a_time(broker):
    clients = [broker.client("c%d" % i) for i in range(8)]
    ask(broker, "drain", rate=5)
    for client in clients:
        client.expect_end()


run(given)
