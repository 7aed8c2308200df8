#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""refusals.py - each counter of refusals for lack of room shows in the health status

A counter whose name or help text sounds like a refusal or a limit must be in the table `refusals` of
src/control/health/findings.c, or below. The counters are read from vibemq-counters(7), which tests/docs/counters.py
compares with the source.
"""
import pathlib
import re

from lib.tap import run, test

TOP = pathlib.Path(__file__).resolve().parents[2]
SUSPECT = re.compile(r"refus|reject|declin|_shed_|\broom\b|full\b|_full_|limit|\bmax_|too many|too much", re.I)

# The health status has these with another cause than no_room, or by another way than the table.
SHOWN_AS = {
    "disk_full": "journal_refused journal_deferred persist_disk_full persist_segments_refused",
    "memory": "memory_limit_reached",
    "messages_lost": "dropped_all_queues_full dropped_memory dropped_queue_full cluster_dropped_full",
    "dead_letters": "group_dead_letters",
    "export": "export_halts",
    "auth_service": "auth_rights_late",
}

NO_LACK_OF_ROOM = {
    "a limit of one client, address or command": """
        connections_refused_per_address connections_refused_rate packets_too_large payloads_too_large
        backup_moves_exceeded""",
    "it is not allowed, or is invalid": """
        banned logins_refused publishes_refused_by_plugin subscribes_denied subscribes_refused_by_plugin dropped_denied
        auth_connects_denied cluster_datagrams_refused cluster_other_users_refused cluster_refused_topics
        cluster_strangers_refused cluster_unprotected_refused http_refused""",
    "a sum, whose part for lack of room has its own counter": "connects_refused publishes_refused subscribes_refused",
    "it stays 0": "sessions_shed",
    "a client has refused it": "receipts_refused",
    "another node is missing": "cluster_sessions_unavailable",
    "too many logins at once, which anybody can cause without a password; the client tries again": """
        auth_busy auth_late http_logins_crowded_out http_closed_full cluster_pending_links_cut lingering_cut""",
    "nothing is refused: it waits, or goes another way": """
        publishers_slowed starved bridge_delayed bridge_undeferred cluster_clean_starts_dropped
        cluster_senders_forgotten cluster_spool_narrowed cluster_too_many_filters""",
}


def read(path):
    return (TOP / path).read_text(encoding="utf-8")


def suspects():
    pairs = re.findall(r"(?m)^\.It Li (vibemq_\w+_total)\n((?:[^.].*\n)+)", read("man/vibemq-counters.7"))
    return {name for name, text in pairs if SUSPECT.search(name + " " + text)}


def in_table():
    names = dict(re.findall(r'COUNTER\((\w+),[\s\\]*"(\w+)"', read("src/core/common/counters.h")))
    table = re.search(r"(?s)\} refusals\[\] = \{(.*?)\n\};", read("src/control/health/findings.c"))[1]
    return {names[member] for member in re.findall(r"&core\.counters\.(\w+)", table)}


def excused():
    lists = [*SHOWN_AS.values(), *NO_LACK_OF_ROOM.values()]
    return {"vibemq_%s_total" % name for names in lists for name in names.split()}


@test
def each_counter_of_refusals_is_in_the_table_or_has_a_reason_not_to_be():
    missing = suspects() - in_table() - excused()
    assert not missing, "add these to the table in src/control/health/findings.c, or here: %s" % sorted(missing)


@test
def the_search_finds_each_counter_of_the_table():
    assert in_table() and in_table() <= suspects(), in_table() - suspects()


@test
def no_exception_is_stale():
    stale = excused() - (suspects() - in_table())
    assert not stale, sorted(stale)


run()
