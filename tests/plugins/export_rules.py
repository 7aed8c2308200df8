# SPDX-License-Identifier: Apache-2.0
"""export_rules.py - exports with a query, the target republish, and the command export try"""
import json
import os
import re
import signal
import subprocess

from lib import packet as p
from lib.control import ask, vibemqctl
from lib.exports import Exporter, Hook, Kafka, flood, listen, republisher
from lib.tap import PATIENCE, run, test, within
from lib.wait import wait_until
from lib.web import Broker, call

NUMBERS = json.dumps([0] * 20000).encode()
SLOW = "SELECT count(*) AS n FROM message, json_each(data) a, json_each(data) b, json_each(data) c"
# This one fills the heap slowly, so other queries find it full. On a slow machine it runs out of CPU time first.
LARGE = "SELECT count(DISTINCT key || payload) AS n FROM message, json_each(data)"
LARGE_AT_ONCE = "SELECT length(max(%s'')) AS n FROM message" % ("hex(hex(hex(payload))), " * 10)


def sql(text):
    """For a string of YAML in double quotes."""
    return json.dumps(text)[1:-1]


def check_config(others=(), **options):
    broker = Exporter(**options)
    broker.exports.extend(others)
    done = subprocess.run([broker.binary, "--check-config", "-c", broker.write_settings()], text=True,
                          env=dict(os.environ, VMQ_PLUGIN_DIR=broker.plugin_dir), timeout=60 * PATIENCE,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    broker.close()
    return done.returncode, done.stdout


# ---- the configuration


@test
def mistakes_are_named_with_their_place(hook):
    loop = [{"name": "hook", "topics": ["b"], "webhook": hook.url, "dead_letter_topic": "c"},
            {"name": "back", "topics": ["c"], "republish": "a"}]
    for options, words in (
            ({"webhook": hook.url, "select": sql("SELECT topic,\ntpic FROM message")},
             r"select: no such column: tpic \(in line 2 of the query\)"),
            ({"webhook": hook.url, "headers": ["X-Key: 1"], "select": sql('SELECT 1 AS "header:x-key"')},
             "sets itself"),
            ({"influx": hook.url, "select": sql('SELECT 1 AS "header:a"')}, "only for Kafka"),
            ({"webhook": hook.url, "select": "SELECT id FROM message WHERE payload > 80"},
             r"select: .*write number\(payload\)"),
            ({"republish": "#"}, "must not begin"), ({"republish": "$SYS/a"}, "must not begin"),
            ({"republish": "b", "topics": ["a"], "username": "u"}, "not for republish"),
            ({"republish": "b/#", "topics": ["a"]}, "out_topic"), ({"republish": "b"}, r"loop \(out -> out\)"),
            ({"republish": "b", "topics": ["a"], "others": loop}, r"loop \(out -> hook -> back -> out\)")):
        status, text = check_config(**options)
        assert status != 0 and re.search(r"vibemqd.yaml:\d+:\d+: .*" + words, text), text


@test
def likely_mistakes_cause_warnings(_):
    for options, words in (({"topics": ["$SYS/brokers/+/clients/+/+"], "republish": "online/+"}, "level 2 .* with #"),
                           ({"select": "SELECT topic FROM message WHERE data->'n' > '3';"}, "compare with ->>"),
                           ({"topics": ["in/#"], "republish": "out/+/+"}, None)):
        status, text = check_config(**{"topics": ["in/+"], "republish": "out/+", **options})
        assert status == 0 and (re.search(words, text) if words else "warn" not in text.lower()), text


# ---- queries


@test
def a_query_sets_the_body_and_headers_of_a_request(hook):
    select = sql("""SELECT data->'n' AS n, 'x/' || topic AS out_topic, data->'h' AS "header:X-Unit",
                    data->>'t' AS "header:content-type" FROM message WHERE data->>'n' > 0""")
    with Exporter(webhook=hook.url, select=select) as broker:
        next_letter = broker.watch_dead_letters()
        bad = b'{"n":3,"h":"a\\r\\nX-Forged: 1"}'
        broker.send(b'{"n":1.50,"h":"K","t":"a/b"}', b'{"n":0}', bad, b'{"n":4,"h":""}')
        broker.await_line(exported=2, skipped=1, query_failures=1, dead_letters=1, backlog=0)
        seen = [(one.body, one.headers["mqtt-topic"], one.headers["X-Unit"], one.headers.get_all("Content-Type"))
                for one in hook.requests]
        assert seen == [(b'{"n":1.50}', "x/a", "K", ["a/b"]), (b'{"n":4}', "x/a", "", ["application/json"])], seen
        assert next_letter()["message"]["payload"] == bad.decode()
        broker.change(format="event")
        broker.send(b'{"n":5}')
        broker.await_line(exported=3)
        assert json.loads(hook.requests[2].body)["payload"] == '{"n":5}'


@test
def a_query_sets_the_key_and_headers_of_a_record(_):
    select = sql('SELECT data->\'k\' AS out_key, \'new\' AS out_topic, qos AS "header:q" FROM message')
    with Kafka() as kafka, Exporter(kafka=kafka.brokers, select=select) as broker:
        broker.send(b'{"k":"one"}', b"2")
        broker.await_line(exported=2)
        seen = sorted((one["key"], one["payload"], one["headers"][2:]) for one in kafka.records("out"))
        assert seen == [("device", "2", ["topic", "new", "q", "1"]),
                        ("one", '{"k":"one"}', ["topic", "new", "q", "1"])], seen


@test
def the_backlog_and_dead_letters_get_the_query_of_the_last_good_reload(hook):
    hook.always(503)
    with Exporter(webhook=hook.url, select="SELECT data->'a' AS out_payload FROM message", max_refusals=1) as broker:
        broker.send(*[b'{"a":0,"b":%d}' % i for i in range(3)], *[b'{"b":%d}' % i for i in range(3, 6)])
        broker.await_line(dead_letters=3, state="retrying")
        broker.change(select="SELECT data->'b' AS out_payload FROM message")
        broker.export["select"] = "SELECT nonsense FROM message"
        broker.write_settings()
        assert "no such column" in vibemqctl(broker, "reload", status=1)
        hook.always(200)
        broker.await_line(exported=3)
        vibemqctl(broker, "dead-letters", "resend", "$export/out")
        broker.await_line(exported=6, backlog=0)
        assert hook.events() == list(range(6)), hook.events()


@test
def a_wrong_comparison_stops_neither_a_start_nor_a_reload_and_loses_nothing(hook):
    def await_health(words):
        wait_until(lambda: words in str(ask(broker, "health")), 25, lambda: ask(broker, "health"))

    select = "SELECT payload AS out_payload FROM message WHERE %s"
    with Exporter(webhook=hook.url, topics=["a"], select=select % "payload > 80", max_refusals=1) as broker:
        assert broker.logged(r"out: its messages become dead letters .*write number\(payload\)")
        await_health("the query of the export out is wrong")
        wait_until(lambda: ask(broker, "health")[0]["cause"] == "export", 25, broker.log)   # It may not be ready yet.
        assert "would become a dead letter" in vibemqctl(broker, "export", "try", "out", "--topic=a", status=1)
        broker.send(b"9", b"95")
        broker.await_line(dead_letters=2, backlog=0)

        broker.exports.append({"name": "other", "topics": ["b"], "republish": "c"})
        broker.export["select"] = select % "topic = 'a/#'"
        broker.write_settings()
        vibemqctl(broker, "reload")
        broker.await_line("other", queueing=True)
        broker.send(b"96")
        broker.await_line(dead_letters=3, exported=0, skipped=0, backlog=0)

        broker.change(select=select % "number(payload) > 80")
        assert "is wrong" not in str(ask(broker, "health"))
        vibemqctl(broker, "dead-letters", "resend", "$export/out")
        broker.await_line(exported=2, skipped=1, dead_letters_waiting=0)
        assert hook.events() == [95, 96], hook.events()


@test
def a_target_that_refuses_an_output_leaves_the_original_as_the_dead_letter(hook):
    hook.always(422)
    with Exporter(webhook=hook.url, select="SELECT 'new' AS out_topic, 1 AS n") as broker:
        next_letter = broker.watch_dead_letters()
        broker.send(b"old")
        message = next_letter()["message"]
        assert (message["topic"], message["payload"]) == ("a", "old"), message
        broker.await_line(dead_letters=1, query_failures=0)


@test
def only_a_query_that_skips_its_first_thousand_messages_is_reported(hook):
    with Exporter(webhook=hook.url, select="SELECT topic FROM message WHERE payload = '1'") as broker:
        broker.send(*[b"0"] * 999, b"1", *[b"0"] * 1001)
        broker.await_line(skipped=2000, exported=1)
        assert not broker.logged("skipped all")
        broker.change(select="SELECT topic FROM message WHERE payload = '2'")
        broker.send(*[b"1"] * 2500)
        broker.await_line(skipped=4500)
        assert broker.log().count("skipped all") == 1


@test
@within(120)
def a_query_that_exceeds_its_limits_harms_no_other_export(hook):
    broker = Exporter(webhook=hook.url, topics=["big"], select=LARGE)
    broker.exports += [{"name": "slow", "webhook": hook.url, "topics": ["slow"], "select": SLOW},
                       {"name": "huge", "webhook": hook.url, "topics": ["huge"], "select": LARGE_AT_ONCE},
                       {"name": "good", "topics": ["good"], "republish": "out",
                        "select": "SELECT length(hex(payload)) AS n FROM message"}]
    with broker:
        broker.send(NUMBERS, topic="slow")
        broker.send(*[NUMBERS] * 8, topic="big")
        broker.send(b"x" * 1000000, topic="huge")
        n = 0
        while broker.line()["dead_letters"] < 8:
            broker.send(*[b"x" * 500000] * 5, topic="good")
            n += 5
            broker.await_line("good", exported=n, dead_letters=0)
        broker.await_line("slow", dead_letters=1)
        broker.await_line("huge", dead_letters=1)
        for name, reason in (("out", "has exceeded"), ("huge", "of memory"), ("slow", "of CPU time")):
            assert reason in broker.line(name)["last_dead_letter"], broker.line(name)


@test
@within(120)
def slow_queries_do_not_hold_up_outputs_that_are_ready(hook):
    """Sending gets as much time as the rule, so the requests need far fewer turns than there are slow messages."""
    hook.always(503)
    with Exporter(webhook=hook.url) as broker:
        broker.send(*[b"[1]"] * 10, *[NUMBERS] * 20)
        broker.await_line(backlog=30, state="retrying")
        hook.answer = lambda request: (200 if request.body == b'{"n":1}' else 503, b"")
        broker.change(select=SLOW)
        wait_until(lambda: hook.events().count({"n": 1}) == 10, 100)
        assert broker.line()["query_failures"] < 20


@test
def a_stop_interrupts_a_query_and_keeps_its_message(hook):
    with Exporter(True, webhook=hook.url, select=SLOW) as broker:
        broker.send(*[NUMBERS] * 100)
        broker.stop()
        broker.export["select"] = "SELECT json_array_length(data) AS out_payload FROM message"
        broker.start()
        broker.await_line(backlog=0)
        assert hook.events() == [20000] * (100 - broker.line()["dead_letters_waiting"]) and hook.events()


# ---- republish


@test
def messages_are_republished_in_order_beyond_the_receive_maximum(_):
    broker = republisher(True, select="SELECT 1 AS out_qos")
    broker.settings["limits"] = {"receive_maximum": 7, "max_queued_messages": 10000}
    with broker:
        client = listen(broker)
        flood(broker.client("device"), "in/a", (b"%d" % i for i in range(500)), qos=0)
        for i in range(500):
            client.taken("out/a", b"%d" % i, qos=1)
        broker.await_line(exported=500, backlog=0, failures=0)


@test
def large_outputs_wait_for_room_in_the_connection(_):
    with republisher(select="SELECT 0 AS out_qos") as broker:
        broker.send(*[b"x" * 900000] * 12, topic="in/a")
        broker.await_line(exported=12, backlog=0, failures=0)


@test
def a_query_sets_qos_and_retain_and_can_clear_a_topic(_):
    select = "SELECT data->'q' AS out_qos, 1 AS out_retain, data->>'v' AS out_payload FROM message"
    with republisher(select=select) as broker:
        client, device = listen(broker), broker.client("device")
        for qos, payload, expected in ((2, b'{"v":"x"}', 1), (0, b'{"v":"x"}', 0), (0, b'{"v":"x","q":1}', 1),
                                       (1, b'{"v":"x","q":0}', 0)):
            device.published("in/a", payload, qos)
            client.taken("out/a", b"x", qos=expected)
        assert [line["topic"] for line in ask(broker, "retained", filter="out/#")] == ["out/a"]
        device.published("in/a", b'{"v":""}', 1)
        client.taken("out/a", b"")
        assert ask(broker, "retained", filter="out/#") == []


@test
def an_output_that_the_broker_cannot_take_becomes_a_dead_letter(_):
    broker = republisher(republish="out/#", select="""SELECT 'out/' || (data->>'t') AS out_topic,
        data->'r' AS out_retain, replace(data->>'v', 'x', 'xxxx') AS out_payload FROM message""".replace("\n", ""))
    broker.settings["limits"] = {"max_packet_size": "4KiB", "retained_available": False, "max_topic_levels": 3}
    with broker:
        client, next_letter = listen(broker), broker.watch_dead_letters()
        for message, words in (({"v": "x" * 1100}, "max_packet_size"), ({"r": 1}, "retained_available"),
                               ({"t": "a/b/c"}, "max_topic_levels")):
            payload = json.dumps({"t": "a", "v": "1", **message})
            broker.send(payload.encode(), topic="in/a", qos=0)
            assert words in next_letter()["reason"]
            assert words in ask(broker, "export-try", export="out", topic="in/a", payload=payload)[0]["error"]
        broker.send(b'{"t":"a","v":"good"}', topic="in/a")
        client.taken("out/a", b"good")
        broker.await_line(exported=1, dead_letters=3, failures=0, backlog=0)


@test
def a_new_query_repeats_and_loses_no_republished_message(_):
    broker = republisher(True, select="SELECT data AS n, 0 AS version FROM message")
    broker.settings["limits"] = {"max_queued_messages": 10000}
    with broker:
        client, device = listen(broker), broker.client("device")
        for version in range(1, 6):
            broker.export["select"] = "SELECT data AS n, %d AS version FROM message" % version
            broker.write_settings()
            device.send(b"".join(p.publish(5, "in/a", b"%d" % (version * 900 + i), 1, i + 1) for i in range(900)))
            broker.signal(signal.SIGHUP)
            for _ in range(900):
                device.expect(p.PUBACK)
            wait_until(lambda n=version: broker.log().count("reloaded\n") == n, 10, broker.log)
        device.published("in/a", b"5400", 1)
        seen = [json.loads(client.acknowledged(client.expect(p.PUBLISH)).payload) for _ in range(4501)]
        assert [one["n"] for one in seen] == list(range(900, 5401))
        versions = [one["version"] for one in seen]
        assert versions == sorted(versions) and versions[-1] == 5


@test
def a_repeat_has_the_same_identifier_at_the_end_of_a_chain(hook):
    """The same backlog is restored into two brokers, as if a crash had repeated it."""
    hook.always(503)
    with Exporter(webhook=hook.url, topics=["in/+"]) as old:
        old.send(b"1", b"2", topic="in/a")
        old.await_line(backlog=2)
        vibemqctl(old, "backup", old.dir + "/backup")
        ids = []
        for _ in range(2):
            with Hook() as target:
                new = republisher(True)
                new.exports += [{"name": name, "topics": ["out/+"], "republish": "end"} for name in "ab"]
                new.exports.append({"name": "end", "topics": ["end"], "webhook": target.url})
                with new:
                    vibemqctl(new, "restore", old.dir + "/backup")
                    new.await_line("end", exported=4)
                    ids.append({event["id"] for event in target.events()})
                    forged = [("vibemq-id", "0" * 32)]
                    new.client("$export/a").published("end", b"3", 1, properties={"user_property": forged})
                    new.await_line("end", exported=5)
                    assert not target.events()[-1]["id"].startswith("0" * 16)
        assert ids[0] == ids[1] and len(ids[0]) == 4, ids


@test
def a_restored_backlog_is_republished_after_its_subscribers_are_restored(hook):
    hook.always(503)
    with Exporter(webhook=hook.url, topics=["in/+"]) as old, republisher(True) as new:
        for i in range(600):
            client = old.client("c%d" % i, version=4, clean=False)
            client.subscribed("out/a", qos=1)
            client.disconnect()
        old.send(b"1", topic="in/a")
        vibemqctl(old, "backup", old.dir + "/backup")
        vibemqctl(new, "restore", old.dir + "/backup")
        new.await_line(exported=1, backlog=0)
        new.await_idle()
        assert [line["queued"] for line in ask(new, "clients", client="c*")] == [1] * 600


@test
def few_outputs_are_made_while_the_target_is_down(hook):
    hook.always(503)
    with Exporter(webhook=hook.url, select="SELECT payload FROM message WHERE payload != 'skip'") as broker:
        broker.send(*[b"x" * 100000] * 30, b"skip")
        broker.await_line(backlog=31, state="retrying")
        n = broker.line()["failures"]
        wait_until(lambda: broker.line()["failures"] > n + 1, 20)
        assert broker.line()["skipped"] == 0
        hook.always(200)
        broker.await_line(exported=30, skipped=1, backlog=0)


# ---- export try


@test
def a_trial_shows_what_would_be_sent_and_sends_nothing(hook):
    broker = republisher(select=sql('SELECT clientid, username, qos, retain, properties, 1 AS "header:a" FROM message'))
    broker.exports += [{"name": "hook", "topics": ["a"], "webhook": hook.url},
                       {"name": "line", "topics": ["a"], "influx": hook.url + "x"},
                       {"name": "rows", "topics": ["a"], "postgresql": "host=/nowhere", "columns": [{"name": "n"}]}]
    with broker:
        client = listen(broker)
        lines = ask(broker, "export-try", export="out", topic="in/a", client="c", user="u", qos=2, retain=True,
                    user_properties="k=v")
        assert lines[0].items() >= {"result": "sent", "topic": "out/a", "qos": 1, "retain": False}.items(), lines
        assert json.loads(lines[0]["payload"]) == {"clientid": "c", "username": "u", "qos": 2, "retain": 1,
                                                   "properties": {"k": "v"}}
        assert [line["name"] for line in lines[1:]] == ["a", "vibemq-id", "vibemq-hops"]

        def tried(name, *more, status=0):
            return vibemqctl(broker, "export", "try", name, "--topic=a", '--payload={"n":1}', *more, status=status)
        assert '"event":"message.publish"' in tried("hook")
        assert re.search(r'(?m)^payload +{"m":2}$', tried("hook", "--select=SELECT data->>'n' + 1 AS m FROM message"))
        assert re.search("payload base64 +/w==", tried("hook", "--select", "SELECT x'ff' AS out_payload"))
        assert "skipped" in tried("hook", "--select", "SELECT 1 AS a WHERE 0")
        assert "line,topic=a n=1 " in tried("line") and re.search(r"(?m)\bn +1$", tried("rows"))
        assert "no such column" in tried("hook", "--select", "SELECT x", status=1)
        assert "dead letter: the column out_topic is NULL" in tried("hook", "--select", "SELECT NULL AS out_topic",
                                                                    status=1)
        assert "no such export" in tried("other", status=1)
        lines = ask(broker, "export-try", export="hook", topic="$SYS/brokers/n/clients/c/connected",
                    payload='{"clientid":"c"}', select="SELECT event, clientid FROM message")
        assert lines[0]["payload"] == '{"event":"client.connected","clientid":"c"}', lines
        assert "does not get messages" in lines[1]["warning"]
        client.expect_quiet()
        assert broker.line("hook")["exported"] == 0 and not [one for one in hook.requests if one.body]


@test
def a_trial_needs_the_rights_to_change_and_to_read_payloads(hook):
    broker = Broker(has_token=True)
    tokens = {rights: broker.add_token("-".join(rights), *rights)
              for rights in (("change",), ("payloads",), ("change", "payloads"))}
    broker.settings["plugins"].append({"name": "export", "to": [
        {"name": "out", "webhook": hook.url, "select": "SELECT topic FROM message WHERE 0"}]})
    with broker:
        for rights, token in tokens.items():
            status, answer = call(broker, "/api/v1/export-try", {"export": "out", "topic": "a"}, token=token)
            assert status == (200 if len(rights) == 2 else 403), (rights, status, answer)
            text = broker.ask("/api/export-try?export=out&topic=a", token=token)[1]
            assert ("skipped" in text) == (len(rights) == 2), (rights, text)
        broker.client("device").published("a", b"1", 1)
        wait_until(lambda: 'vibemq_rule_skipped_total{export="out"} 1\n' in broker.ask("/metrics", token=token)[1], 10)
        assert re.search(r'vibemq_rule_query_seconds_total{export="out"} \d+\.\d{3}\n',
                         broker.ask("/metrics", token=token)[1])


run(lambda _: Hook())
