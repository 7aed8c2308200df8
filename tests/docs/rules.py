# SPDX-License-Identifier: Apache-2.0
"""rules.py - each listing of docs/rules.md turns the lines "in" below it into the lines "out"

Only the addresses of the targets are replaced.
"""
import contextlib
import os
import re
import shlex
import textwrap

from lib import packet as p
from lib.control import ask, vibemqctl
from lib.exports import Exporter, Hook, Kafka, Postgres, write_file
from lib.guide import TOP
from lib.tap import run, test, within
from lib.wait import wait_until

PAGE = (TOP / "docs/rules.md").read_text(encoding="utf-8")


class Recipe:
    def __init__(self, listing, lines):
        self.listing = listing if listing.startswith("plugins:") else \
            "plugins:\n  - name: export\n    to:\n" + textwrap.indent(listing, " " * 6)
        self.name = re.search(r"to:\n +- name: (\w+)", self.listing)[1]
        self.target, self.address = re.search(r'(webhook|kafka|postgresql|republish): "?([^"\n]+)', listing).groups()
        self.inputs, self.outputs = (re.findall(r"(?m)^    %s +(.*)" % word, lines) for word in ("in", "out"))

    @contextlib.contextmanager
    def running(self, address=None):
        broker = Exporter(persists=True)
        del broker.settings["plugins"][0]
        broker.settings["client_events"] = True
        os.mkdir(os.path.join(broker.dir, "conf.d"))
        write_file(broker.dir, "conf.d/rule.yaml", self.listing.replace(self.address, address or self.address))
        with broker:
            broker.await_line(self.name, queueing=True)
            topic, payload = self.inputs[-1].replace("(unit4", "$SYS/brokers/n/clients/c/connected").split(" ", 1)
            tried = ask(broker, "export-try", export=self.name, topic=topic, payload=payload)
            assert tried[0]["type"] == "result" and not any("warning" in line for line in tried), tried
            yield broker

    def send(self, broker, inputs=None):
        client = broker.client("unit4", username="plant")
        for line in inputs or self.inputs:
            if line != "(unit4 connects and disconnects)":
                topic, payload = line.split(" ", 1)
                binary = re.fullmatch(r"\(the bytes (.*)\)", payload)
                client.published(topic, bytes.fromhex(binary[1]) if binary else payload.encode(), 1)
        client.disconnect()

    def play(self, broker):
        self.send(broker)
        broker.await_line(self.name, exported=len(self.outputs), backlog=0, dead_letters=int(self.name == "routes"))


RECIPES = {one.name: one for one in (Recipe(*found) for found in
                                     re.findall(r"```yaml\n([^`]*)```\n\n((?:    .*\n)+)", PAGE))}


def recipes_for(target):
    found = [one for one in RECIPES.values() if one.target == target]
    assert found
    return found


def without_times(lines):
    return [re.sub(r'"timestamp":\d{13}\b', '"timestamp":0', line) for line in lines]


@test
def each_listing_is_a_recipe_with_an_example():
    assert len(RECIPES) == PAGE.count("```yaml") and all(one.inputs and one.outputs for one in RECIPES.values())


@test
@within(120)
def webhooks_get_the_requests_of_the_page():
    for recipe in recipes_for("webhook"):
        with Hook() as hook, recipe.running(hook.url) as broker:
            recipe.play(broker)
        got = ["%s %s" % (one.method, one.body.decode()) for one in hook.requests]
        assert without_times(got) == without_times(recipe.outputs), got


@test
@within(120)
def subscribers_get_the_messages_of_the_page():
    for recipe in recipes_for("republish"):
        with recipe.running() as broker:
            subscriber = broker.client("subscriber")
            subscriber.subscribed(recipe.address, qos=1)
            recipe.play(broker)
            got = [subscriber.acknowledged(subscriber.expect(p.PUBLISH, qos=1)) for _ in recipe.outputs]
            lines = [("%s %s" % (one.topic, one.payload.decode())).strip() for one in got]
            assert lines == recipe.outputs, lines
            assert all("vibemq-id" in dict(one.properties["user_property"]) for one in got)
            subscriber.expect_quiet()


@test
@within(120)
def kafka_gets_the_records_of_the_page():
    for recipe in recipes_for("kafka"):
        with Kafka() as kafka, recipe.running(kafka.brokers) as broker:
            recipe.play(broker)
            got = ["%(key)s %(payload)s" % one for one in kafka.records(recipe.name)]
        assert got == recipe.outputs, got


@test
@within(120)
def the_table_gets_the_rows_of_the_page():
    (recipe,) = recipes_for("postgresql")
    with Postgres(settings=("fsync=off", "timezone=UTC")) as db:
        db.sql(re.search(r"```sql\n([^`]*)```", PAGE)[1])
        with recipe.running(db.url) as broker:
            recipe.play(broker)
        got = [", ".join("NULL" if value is None else str(value) for value in row)
               for row in db.sql("SELECT * FROM " + recipe.name)]
    assert got == recipe.outputs, got


@test
def a_result_is_retained_until_it_is_cleared():
    recipe = RECIPES["leaks"]
    with recipe.running() as broker:
        for n, (line, output) in enumerate(zip(recipe.inputs, recipe.outputs, strict=True), 1):
            recipe.send(broker, [line])
            broker.await_line(recipe.name, exported=n)
            topic, _, payload = output.partition(" ")
            late = broker.client("")
            late.subscribed(recipe.address)
            if payload:
                late.expect_publish(topic, payload.encode(), retain=1)
            late.expect_quiet()
            late.disconnect()


@test
def the_command_of_the_page_tries_the_first_rule():
    (command,) = re.findall(r"(?m)^    \$ vibemqctl (.*)", PAGE)
    with RECIPES["alarms"].running() as broker:
        said = vibemqctl(broker, *shlex.split(command))
        assert "alarms/cellar" in said and '"deg":31.5' in said, said
        assert "skipped" in vibemqctl(broker, *shlex.split(command.replace("31.5", "4")))


@test
def the_expressions_that_replace_those_of_emqx_have_their_values():
    values = {"data->'deg' AS deg": '{"deg":1.50}', "data->'$.list[0]'": "7", "data->'deg' IS NOT NULL": "1",
              "data->>'$.gps.lat' > 50": "1", "level(topic, 2)": "", "properties->>'unit'": "K",
              "json_set(data, '$.sender', clientid)": '{"deg":1.50,"list":[7],"gps":{"lat":52},"sender":"d"}'}
    with Hook() as hook, Exporter(webhook=hook.url) as broker:
        client = broker.client("d")
        for n, (expression, value) in enumerate(values.items(), 1):
            assert expression + "`" in PAGE.partition("## From EMQX")[2], expression
            column = expression if " AS " in expression else "'' || (%s) AS out_payload" % expression
            broker.change(select="SELECT %s FROM message" % column)
            client.published("a//b", b'{"deg":1.50,"list":[7],"gps":{"lat":52}}', 1,
                             properties={"user_property": [("unit", "K")]})
            wait_until(lambda: broker.line()["exported"] == n, 25, broker.line)
            assert hook.requests[-1].body.decode() == value, (expression, hook.requests[-1].body)


@test
def the_query_for_all_of_a_client_event_names_its_client():
    with Exporter(republish="b", topics=["a"]) as broker:
        (line,) = ask(broker, "export-try", select=re.search(r"from client events \| `(.*)`", PAGE)[1],
                      topic="$SYS/brokers/n/clients/c/connected", payload='{"clientid":"c"}')
        assert without_times([line["payload"]]) == ['{"clientid":"c","event":"client.connected","timestamp":0}']


run()
