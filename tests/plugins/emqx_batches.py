# SPDX-License-Identifier: Apache-2.0
"""emqx_batches.py - a POST with the rules of many users, for EMQX's REST API"""
import os
import signal

from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.emqx import RULES, add_api, connect, gives, rules, send
from lib.shelves import counter
from lib.tap import run, test
from lib.wait import wait_until


def for_test(_):
    broker = with_control(Daemon({}))
    broker.settings["plugins"] = [{"name": "persist", "path": os.path.join(broker.dir, "journal")}]
    return add_api(broker)


def lists(prefix, count):
    return [rules("%s%d" % (prefix, n), "deny all #") for n in range(count)]


def count_lists(broker):
    return len(ask(broker, "role-list"))


@test
def all_lists_are_stored_without_the_client_and_despite_a_reload(broker):
    send(connect(broker), "POST", RULES, lists("kiln", 1000)).close()
    wait_until(lambda: count_lists(broker), 60)
    del broker.settings["plugins"][-1]["emqx_api"]
    broker.reload()
    wait_until(lambda: count_lists(broker) == 1000, 60)


@test
def many_lists_share_a_write_to_the_disk(broker):
    before = counter(broker, "persist_commits_total")
    gives(204, broker, "POST", RULES, lists("kiln", 640))
    assert count_lists(broker) == 640 and counter(broker, "persist_commits_total") - before < 320


@test
def a_user_whose_rules_were_set_meanwhile_is_skipped(broker):
    """Both requests check the first user long before either of them stores it."""
    connections = {name: connect(broker) for name in ("kiln", "oven")}
    broker.freeze()
    for name, connection in connections.items():
        send(connection, "POST", RULES, [rules("ann", "allow all " + name), *lists(name, 400)])
    broker.thaw()
    winners = {connection.getresponse().status: name for name, connection in connections.items()}
    assert set(winners) == {204, 409} and count_lists(broker) == 801
    assert gives(200, broker, "GET", RULES + "/ann") == rules("ann", "allow all " + winners[204])
    assert broker.logged(r"only 400 of 401 lists .*ann.* already exist")


@test
def a_failure_that_no_client_learns_of_is_logged(broker):
    gives(204, broker, "POST", RULES, lists("kiln", 1))
    gives(409, broker, "POST", RULES, lists("kiln", 2))
    assert not broker.logged("only 0 of")
    send(connect(broker), "POST", RULES, lists("kiln", 500)[::-1]).close()
    wait_until(lambda: broker.logged(r"only 0 of 500 lists .*kiln0.* already exist"), 60)
    broker.reload(limits={"max_registry_entries": 11})
    send(connect(broker), "POST", RULES, lists("oven", 500)).close()
    wait_until(lambda: broker.logged(r"only 10 of 500 lists .*max_registry_entries"), 60)
    assert not broker.logged('oven499.*--create: asked')


@test
def a_stop_that_leaves_lists_out_is_logged(broker):
    send(connect(broker), "POST", RULES, lists("kiln", 5000)).close()
    wait_until(lambda: ask(broker, "role-list", limit=1), 60)
    broker.signal(signal.SIGTERM)
    assert broker.wait_exit() == 0
    assert broker.logged(r"only \d+ of 5000 lists") or broker.log().count("was added") == 5000


@test
def the_connections_of_clients_that_have_gone_end_with_their_work(broker):
    for n in range(130):
        send(connect(broker), "POST", RULES, lists("kiln%d-" % n, 2)).close()
        wait_until(lambda: count_lists(broker) == 2 * n + 2, 60)
    gives(200, broker, "GET", "clients")


run(given=for_test)
