#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""options_in_force.py - the commands "config" and "help" at a single broker"""
import json
import socket
import subprocess

from lib import tiny
from lib.cluster import free_port
from lib.control import ask, start_vibemqctl, vibemqctl, with_control
from lib.secure import Authority
from lib.tap import run, test
from lib.web import Broker, call

SECRET = "s3cr3t"


def options(broker, **arguments):
    return {line.pop("option"): line for line in ask(broker, "config", **arguments) if line.pop("type") == "option"}


def waiting(broker):
    return {name: (line.get("value"), line["after_restart"])
            for name, line in options(broker).items() if "after_restart" in line}


def restart(broker, *plugins):
    broker.stop()
    broker.settings["plugins"] += plugins
    broker.start()


@test
def config_has_defaults_and_the_places_of_written_values(broker):
    broker.reload(limits={"max_packet_size": 2048, "clients": [{"user": "ann", "max_inflight": 5}]})
    found = options(broker)
    assert found["limits.max_qos"] == {"value": "2", "source": "default"}
    assert found["server_reference"] == found["listeners[0].tls"] == {"source": "default"}
    assert found["limits.max_packet_size"]["value"] == "2KiB"
    assert "/vibemqd.yaml:" in found["limits.max_packet_size"]["source"]
    assert found["plugins.http.address"]["value"] == "127.0.0.1:0"
    assert list(options(broker, option="max_inflight")) == ["limits.max_inflight", "limits.clients[0].max_inflight"]
    assert [name.split(".")[-1] for name in options(broker, option="limits.clients")] == [
        "user", "client_id", "max_inflight", "important"]      # it inherits the others
    assert vibemqctl(broker, "config", "max_pa*et_size").split()[:5] == [
        "option", "value", "source", "limits.max_packet_size", "2KiB"]
    assert "nothing found" in vibemqctl(broker, "config", "packet", status=1)


@test
def the_listener_of_the_command_line_is_in_force(broker):
    port = free_port(socket.SOCK_STREAM)
    broker.stop()
    broker.spawn(["-p", str(port)])
    broker.await_ready()
    assert options(broker)["listeners[0].address"] == {"value": "127.0.0.1:%d" % port, "source": "command line"}


@test
def changes_that_wait_for_a_restart_are_marked_until_they_are_undone(broker):
    restart(broker, tiny.section("on_reload", "a"))
    assert not waiting(broker)
    with Authority() as authority:
        tls = authority.certificate("server")
        broker.options.update(address="127.0.0.1:1", max_body_size="2MiB", tls=tls)
        removed = broker.settings["plugins"].pop()
        for _ in range(4):
            broker.reload(workers=3)
    assert waiting(broker) == {
        "workers": ("2", "3"), "plugins": ("[http, a]", "[http]"),
        "plugins.http.address": ("127.0.0.1:0", "127.0.0.1:1"),
        "plugins.http.tls.cert": (None, tls["cert"]), "plugins.http.tls.key": (None, tls["key"]),
        "plugins.a.file": ("(hidden)", "(none)"), "plugins.a.label": ("(hidden)", "(none)")}
    assert options(broker)["plugins.http.max_body_size"]["value"] == "2MiB"
    broker.options["address"] = "127.0.0.1:0"
    del broker.options["tls"]
    broker.settings["plugins"].append(removed)
    broker.reload(workers=2)
    assert not waiting(broker)


@test
def a_failed_reload_changes_nothing_and_is_named(broker):
    before = options(broker)
    broker.settings["limits"] = {"max_qos": 1, "nonsense": 1}
    broker.write_settings()
    assert ask(broker, "reload")[0]["type"] == "error"
    assert options(broker) == before
    assert "the last reload failed" in ask(broker, "config")[-1]["warning"]


@test
def no_secret_is_shown_in_force_or_waiting(broker):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        address = "127.0.0.1:%d" % closed.getsockname()[1]
        url = "http://%s/%s?key=%s" % (address, SECRET, SECRET)
        foreign = tiny.section("on_reload", "persist", word=SECRET)     # under the name of one of ours
        foreign["label"] = SECRET
        restart(broker, foreign,
                {"name": "auth", "sources": [{"http": {"url": url, "headers": [{"name": "Key", "value": SECRET}],
                                                       "members": [{"name": "key", "value": SECRET}]}}]},
                {"name": "bridge", "remotes": [{"address": "mqtt://" + address, "username": SECRET, "password": SECRET,
                                                "client_id": SECRET,
                                                "topics": [{"out": "a", "prefix": SECRET + "/"}]}]},
                {"name": "export", "to": [{"name": "shop", "topics": ["a"], "webhook": url,
                                           "headers": ["Key: " + SECRET]}]})
        foreign["label"] = SECRET + "2"
        broker.settings["plugins"].append({"name": "new", "address": SECRET, "file": SECRET, "pin": [{SECRET: 1}]})
        broker.reload(server_reference="ann:%s@elsewhere" % SECRET)
        found = options(broker)
        assert SECRET not in json.dumps(found) + vibemqctl(broker, "config")
        assert not options(broker, option="*%s*" % SECRET)
        assert found["plugins.bridge.remotes[0].password"]["value"] == "(hidden)"
        assert found["plugins.export.to[0].topics"]["value"] == "[a]"
        assert waiting(broker)["plugins.persist.label"] == ("(hidden)", "(hidden)")


@test
def a_long_configuration_comes_whole(broker):
    broker.reload(limits={"groups": [{"name": "%d%s" % (i, "g" * 500)} for i in range(200)]})
    assert len(options(broker, option="groups*.name")) == 200


@test
def over_http_config_needs_the_right_to_change(broker):
    assert broker.ask("/api/config")[0] == broker.ask("/api/v1/config")[0] == 403
    tokens = {right: broker.add_token(right, right) for right in ("read", "payloads", "change")}
    broker.reload()
    for right, token in tokens.items():
        for path in "/api/config", "/api/config?option=workers", "/api/v1/config":
            for method in "GET", "POST":
                status, text = broker.ask(path, method, token)
                assert (status, "workers" in text) == ((200, True) if right == "change" else (403, False)), (path, text)
    for path in "/api/%63onfig", "/api/status?command=config", "/api/?command=config":
        assert "workers" not in broker.ask(path, token=tokens["read"])[1]
    assert broker.ask("/api/reload", token=tokens["change"])[0] == 400      # GET still changes nothing
    assert call(broker, "limits", token=tokens["read"])[0] == 200


@test
def help_lists_the_commands_and_explains_each(broker):
    restart(broker, {"name": "auth"})
    listed = vibemqctl(broker)
    assert "--socket" in vibemqctl(broker, "help")
    for line in listed.splitlines():
        assert line in vibemqctl(broker, "help") and line[23:] in vibemqctl(broker, "help", *line[:23].split()), line
    for words in ["reload"], ["user", "add"], ["user", "import"], ["restore"]:
        assert vibemqctl(broker, *words, "--help") == vibemqctl(broker, "help", *words)
    assert "--all" in vibemqctl(broker, "help", "reload")
    assert "user add" in vibemqctl(broker, "help", "user") and not broker.logged("reloaded")
    assert "no such command" in vibemqctl(broker, "help", "nonsense", status=2)


@test
def help_without_a_broker_says_what_it_can(broker):
    broker.stop()
    for words, status, text in (([], 0, "--socket"), ([], 0, "vibemqctl(1)"), (["backup"], 0, "FILE"),
                                (["status"], 1, "only a running broker"), (["status"], 1, "vibemqctl(1)")):
        with start_vibemqctl(broker, "help", *words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
            assert text in process.communicate()[0] and process.returncode == status


@test
def reload_all_works_without_a_cluster(broker):
    assert "reloaded" in vibemqctl(broker, "reload", "--all")
    assert "neither --node" in vibemqctl(broker, "-n", "a", "reload", "--all", status=2)


@test
def a_plugin_that_has_a_command_named_config_keeps_it(broker):
    restart(broker, {"name": "own_config", "file": tiny.path("own_config")})
    assert [line["type"] for line in ask(broker, "config")] == ["own"]
    assert vibemqctl(broker).count("  config ") == 1 and ask(broker, "limits")
    assert "no such argument" in vibemqctl(broker, "config", "--written", status=2)


run(lambda _: with_control(Broker()))
