# SPDX-License-Identifier: Apache-2.0
"""dead_letters.py - what an export has given up is kept, shown, sent again and discarded

VMQ_DEAD_LETTERS sets the size of the test with a crash, such as 1000000.
"""
import contextlib
import json
import os
import re
import time

from lib import cluster, tiny
from lib import packet as p
from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.exports import Exporter, Hook, empty_postgres, flood
from lib.pair import Secured
from lib.tap import figure, run, test, within
from lib.verdicts import await_metrics, check_alerts
from lib.wait import wait_until
from lib.web import Broker

OUT = "$export/out"
MANY = int(os.environ.get("VMQ_DEAD_LETTERS", 3000))


def total(node, key="letters"):
    return sum(line.get(key, 0) for line in ask(node, "dead-letters"))


def await_letters(node, n):
    wait_until(lambda: total(node) == n, 90 + MANY // 500, lambda: ask(node, "dead-letters"))


def shown(node, of=OUT, **arguments):
    return ask(node, "dead-letters-show", of=of, **arguments)


def resend(node, of=OUT):
    wait_until(lambda: all("error" not in line for line in ask(node, "dead-letters-resend", of=of)), 60,
               lambda: ask(node, "dead-letters-resend", of=of))


def counter(node, name):
    return next(line["value"] for line in ask(node, "counters") if line["counter"] == "vibemq_" + name)


def numbers(first, end, padding=0):
    return [b"%d" % i + b" " * padding for i in range(first, end)]


def with_source(node):
    node.settings["plugins"].append({"name": "gives_up", "file": tiny.path("gives_up")})
    return node


def give_up(node, count, of=OUT, size=0, expiry=0):
    for first in range(0, count, 50000):
        assert not ask(node, "give-up", of=of, count=min(count - first, 50000), size=size, expiry=expiry)


def limit_queue(node, n, of=OUT):
    node.settings.setdefault("limits", {})["clients"] = [{"client_id": of, "max_queued_messages": n}]
    node.reload()


def forbid_most(db):
    """Every eleventh row passes, because an export stops after many refusals in a row."""
    wait_until(lambda: db.sql("SELECT to_regclass('out')")[0][0], 60)
    db.sql("ALTER TABLE out ADD CONSTRAINT few CHECK (payload::int % 11 = 0)")


def await_rows(db, n):
    def count():
        return db.sql("SELECT count(*), count(DISTINCT payload) FROM out")[0]
    wait_until(lambda: count() == (n, n), 90, count)


@contextlib.contextmanager
def refused(n, limits=None, **options):
    with Hook() as hook:
        hook.always(422)
        broker = Exporter(persists=True, webhook=hook.url, topics=["a"], **options)
        if limits:
            broker.settings["limits"] = limits
        with broker:
            for i, payload in enumerate(numbers(0, n)):
                broker.send(payload)
                broker.await_line(dead_letters=i + 1, backlog=0)
            yield broker, hook


@test
@within(300)
def rows_that_a_constraint_has_refused_outlast_a_restart_and_a_failover_and_are_written_once():
    with empty_postgres(None) as db:
        site = Secured(secured=True)
        for node in site.nodes:
            node.settings["plugins"] += [
                {"name": "persist", "path": os.path.join(node.dir, "journal")},
                {"name": "export", "to": [{"name": "out", "topics": ["a"], "postgresql": db.url}]}]

        def find_holder():
            cluster.await_whole(site.nodes)
            await_letters(site.nodes[0], 1000)
            return next(node for node in site.nodes if node.answer("dead-letters"))

        with site:
            cluster.await_whole(site.nodes)
            forbid_most(db)
            flood(site.nodes[0].client(""), "a", numbers(0, 1100, 5000))
            holder = find_holder()
            wait_until(lambda: not any(line.get("backlog") for line in ask(holder, "exports")), 60)
            ids = [line["id"] for line in shown(holder, count=1000)]
            holder.stop()
            holder.start()
            holder = find_holder()
            holder.kill()
            others = [node for node in site.nodes if node is not holder]
            for node in others:
                wait_until(lambda: [line.get("id") for line in shown(node, count=1000)] == ids, 90)
            db.sql("ALTER TABLE out DROP CONSTRAINT few")
            resend(others[0])
            await_letters(others[1], 0)
            await_rows(db, 1100)
            assert set(ids) < {str(one).replace("-", "") for one in db.column("id")}


@test
@within(240 + MANY // 200)
def resending_keeps_to_the_quota_and_loses_nothing_in_a_crash():
    with empty_postgres(None) as db, with_source(Exporter(persists=True, postgresql=db.url, batch_size=200)) as broker:
        broker.await_line(state="running")
        give_up(broker, MANY, size=6000000 // MANY)
        wait_until(lambda: counter(broker, "sealed_messages") > 0, 60)
        limit_queue(broker, MANY // 10)
        with contextlib.closing(db.driver.connect(db.url)) as holder:
            holder.cursor().execute("LOCK out")
            resend(broker)
            wait_until(lambda: ask(broker, "client", client=OUT)[0]["queued"] >= MANY // 20, 60)
            assert total(broker, "resending") > MANY // 2 and broker.line()["dropped"] == 0
            broker.kill()
        broker.start()
        began = time.monotonic()
        resend(broker)
        await_letters(broker, 0)
        await_rows(db, MANY)
        figure("%d letters in %.1f s and %d MiB" % (MANY, time.monotonic() - began, broker.peak_kib() >> 10))


@test
@within(120)
def letters_that_fail_again_come_back_once_and_can_be_discarded():
    with refused(5) as (broker, hook):
        ids = [line["id"] for line in shown(broker)]
        assert ids == [json.loads(one.body)["id"] for one in hook.requests]
        assert counter(broker, "dead_letters") == 5
        resend(broker)
        broker.await_line(dead_letters=10, backlog=0)
        assert total(broker, "resending") == 0 and [line["id"] for line in shown(broker)] == ids
        assert "single quotes" in shown(broker, "/out")[0]["error"] and "count" in shown(broker, count=0)[0]["error"]
        assert ids[4] in vibemqctl(broker, "dead-letters", "show", OUT)
        vibemqctl(broker, "dead-letters", "discard", OUT)
        assert counter(broker, "dead_letters") == counter(broker, "dead_letters_dropped_total") == 0
        broker.kill()
        assert not shown(broker.start())


@test
@within(120)
def their_queue_is_no_client_but_is_found_by_its_name():
    with refused(2) as (broker, _):
        for is_restarted in False, True:
            if is_restarted:
                broker.stop()
                broker.start().await_line(state="running")
            wait_until(lambda: counter(broker, "sessions") == 1, 60, lambda: ask(broker, "clients"))
            for command in "clients", "find":
                assert [line["client"] for line in ask(broker, command) if "client" in line] == [OUT], command
            name, = (line["queue"] for line in ask(broker, "queues") if line.get("kind") == "dead letters")
            for command, client in ("client", name), ("clients", name), ("clients", "$dead-letters/*"):
                assert ask(broker, command, client=client)[0]["queued"] == 2, (command, client)
        assert ask(broker, "queues")[0]["of"] == OUT
        table = vibemqctl(broker, "queues")
        assert "\n" + "dead letters of " + OUT in table and name not in table, table
        assert ask(broker, "kick", client=name, end_session=True)[0]["session_ended"]
        assert total(broker) == 0 and ask(broker, "status")[0]["sessions"] == 1


def values_in(node, queue, **arguments):
    return [line["value"] for line in ask(node, "queue-show", queue=queue, values=True, **arguments)]


@test
@within(120)
def the_name_in_the_table_means_all_queues_of_that_owner():
    group = "$share/a b/jobs/#"
    with with_source(with_control(Daemon({"workers": 1, "plugins": []}))) as broker:
        give_up(broker, 2, group)
        with with_source(with_control(Daemon({"plugins": []}))) as other:
            give_up(other, 3, group)
            give_up(other, 1)
            vibemqctl(other, "backup", other.dir + "/backup")
            vibemqctl(broker, "restore", other.dir + "/backup", "--merge")
        name = "dead letters of " + group
        assert vibemqctl(broker, "queues").count("\n" + name + "  ") == 2
        for command, key in ("queues", "queue"), ("clients", "client"), ("client", "client"):
            assert sum(key in line for line in ask(broker, command, **{key: name})) == 2, command
        assert len(values_in(broker, name)) == 5 and not values_in(broker, name, mount_point="")
        assert sorted(line["purged"] for line in ask(broker, "queue-purge", queue=name)) == [2, 3]
        assert len(ask(broker, "kick", client=name, end_session=True)) == 2
        await_letters(broker, 1)


@test
@within(120)
def a_client_with_the_name_in_the_table_comes_first():
    name = "dead letters of " + OUT
    with refused(2) as (broker, _):
        client = broker.client(name, version=4, clean=False)
        client.subscribed("b", qos=1)
        client.disconnect()
        broker.client().published("b", b"own", 1)
        wait_until(lambda: values_in(broker, name) == ["own"])
        assert values_in(broker, name, mount_point="$inside") == ["0", "1"]
        assert [line["kind"] for line in ask(broker, "queue-purge", queue=name)] == ["session"]
        assert [line["client"] for line in ask(broker, "kick", client=name, end_session=True)] == [name]
        assert values_in(broker, name) == ["0", "1"]


@test
@within(120)
def at_the_quota_of_the_export_the_oldest_go():
    with refused(7, {"clients": [{"client_id": OUT, "max_queued_messages": 4}]}) as (broker, _):
        assert [line["value"] for line in shown(broker, values=True)] == list("3456")
        assert counter(broker, "dead_letters_dropped_total") == 3 and broker.logged("dead letters of .* are dropped")


@test
@within(120)
def those_of_a_removed_export_stay_and_change_no_verdict():
    with refused(3) as (broker, hook):
        broker.change(name="other")
        wait_until(lambda: not ask(broker, "client", client=OUT)[0]["connected"], 60)
        assert "no node runs this export" in ask(broker, "dead-letters-resend", of=OUT)[0]["error"]
        assert total(broker) == 3 and not broker.line() and ask(broker, "health")[0]["health"] == "healthy"
        hook.always(200)
        broker.exports.append(dict(broker.export, name="out"))
        broker.reload()
        resend(broker)
        broker.await_line(exported=3, backlog=0)
        assert hook.payloads() == list("012") and broker.line("other")["exported"] == 0


@test
@within(120)
def a_backup_has_them():
    with refused(3) as (broker, hook), Exporter(persists=True, webhook=hook.url, topics=["a"]) as new:
        path = os.path.join(broker.dir, "backup")
        vibemqctl(broker, "backup", path)
        vibemqctl(new, "restore", path)
        hook.always(200)
        resend(new)
        wait_until(lambda: hook.payloads() == list("012"), 60, hook.payloads)


@test
@within(120)
def clients_can_neither_forge_nor_take_them():
    with refused(2) as (broker, _):
        name, = (line["queue"] for line in ask(broker, "queues") if line.get("kind") == "dead letters")
        for is_clean in (False, True):
            client = broker.client(name, clean=is_clean, properties={"session_expiry_interval": 600})
            client.subscribed("$dead-letters/#", qos=1)
            client.expect_quiet()
            client.disconnect()
        for topic in (name, "$dead-letters/out"):
            broker.client("").published(topic, b"forged", 1)
        broker.stop()
        assert [line["value"] for line in shown(broker.start(), values=True)] == ["0", "1"]


@test
@within(120)
def a_reason_that_quotes_a_payload_is_shown_only_with_payloads():
    with refused(0) as (broker, hook):
        hook.answer = lambda request: (422, b'\xff\x01 "top-secret" is wrong')
        broker.send(b'"top-secret"')
        broker.await_line(dead_letters=1, backlog=0)
        broker.stop()
        line, = shown(broker.start(), values=True)
        assert "top-secret" in line["reason"] and line["topic"] == "a" and 600000 < line["expires_after_s"] <= 604801
        name = ask(broker, "queues")[0]["queue"]
        for lines in (shown(broker), ask(broker, "queue-show", queue=name), ask(broker, "client", client=name)):
            assert lines and "top-secret" not in str(lines), lines


@test
@within(120)
def the_api_needs_the_rights_to_payloads_and_to_changes():
    with Hook() as hook:
        hook.always(422)
        broker = Broker()
        reader, admin = broker.add_token("reader", "read"), broker.add_token("admin", "read", "change", "payloads")
        broker.settings["plugins"].append({"name": "export", "to": [{"name": "out", "webhook": hook.url}]})
        with broker:
            broker.client().published("a", b"top-secret", 1)
            wait_until(lambda: "\nvibemq_dead_letters 1\n" in broker.ask("/metrics", token=reader)[1], 60)
            path = "/api/v1/dead-letters-show?of=" + OUT
            assert [item.get("value") for item in json.loads(broker.ask(path, token=reader)[1])["items"]] == [None]
            assert broker.ask(path + "&values=true", token=reader)[0] == 403
            assert "top-secret" in broker.ask(path + "&values=true", token=admin)[1]
            for verb in ("resend", "discard"):
                assert broker.ask("/api/dead-letters-%s?of=%s" % (verb, OUT), "POST", reader)[0] >= 400
            assert broker.lines("dead-letters-discard", "POST", admin, of=OUT)[0]["discarded"] == 1


@test
@within(120)
def alerts_fire_days_before_the_first_one_expires_even_if_it_is_in_a_segment():
    broker = with_source(with_control(Broker(has_token=True)))
    broker.settings["plugins"].append({"name": "persist", "path": os.path.join(broker.dir, "journal")})
    broker.settings["limits"] = {"health_dead_letters": 0}

    def expiries():
        return {line["of"]: line.get("expires_after_s", 0) // 3600 for line in ask(broker, "dead-letters")}
    with broker:
        give_up(broker, 95, expiry=7 * 86400)
        metrics = await_metrics(broker, 'vibemq_dead_letters_waiting{of="$export/out"} 95')
        check_alerts(broker, metrics)
        check_alerts(broker, metrics, "VibemqDeadLettersWait", minutes=16)
        give_up(broker, 1, "$export/lasting")
        give_up(broker, 1, "$export/long", expiry=2 * 86400)
        give_up(broker, 3000, "$export/long", size=3000, expiry=7 * 86400)
        wait_until(lambda: counter(broker, "sealed_messages") > 0, 60)
        broker.stop()
        broker.start()
        wait_until(lambda: expiries() == {OUT: 167, "$export/lasting": 0, "$export/long": 47}, 30, expiries)
        check_alerts(broker, await_metrics(broker, 'expiry_seconds{of="$export/long"}'), "VibemqDeadLettersExpire")


@test
@within(120)
def health_tells_before_and_after_they_expire():
    def causes():
        return [line["cause"] for line in ask(broker, "health") if line.get("cause")]

    with with_source(with_control(Daemon({"plugins": []}))) as broker:
        give_up(broker, 1, "$export/long", expiry=3600)
        give_up(broker, 1, "$export/lasting")
        give_up(broker, 1, "$export/discarded")
        ask(broker, "dead-letters-discard", of="$export/discarded")
        await_letters(broker, 2)
        assert causes() == []

        def is_warned():
            give_up(broker, 1, expiry=4)
            wait_until(lambda: "dead_letters_expire" in causes() or total(broker) == 2, 60)
            return "dead letters of the export out will soon expire" in str(ask(broker, "health"))
        wait_until(is_warned, 60, causes)
        wait_until(lambda: causes() == ["messages_lost"], 60, causes)
        assert "the dead letters of $export/out were lately dropped" in ask(broker, "health")[0]["reason"]


@test
@within(120)
def they_expire_in_memory_and_on_disk():
    with Hook() as hook, with_source(Exporter(persists=True, webhook=hook.url, dead_letter_expiry="1s")) as broker:
        hook.always(422)
        broker.send(b"1")
        broker.await_line(dead_letters=1, backlog=0)
        give_up(broker, 3, "$export/few", expiry=1)
        give_up(broker, 3000, size=3000, expiry=2)
        give_up(broker, 1, "$export/few", expiry=3600)
        await_letters(broker, 1)
        assert counter(broker, "dead_letters_expired_total") == 3004 and broker.logged("dead letters of .* expired")
        give_up(broker, 3, expiry=2)
        broker.kill()
        await_letters(broker.start(), 1)


@test
@within(240)
def they_leave_with_their_node_and_reach_an_export_or_a_group_on_another_one():
    group, site = "$share/pool/a", Secured(secured=True)
    with empty_postgres(None) as db:
        for node in map(with_source, site.nodes):
            node.settings["plugins"].append(
                {"name": "export", "to": [{"name": "out", "topics": ["a"], "postgresql": db.url, "batch_size": 5}]})
        with site:
            cluster.await_whole(site.nodes)
            leaver, *rest = site.nodes
            for node in site.nodes:
                give_up(node, 100, group)
            for node, n in zip(site.nodes, (0, 200, 400)):      # each node numbers its own letters
                give_up(node, n, "$export/unused")
                give_up(node, 200)
            leaver.stop()
            await_letters(rest[0], 1500)
            wait_until(lambda: len(ask(rest[0], "queue-show", queue="dead letters of " + group, count=100)) == 300, 60)
            assert all("no member" in line["error"] for line in ask(rest[0], "dead-letters-resend", of=group))
            for node in rest:
                limit_queue(node, 40)
            resend(rest[0])
            await_rows(db, 600)
            member, other = rest[0].client("member"), rest[0].client("other")
            member.subscribed(group, qos=1)
            for name in ("a", "$share/other/a"):
                other.subscribed(name, qos=1)
            wait_until(lambda: sum(line.get("dead_letters_waiting", 0) for line in ask(rest[1], "groups")) == 300, 60,
                       lambda: ask(rest[1], "groups"))
            assert re.search(r"pool/a .* 300$", vibemqctl(rest[1], "groups"), re.M), vibemqctl(rest[1], "groups")
            resend(rest[1], group)
            jobs = []
            while len(jobs) < 300:
                jobs.append(member.receive(60))
                member.send(p.ack(p.PUBACK, 5, jobs[-1].id))
            assert sorted(job.payload for job in jobs) == sorted(3 * numbers(0, 100))
            await_letters(rest[0], 600)
            await_rows(db, 600)
            other.expect_quiet()


run()
