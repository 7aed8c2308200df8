# SPDX-License-Identifier: Apache-2.0
"""examples.py - the broker sends the requests that the guides show, and the listings with TLS work

Only the addresses and the folders are replaced.
"""
import json
import pathlib
import re
import shutil

from lib.cluster import await_interest
from lib.daemon import Daemon
from lib.exports import Exporter, Hook, write_file
from lib.guide import TOP
from lib.secure import Authority
from lib.tap import run, skip, test, within
from lib.users import PASSWORD, Guarded, login, roles, write_users
from lib.wait import wait_until


def listing(page, heading, start, end="```"):
    """The first one below the heading."""
    _, section = (TOP / page).read_text(encoding="utf-8").split("\n%s\n" % heading)
    return section.split(start + "\n")[1].partition(end)[0]


def settings_of(text, folder):
    try:
        import yaml
    except ImportError:
        skip("needs python3-yaml")
    return yaml.safe_load(text.replace("/etc/vibemq", folder))


@test
def the_http_service_gets_the_questions_of_the_guide():
    shown = listing("docs/users-and-tls.md", "## An HTTP service", "```json").replace("192.0.2.1", "127.0.0.1")
    about_login, about_topic = map(json.loads, shown.splitlines())
    with Hook() as logins, Hook() as rights:
        source = {"http": {"url": logins.url, "rights_url": rights.url}}
        with Daemon({"plugins": [{"name": "auth", "sources": [source]}]}) as broker:
            broker.client("c1", username="hall", password=b"secret").published("sensors/hall/t", b"21", 1)
        assert logins.events() == [about_login], logins.events()
        assert rights.events() == [about_topic], rights.events()


@test
def a_webhook_gets_the_members_of_the_guide():
    shown = json.loads(listing("docs/exports.md", "## Webhooks and Kafka", "```json"))
    with Hook() as hook, Exporter(webhook=hook.url, topics=["orders/#"]) as broker:
        broker.client("d7").published("orders/17", b"paid", 1)
        wait_until(hook.events, 25, broker.log)
        sent = hook.events()[0]
    for varying in "id", "timestamp":
        assert len(json.dumps(shown.pop(varying))) == len(json.dumps(sent[varying])), sent
    assert shown.items() <= sent.items(), sent


@test
@within(120)
def the_bridge_of_the_guide_logs_in_at_the_tls_listener_of_the_manual():
    with Authority() as authority:
        etc = authority.dir
        for kind, path in authority.certificate("hub").items():
            shutil.copy(path, pathlib.Path(etc, kind + ".pem"))
        shutil.copy(authority.path("ca.pem"), pathlib.Path(etc, "central-ca.pem"))
        write_file(etc, "central.password", PASSWORD + "\n")

        text = listing("man/vibemqd.yaml.5", ".Ss TLS", ".Bd -literal -offset indent", ".Ed")
        hub = Guarded(roles(site1=["site1/#"], office=["#"]))
        hub.settings["listeners"] += settings_of(text.replace("0.0.0.0:8883", "127.0.0.1:0"), etc)["listeners"]
        write_users(hub, "site1", "office")
        with hub:
            text = listing("docs/bridges.md", "## In production", "```yaml")
            settings = settings_of(re.sub(r"hub(\d)\.example\.org", r"127.0.0.\1:%d" % hub.addresses[1][1], text), etc)
            settings["plugins"][0]["path"] = authority.path("data")
            with Daemon(settings, "site") as site:
                office, oven = login(hub, "office"), site.client("oven")
                await_interest(office, "site1/commands/ready", timeout=60)
                office.subscribed("site1/sensors/oven", qos=1)
                oven.subscribed("commands/oven", qos=1)
                oven.published("sensors/oven", b"180", 1)
                office.taken("site1/sensors/oven", b"180", qos=1)
                office.published("site1/commands/oven", b"off", 1)
                oven.taken("commands/oven", b"off", qos=1)


run()
