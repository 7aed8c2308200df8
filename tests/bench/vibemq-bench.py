#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""vibemq-bench.py - tests of vibemq-bench: small loads on vibemqd, and brokers with faults that it must notice"""
import contextlib
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import xml.etree.ElementTree

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, HERE)

from broker import FakeBroker
from brokers import Durable, Floor
from confine import SCHED_DEADLINE, confine
from lib.cluster import Cluster
from lib.daemon import BUILD, Daemon
from lib.machine import NO_SCHEDULER
from lib.secure import Authority
from lib.tap import PATIENCE, figure, run, skip, test, within
from lib.wait import TooLate, with_enough_time

LOST, USAGE, BROKEN, WRONG = 1, 2, 3, 4
NO_LIMITS = {"limits": {"max_queued_messages": 0, "max_queued_bytes": 0}}
FEW_CLIENTS = ("-P", "4", "-S", "3")


def call(*arguments):
    command = [os.path.join(BUILD, "vibemq-bench"), *arguments]
    return subprocess.run(command, capture_output=True, text=True, timeout=100 * PATIENCE)


def bench(address, *arguments, status=0, patience=10 * PATIENCE):
    """Runs a scenario, checks the exit status, and returns the report. `patience` is in seconds."""
    done = call(*arguments, "--json", "--address", address, "--patience", str(patience), "--warmup", "0")
    assert done.returncode == status and "CRITICAL" not in done.stderr, (arguments, done)
    return json.loads(done.stdout)


def address_of(daemon):
    return "%s:%d" % daemon.addresses[0]


def run_small(daemon, *arguments, messages=50):
    """Runs a scenario with few messages, and checks that all arrive."""
    report = bench(address_of(daemon), *arguments, "-n", str(messages), "--pid", str(daemon.process.pid))
    assert report["expected"] == report["received"] > 0, report
    assert not any(report[k] for k in ("lost", "duplicates", "late", "damaged", "refused", "given_up")), report
    return report


def check_traffic(report, published, per_message=None):
    assert report["published"] == published, report
    if per_message is not None:
        assert report["received"] == published * per_message, report
    latency = report["latency_us"]
    assert 0 < latency["p50"] <= latency["p99"] <= latency["p99_9"] <= latency["max"], report
    assert report["delivered_per_s"] > 0 and report["broker"]["peak_kib"] > 0, report


# ---- scenarios

@test
def fan_in():
    with Daemon() as daemon:
        check_traffic(run_small(daemon, "fan-in", "-P", "20", "-S", "3"), 20 * 50, 3)


@test
def fan_in_with_several_topics():
    with Daemon() as daemon:
        check_traffic(run_small(daemon, "fan-in", "-P", "20", "-S", "4", "-T", "4"), 20 * 50, 1)


@test
def fan_out():
    with Daemon() as daemon:
        check_traffic(run_small(daemon, "fan-out", "-P", "2", "-S", "40"), 2 * 50, 40)


@test
@within(60)
def pairs_with_every_qos_and_version():
    with Daemon() as daemon:
        for version in ("3.1.1", "5"):
            for qos in ("0", "1", "2"):
                check_traffic(run_small(daemon, "pairs", "-P", "10", "-q", qos, "--mqtt", version), 500, 1)


@test
def a_window_that_waits_for_acknowledgement_and_delivery():
    with Daemon() as daemon:
        check_traffic(run_small(daemon, "fan-out", *FEW_CLIENTS, "-q", "2", "--pace", "delivered"), 4 * 50, 3)


@test
def large_and_tiny_messages():
    with Daemon() as daemon:
        check_traffic(run_small(daemon, "fan-out", *FEW_CLIENTS, "-s", "16"), 4 * 50, 3)
        check_traffic(run_small(daemon, "fan-out", *FEW_CLIENTS, "-s", "300000", messages=10), 4 * 10, 3)


@test
def many_topics():
    with Daemon() as daemon:
        check_traffic(run_small(daemon, "topics", "-T", "200", "-P", "5", "-S", "7"), 5 * 50, 1)


@test
def many_subscriptions():
    with Daemon() as daemon:
        report = run_small(daemon, "subscriptions", "-F", "2000", "-T", "500", "-P", "5", "-S", "9")
        check_traffic(report, 5 * 50)
        assert report["received"] > report["published"], report


@test
def retained_messages_are_stored_received_and_deleted():
    with Daemon() as daemon:
        for qos in ("0", "1"):
            report = run_small(daemon, "retained", "-T", "600", "-P", "3", "-S", "2", "-q", qos)
            counts = {k: report[k]["count"] for k in ("stored", "drained", "cleared")}
            assert counts == {"stored": 600, "drained": 1200, "cleared": 600}, report
            assert report["stored"]["bytes_each"] >= 0, report


@test
def a_backlog_is_queued_and_received():
    with Daemon(NO_LIMITS) as daemon:
        for options in ((), ("--mqtt", "5", "-q", "2")):
            report = run_small(daemon, "backlog", "-P", "4", "-S", "3", *options, messages=100)
            assert report["queued"]["count"] == report["drained"]["count"] == 4 * 100 * 3, report
            assert 0 < report["latency_us"]["p50"] <= report["latency_us"]["p99"], report


@test
def persistent_sessions_are_in_the_journal_and_are_deleted_in_the_end():
    with Durable() as broker:
        run_small(broker.daemon, "fan-out", *FEW_CLIENTS, "-q", "1", "--persistent", messages=10)
        broker.daemon.stop()
        assert any(b"vb-" in path.read_bytes() for path in pathlib.Path(broker.daemon.dir).glob("journal/*.wal"))
        assert not broker.daemon.start().logged("restored: [1-9]")


@test
def many_connections():
    with Daemon() as daemon:
        report = bench(address_of(daemon), "connect", "-C", "200", "--pid", str(daemon.process.pid))
        assert report["connected"]["count"] == 200, report
        assert report["connected"]["per_s"] > 0 and report["latency_us"]["p50"] > 0, report


@test
def idle_connections_during_another_scenario():
    with Daemon() as daemon:
        report = run_small(daemon, "pairs", "-P", "5", "-i", "100")
        assert report["idle"]["count"] == 100, report
        check_traffic(report, 250, 1)


@test
def a_duration_and_a_rate():
    with Daemon() as daemon:
        report = bench(address_of(daemon), "fan-in", *FEW_CLIENTS, "-r", "200", "-d", "0.5")
        # A slow machine may not reach the rate, but no machine may exceed it.
        assert 0 < report["published"] <= 4 * 200 * 0.5 * 1.1 + 4 or report["seconds"] > 0.6, report
        assert report["lost"] == 0 and report["received"] == 3 * report["published"], report
        figure("%.0f of 800 messages/s published at a rate" % report["published_per_s"])


@test
def several_threads():
    with Daemon() as daemon:
        for how in (("fan-in", "-P", "30", "-S", "5"), ("fan-out", "-P", "5", "-S", "30", "-q", "1")):
            check_traffic(run_small(daemon, *how, "-t", "3"), int(how[2]) * 50, int(how[4]))


@test
@within(60)
def more_subscribers_than_a_turn_writes_to():
    with Daemon({"workers": 2, **NO_LIMITS}) as daemon:
        for qos in ("0", "1", "2"):
            check_traffic(run_small(daemon, "fan-out", "-P", "5", "-S", "300", "-q", qos, messages=20), 5 * 20, 300)


@test
@within(60)
def across_nodes():
    with Cluster(2) as nodes:
        report = bench(address_of(nodes[1]), "pairs", "-P", "10", "-q", "1", "-n", "50",
                       "--sub-address", address_of(nodes[2]))
        assert report["expected"] == report["received"] == 500 and report["lost"] == 0, report


@test
def without_json_the_report_is_text():
    with Daemon() as daemon:
        done = call("pairs", "-P", "2", "-n", "10", "-a", address_of(daemon), "--pid", str(daemon.process.pid))
        assert done.returncode == 0, done
        for word in ("delivered", "p99.9", "us of CPU per delivered message", "0 lost"):
            assert word in done.stdout, done


@test
@within(120)
def a_comparison_of_brokers_writes_a_table_and_a_plot():
    twin = "twin=%s --port {port}" % os.path.join(BUILD, "vibemqd")

    def compare(seconds):
        done = subprocess.run([sys.executable, os.path.join(HERE, "compare.py"), "c", "--rounds", "1", "--seconds",
                               str(seconds), "--peer", twin, "--report", report], capture_output=True, text=True)
        assert done.returncode == 0, done
        with open(os.path.join(report, "runs.json"), encoding="utf-8") as file:
            runs = [one for one, in json.load(file)["c"].values()]
        assert not any(one.get("failure") for one in runs), runs
        if not all(one["delivered_per_s"] and one["broker"]["cpu_s"] for one in runs):
            raise TooLate       # a process stood still during the whole measurement
        return seconds

    with tempfile.TemporaryDirectory() as report:
        seconds = with_enough_time(compare, 0.2, 2, 10)
        with open(os.path.join(report, "report.md"), encoding="utf-8") as file:
            lines = file.readlines()
        rows = [line for line in lines if line.startswith("| c ")]
        columns = rows[0].split("|")[4:-1]
        assert len(rows) == 2 and len(columns) >= 2 and all(re.search(r"[1-9]", c) for c in columns), rows
        assert all(re.search(r"\(\d", c) for c in columns[1:]) and "(" not in columns[0], rows
        for fact in ("cores", "Other programs used", "1 round of %g seconds" % seconds, "twin: "):
            assert any(fact in line for line in lines), (fact, lines)
        plot = xml.etree.ElementTree.parse(os.path.join(report, "report.svg"))
        assert "twin" in [e.text for e in plot.iter("{http://www.w3.org/2000/svg}text")]


@test
@within(120)
def an_everyday_load_counts_syncs_and_bytes_for_the_broker_that_writes():
    def compare(seconds):
        done = subprocess.run([sys.executable, os.path.join(HERE, "everyday.py"), "home", "--rounds", "1", "--seconds",
                               str(seconds), "--brokers", "vibemqd1,mosquitto"], capture_output=True, text=True)
        if "nothing was measured" in done.stdout:
            raise TooLate
        assert done.returncode == 0, done
        ours, theirs = ([float(cell.replace(",", "")) for cell in line.split("|")[3:-1]]
                        for line in done.stdout.splitlines() if line.startswith("| home"))
        if not all(ours + theirs[:4]):
            raise TooLate       # a process stood still during the whole measurement
        assert len(ours) == 6 and theirs[4] == 0, done.stdout

    with_enough_time(compare, 1, 4, 15)


@test
@within(120)
def the_everyday_load_of_retained_messages_has_a_rate_and_no_latency():
    output = subprocess.check_output([sys.executable, os.path.join(HERE, "everyday.py"), "retained", "--rounds", "1",
                                      "--brokers", "vibemqd1"], text=True)
    cells, = ([cell.strip() for cell in line.split("|")[3:-1]] for line in output.splitlines() if "| retained" in line)
    assert float(cells[0].replace(",", "")) > 0 and cells[2:] == [""] * 4, output


@test
@within(240)
def the_tables_for_sizing_have_a_figure_in_each_cell():
    done = subprocess.run([sys.executable, os.path.join(HERE, "sizing.py"), "links", "memory", "--rounds", "1",
                           "--seconds", "0.05", "--part", "0.02"], capture_output=True, text=True)
    assert done.returncode == 0, done
    rows = [line.split("|")[2:-1] for line in done.stdout.splitlines() if line.endswith(tuple(
        "%d |" % digit for digit in range(10)))]
    assert [len(row) for row in rows] == [2] * 5 + [1] * 3, done.stdout


@test
def a_backlog_on_the_disk():
    with Durable() as broker:
        report = run_small(broker.daemon, "backlog", "-P", "4", "-S", "4", "-T", "4", messages=100)
        assert report["queued"]["count"] == 400 and report["latency_us"]["p50"] > 0, report
        assert any(name.endswith(".wal") for name in os.listdir(os.path.join(broker.daemon.dir, "journal")))


@test
def workers_can_be_limited_to_a_share_of_a_core():
    with Daemon({"workers": 2}) as daemon:
        pid = daemon.process.pid
        try:
            confine(pid, 0.05)
        except PermissionError:
            skip(NO_SCHEDULER)
        threads = os.listdir("/proc/%d/task" % pid)
        assert len(threads) >= 2 and all(os.sched_getscheduler(int(t)) & 7 == SCHED_DEADLINE for t in threads), threads
        run_small(daemon, "pairs", "-P", "10", "-q", "1")


@test
def the_floor_supports_its_scenarios():
    with Floor() as floor:
        for options, messages, publishers, per_message in (
                (("fan-in", "-P", "20", "-S", "3"), 50, 20, 3),
                (("fan-out", "-P", "2", "-S", "40"), 50, 2, 40),
                (("fan-out", *FEW_CLIENTS, "--mqtt", "5"), 50, 4, 3),
                (("fan-out", *FEW_CLIENTS, "-s", "30000", "-w", "0"), 300, 4, 3),     # more than sockets accept at once
                (("pairs", "-P", "10"), 50, 10, 1),
                (("subscriptions", "-F", "2000", "-T", "500", "-P", "5", "-S", "9"), 50, 5, None)):
            report = bench(floor.addresses[0], *options, "-n", str(messages), "--pid", str(floor.pids[0]))
            assert report["expected"] == report["received"] and report["lost"] == 0, report
            check_traffic(report, publishers * messages, per_message)


# ---- TLS and WebSocket

@contextlib.contextmanager
def with_listener(names="IP:127.0.0.1", **listener):
    """A broker whose only listener has these options, and if tls is one of them, a certificate with these names.

    Yields the broker and the authority that signed the certificate.
    """
    with Authority() as authority:
        if "tls" in listener:
            certificate = authority.certificate("server", names=names)
            listener["tls"] = {**certificate, "client_ca": authority.path("ca.pem"), **listener["tls"]}
        limits = {**NO_LIMITS["limits"], "connect_timeout": "1h"}      # hundreds of handshakes take a while
        with Daemon({"listeners": [{"address": "127.0.0.1:0", **listener}], "limits": limits}) as daemon:
            yield daemon, authority


def check_transport(daemon, *options):
    """Small and large messages, several threads, more clients than a turn writes to, and stages."""
    check_traffic(run_small(daemon, "pairs", "-P", "10", "-q", "2", *options), 500, 1)
    check_traffic(run_small(daemon, "fan-out", *FEW_CLIENTS, "-s", "300000", *options, messages=10), 4 * 10, 3)
    check_traffic(run_small(daemon, "fan-out", "-P", "5", "-S", "300", "-t", "3", *options), 5 * 50, 300)
    report = run_small(daemon, "backlog", "-P", "4", "-S", "3", *options, messages=100)
    assert report["drained"]["count"] == 4 * 100 * 3, report


@test
@within(60)
def every_scenario_works_with_tls():
    with with_listener(tls={}) as (daemon, authority):
        check_transport(daemon, "--cafile", authority.path("ca.pem"))


@test
@within(60)
def every_scenario_works_with_websocket():
    with with_listener(websocket={"path": "/mqtt"}) as (daemon, _):
        check_transport(daemon, "--ws")


@test
@within(60)
def every_scenario_works_with_websocket_and_tls():
    with with_listener(websocket={"path": "/other"}, tls={}) as (daemon, authority):
        check_transport(daemon, "--cafile", authority.path("ca.pem"), "--ws-path", "/other")


@test
def handshakes_of_tls_are_counted_and_idle_connections_measured():
    with with_listener(tls={}) as (daemon, _):
        report = bench(address_of(daemon), "connect", "-C", "200", "--insecure", "--pid", str(daemon.process.pid))
        assert report["connected"]["count"] == 200 and report["connected"]["broker_us_each"] > 0, report
        figure("%.0f bytes of the broker for an idle connection with TLS" % report["connected"]["bytes_each"])


@test
def clients_can_have_a_certificate():
    with with_listener(tls={"require_client_cert": True}) as (daemon, authority):
        authority.certificate("client")
        for name in ("ca.pem", "client.pem", "client.key"):     # as PowerShell saves them
            with open(authority.path(name), encoding="ascii") as file:
                text = file.read()
            with open(authority.path(name), "w", encoding="utf-16", newline="\r\n") as file:
                file.write(text)
        options = ("connect", "-C", "3", "--cafile", authority.path("ca.pem"))
        bench(address_of(daemon), *options, "--cert", authority.path("client.pem"), "--key",
              authority.path("client.key"))
        report = bench(address_of(daemon), *options, status=BROKEN)
        assert "certificate required" in report["failure"], report


@test
def an_unknown_authority_or_another_name_ends_the_run():
    with with_listener(tls={}, names="IP:127.0.0.2") as (daemon, authority):
        report = bench(address_of(daemon), "connect", "-C", "3", "--tls", status=BROKEN)
        assert "self-signed certificate" in report["failure"], report
        report = bench(address_of(daemon), "connect", "-C", "3", "--cafile", authority.path("ca.pem"), status=BROKEN)
        assert "IP address mismatch" in report["failure"], report


@test
def a_broker_without_websocket_at_this_path_ends_the_run():
    with with_listener(websocket={"path": "/mqtt"}) as (daemon, _):
        report = bench(address_of(daemon), "connect", "-C", "3", "--ws-path", "/other", status=BROKEN)
        assert "WebSocket" in report["failure"], report


# ---- faults of a broker are noticed

def run_with_fault(fault, status, *arguments):
    with FakeBroker(fault) as broker:
        return bench(broker.address, "fan-out", "-P", "2", "-S", "3", "-n", "20", *arguments, status=status,
                     patience=3 if status == LOST else 10 * PATIENCE)


@test
def a_broker_without_fault_passes():
    report = run_with_fault(None, 0)
    assert report["received"] == 2 * 3 * 20, report


@test
def a_lost_message_fails_the_run():
    report = run_with_fault(lambda n, packet: [] if n == 7 else [packet], LOST)
    assert report["lost"] == 2 * 3, report


@test
def a_lost_last_message_fails_the_run():
    report = run_with_fault(lambda n, packet: [] if n == 19 else [packet], LOST)
    assert report["lost"] == 2 * 3, report


@test
def messages_that_are_all_lost_fail_the_run():
    report = run_with_fault(lambda n, packet: [], LOST, "-w", "0")
    assert report["lost"] == 2 * 3 * 20 and report["received"] == 0, report


@test
def a_duplicate_fails_the_run():
    report = run_with_fault(lambda n, packet: [packet] * (2 if n == 5 else 1), WRONG)
    assert report["duplicates"] == 2 * 3 and report["lost"] == 0, report


@test
def messages_in_the_wrong_order_fail_the_run():
    delayed = []

    def swap(n, packet):
        if n % 20 == 4:
            delayed.append(packet)
            return []
        return [packet, delayed.pop()] if delayed else [packet]
    report = run_with_fault(swap, WRONG, "-P", "1")
    assert report["late"] == 3 and report["lost"] == 0, report


@test
def a_changed_byte_fails_the_run():
    report = run_with_fault(lambda n, packet: [packet[:-1] + bytes([packet[-1] ^ 1])] if n == 5 else [packet], LOST)
    assert report["damaged"] == 2 * 3 and report["lost"] == 2 * 3, report


@test
def a_broker_that_refuses_ends_the_run():
    with FakeBroker(refuses=True) as broker:
        report = bench(broker.address, "pairs", "-P", "2", "-n", "1", status=BROKEN)
        assert "refused the connection" in report["failure"], report


@test
def a_broker_that_is_not_running_ends_the_run():
    with FakeBroker() as broker:
        address = broker.address
    report = bench(address, "pairs", "-P", "2", "-n", "1", status=BROKEN)
    assert "refused" in report["failure"], report


@test
def a_wrong_command_line_has_its_own_exit_status():
    assert call("sing").returncode == USAGE
    assert call("pairs", "--qos", "7").returncode == USAGE
    assert call("--version").stdout.startswith("vibemq-bench ")


run()
