# SPDX-License-Identifier: Apache-2.0
"""export_cluster.py - three nodes export each message once, whatever fails

VMQ_EXPORT_MESSAGES and VMQ_EXPORT_OUTAGE_S set the size of the first test, such as 1000000 and 60.
"""
import contextlib
import os
import time

from lib import cluster
from lib.control import vibemqctl
from lib.exports import empty_postgres, flood
from lib.packet import Will
from lib.pair import Secured
from lib.tap import figure, run, test, within
from lib.wait import wait_until

MESSAGES = int(os.environ.get("VMQ_EXPORT_MESSAGES", 3000))
OUTAGE_S = float(os.environ.get("VMQ_EXPORT_OUTAGE_S", 0))
LONGEST_S = 90 + MESSAGES // 2000


class Site(Secured):
    def __init__(self, db, topics=("n",), threads=1, **how):
        super().__init__(secured=True, **how)
        self.db, self.n_sent = db, 0
        export = {"name": "out", "topics": list(topics), "postgresql": db.url, "batch_size": min(MESSAGES // 30, 2000),
                  "threads": threads}
        for node in self.nodes:
            node.settings["plugins"] += [{"name": "persist", "path": os.path.join(node.dir, "journal")},
                                         {"name": "export", "to": [export]}]

    def publish(self, nodes, n, qos=1):
        for node in nodes:
            first, self.n_sent = self.n_sent, self.n_sent + n // len(nodes)
            flood(node.client(""), "n", (b"%d" % i for i in range(first, self.n_sent)), qos)

    def await_exporter(self, nodes, **members):
        """Returns the node that runs the export, and the others."""
        def lines():
            return [(node, line) for node in nodes for line in node.answer("exports")]
        wanted = dict(members, queueing=True).items()
        found, _ = wait_until(lambda: next((node for node, line in lines() if wanted <= line.items()), None),
                              LONGEST_S, lines)
        return found, [node for node in nodes if node is not found]

    def check(self, nodes):
        def count():
            return self.db.sql("SELECT count(*), count(DISTINCT payload::int) FROM out WHERE topic = 'n'")[0]
        self.await_exporter(nodes, backlog=0, state="running")
        wait_until(lambda: count()[1] == self.n_sent, 60, lambda: (count(), self.n_sent))
        self.await_exporter(nodes, backlog=0, dead_letters=0)
        assert count() == (self.n_sent, self.n_sent), count()


@test
@within(3 * LONGEST_S + OUTAGE_S)
def each_message_is_one_row_although_postgresql_stops_and_the_exporting_node_is_killed(db):
    with Site(db) as site:
        cluster.await_whole(site.nodes)
        victim, others = site.await_exporter(site.nodes, state="running")
        site.publish(site.nodes, MESSAGES * 30 // 100)
        db.stop()
        stopped = time.monotonic()
        site.publish(site.nodes, MESSAGES * 45 // 100)
        victim.kill()
        site.publish(others, MESSAGES * 2 // 100, qos=0)
        site.publish(others, MESSAGES * 3 // 100)
        site.await_exporter(others)
        site.publish(others, MESSAGES - site.n_sent)
        time.sleep(max(0, stopped + OUTAGE_S - time.monotonic()))
        db.start()
        site.check(others)
        figure("%d rows; the survivors needed at most %s MiB" % (site.n_sent, [one.peak_kib() >> 10 for one in others]))


@test
@within(240)
def a_frozen_exporter_that_wakes_up_and_one_that_stops_add_no_row(db):
    with Site(db, takeover_after="5s") as site:
        cluster.await_whole(site.nodes)
        victim, others = site.await_exporter(site.nodes, state="running")
        with contextlib.closing(db.driver.connect(db.url)) as holder:
            holder.cursor().execute("LOCK out")
            site.publish(site.nodes, 600)
            wait_until(lambda: db.sql("SELECT 1 FROM pg_locks WHERE NOT granted"), 30)
            victim.freeze()
        try:
            site.check(others)
        finally:
            victim.thaw()
        cluster.await_whole(site.nodes)
        site.publish(others, 100)
        site.check(site.nodes)
        leaver, rest = site.await_exporter(site.nodes)
        site.publish(others, 600)
        leaver.stop()
        site.check(rest)


@test
@within(480)
def four_threads_keep_rows_single_and_in_order_when_each_node_is_killed_and_one_is_frozen(db):
    db.sql("CREATE TABLE out (id uuid PRIMARY KEY, topic text, client_id text, payload jsonb, place serial)")

    def publish(clients):
        for client in clients:
            site.n_sent += 30
            flood(client, "n", (b"%d" % i for i in range(site.n_sent - 30, site.n_sent)))

    def fail_within_batches(victim, fail):
        clients = {node: [node.client("%s-%d" % (node.name, i)) for i in range(4)] for node in site.nodes}
        with contextlib.closing(db.driver.connect(db.url)) as holder:
            holder.cursor().execute("LOCK out")
            publish(sum(clients.values(), []))
            wait_until(lambda: len(db.sql("SELECT 1 FROM pg_locks WHERE NOT granted")) >= 4, 30)
            fail()
        del clients[victim]
        publish(sum(clients.values(), []))
        site.check(list(clients))

    with Site(db, threads=4, takeover_after="5s") as site:
        cluster.await_whole(site.nodes)
        for victim in site.nodes:
            site.await_exporter(site.nodes, state="running")
            fail_within_batches(victim, victim.kill)
            victim.start()
            cluster.await_whole(site.nodes)
        victim, _ = site.await_exporter(site.nodes, state="running")
        try:
            fail_within_batches(victim, victim.freeze)
        finally:
            victim.thaw()
        cluster.await_whole(site.nodes)
        site.check(site.nodes)
    for client, numbers in db.sql("SELECT client_id, array_agg(payload::int ORDER BY place) FROM out GROUP BY 1"):
        assert numbers == sorted(numbers), (client, numbers)


@test
@within(240)
def the_will_and_the_events_of_a_client_of_a_dead_node_are_exported_once(db):
    site = Site(db, ("will", "$SYS/brokers/+/clients/doomed/+"))
    for node in site.nodes:
        node.settings["client_events"] = True
    with site:
        cluster.await_whole(site.nodes)
        victim, others = site.await_exporter(site.nodes, state="running")
        client = victim.client("doomed", clean=False, properties={"session_expiry_interval": 600},
                               will=Will("will", b"gone", 1))
        client.subscribed("x", qos=1)
        wait_until(lambda: db.column("topic"), 30)
        victim.kill()
        wait_until(lambda: len(db.column("topic")) >= 3, 90, lambda: db.column("topic"))
        site.await_exporter(others, backlog=0)
        assert sorted(topic.split("/")[-1] for topic in db.column("topic")) == ["connected", "disconnected", "will"]


@test
@within(240)
def the_events_of_a_client_use_one_thread_whatever_its_node_is(db):
    db.sql("CREATE TABLE out (id uuid PRIMARY KEY, payload jsonb, writer int DEFAULT pg_backend_pid())")
    site = Site(db, ("$SYS/brokers/+/clients/+/+",), threads=4)
    for node in site.nodes:
        node.settings["client_events"] = True
    with site:
        cluster.await_whole(site.nodes)
        site.await_exporter(site.nodes, state="running")
        for node in site.nodes:
            for i in range(8):
                node.client("lamp%d" % i).disconnect()
        lamps = "FROM out WHERE payload->>'clientid' LIKE 'lamp_'"
        wait_until(lambda: db.sql("SELECT count(*) " + lamps) == [(48,)], 60)
        assert db.sql("SELECT count(DISTINCT writer) %s GROUP BY payload->>'clientid'" % lamps) == [(1,)] * 8
        assert db.sql("SELECT count(DISTINCT writer) " + lamps)[0][0] > 1


@test
@within(240)
def a_queue_that_the_chosen_node_does_not_fetch_is_reported(db):
    with Site(db) as site:
        cluster.await_whole(site.nodes)
        chosen, others = site.await_exporter(site.nodes, state="running")
        chosen.stop()
        keeper, _ = site.await_exporter(others, state="running")
        chosen.settings["plugins"].pop()
        chosen.start()
        wait_until(lambda: keeper.answer("exports")[0]["state"] == "standby", 60)
        site.publish([keeper], 1)

        def has_warned():
            keeper.reload()     # otherwise it searches once a minute
            return keeper.logged("out: its queue grows here")
        wait_until(has_warned, 30, keeper.log)
        wait_until(lambda: keeper.logged("out: the node %s lacks this export" % chosen.name), 90, keeper.log)
        assert not any(keeper.logged("the node %s lacks" % node.name) for node in others)


@test
@within(240)
def the_backlog_in_a_backup_reaches_the_node_that_exports_in_a_new_cluster(db):
    db.stop()
    with Site(db) as old:
        old.publish(old.nodes, 600)
        old.await_exporter(old.nodes, backlog=600)
        vibemqctl(old.nodes[0], "backup", db.dir + "/backup")
    db.start()
    with Site(db) as new:
        _, others = new.await_exporter(new.nodes, state="running")
        vibemqctl(others[0], "restore", db.dir + "/backup")
        new.n_sent = old.n_sent
        new.check(new.nodes)


run(empty_postgres)
