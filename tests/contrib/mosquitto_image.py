#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""mosquitto_image.py - the image vibemq:mosquitto starts, reloads and stops with a mosquitto.conf"""
import contextlib
import http.client
import os
import re
import shutil
import signal
import socket

from mosquitto_container import PERSISTENCE, PROGRAM, SECRET, add_user, container, need_mosquitto

from lib.cluster import free_port
from lib.control import ask
from lib.daemon import BUILD, share_plugin
from lib.mosquitto import Mosquitto
from lib.secure import Authority
from lib.tap import run, skip, test
from lib.wait import wait_until

PASSWORDS = "password_file {root}/passwd"
SERVER_SHUTTING_DOWN = 0x8B


def with_alice(box, *lines):
    add_user(box.path("passwd"), "alice", "right")
    return box.configure(PASSWORDS, *lines)


def assert_only_alice(box):
    assert box.admits("alice", b"right")
    assert not (box.admits() or box.admits("alice", b"wrong") or box.admits("bob", b"right"))


@test
def passwords_apply_and_the_log_names_what_differs(box):
    with_alice(box, "upgrade_outgoing_qos true", "log_dest file {root}/file.log", "pid_file {root}/pid").start()
    assert_only_alice(box)
    assert "warn  mosquitto: %s:4: upgrade_outgoing_qos" % box.conf in box.log() and "log_dest" not in box.log()
    assert int(box.read("pid")) == box.process.pid
    assert box.stop().read("file.log").decode() == box.log()


@test
def a_reload_opens_a_rotated_log_again(box):
    box.configure("log_dest file {root}/file.log").start()
    os.rename(box.path("file.log"), box.path("old.log"))
    box.reload("configuration reloaded")
    assert b"stopped" in box.stop().read("file.log") and b"stopped" not in box.read("old.log")


@test
def without_a_listener_local_clients_are_served_at_the_port_of_the_command_line(box):
    box.configure(has_listener=False).start("-p", str(box.port))
    assert box.admits() and "only clients in this container" in box.log()
    assert "listening on 0.0.0.0" not in box.log() and "listening on [::]" not in box.log()


@test
def a_stop_only_closes_connections_unless_a_variable_or_a_file_turns_hide_outages_off(box):
    def stop(**variables):
        client = box.start(**variables).open(5).connected("c")
        box.process.terminate()
        assert box.process.wait() == 0, box.log()
        return client

    box.configure("allow_anonymous true")
    assert stop().expect_closed() is None
    stop(VIBEMQ__LIMITS__HIDE_OUTAGES="false").expect_closed(SERVER_SHUTTING_DOWN)
    box.write("etc/vibemq/conf.d/codes.yaml", "limits: {hide_outages: false}\n")
    stop().expect_closed(SERVER_SHUTTING_DOWN)


@test
def a_line_without_a_hash_admits_nobody_and_the_others_work(box):
    with_alice(box)
    box.write("passwd", b"bob:right\nnonsense\n" + box.read("passwd"))
    assert_only_alice(box.start())
    assert "passwd:1: this line has no password hash" in box.log()


@test
def intermediate_certificates_of_the_cafile_are_sent(box):
    with Authority() as root, Authority(root) as below:
        files = below.certificate("server")
        box.configure("certfile " + files["cert"], "keyfile " + files["key"], "cafile " + below.path("ca.pem")).start()
        with socket.create_connection(("127.0.0.1", box.port)) as plain:
            root.context().wrap_socket(plain, server_hostname="localhost").close()
    assert "cafile" not in box.log()


@test
def it_can_go_on_in_the_background(box):
    assert box.configure("allow_anonymous true", "pid_file {root}/pid").spawn("-d").process.wait() == 0
    wait_until(lambda: "broker: ready" in box.log(), 20)
    try:
        assert box.admits()
    finally:
        os.kill(int(box.read("pid")), signal.SIGTERM)
    wait_until(lambda: "broker: stopped" in box.log(), 20)


@test
def it_does_not_start_if_a_restriction_would_be_lost(box):
    for line in "clientid_prefixes a", "plugin /usr/lib/mosquitto_dynamic_security.so", "alow_anonymous false":
        box.configure("allow_anonymous true", line)
        assert "no listener of %s could be converted" % box.conf in box.refusal(VIBEMQ_CONSOLE_TOKEN=SECRET)
    assert "passwd: No such file" in box.configure(PASSWORDS).refusal()
    os.remove(box.conf)
    assert "mosquitto.conf: No such file" in box.refusal()


@test
def it_starts_with_a_warning_if_a_limit_of_the_transport_reaches_no_listener(box):
    box.write("d/a.conf", "max_connections 100\n")
    box.configure("tls_version tlsv1.2", "socket_domain ipv4", "listener %d 127.0.0.1" % box.port,
                  "allow_anonymous true", "include_dir {root}/d", has_listener=False).start().client()
    assert box.log().count("it belongs to no listener") == 3, box.log()


@test
def test_config_starts_nothing(box):
    assert box.configure(*PERSISTENCE).spawn("--test-config").process.wait() == 0
    assert os.listdir(box.path("mosquitto/data")) == os.listdir(box.path("run")) == []
    box.configure(PASSWORDS).refusal("--test-config")


@test
def the_end_of_the_broker_is_that_of_the_container(box):
    os.kill(box.configure().start().broker_pid(), signal.SIGKILL)
    assert box.process.wait() == 128 + signal.SIGKILL


@test
def a_reload_reads_passwords_and_keeps_clients(box):
    client = with_alice(box).start().client(username="alice", password=b"right")
    add_user(box.path("passwd"), "bob", "new")
    assert box.reload("configuration reloaded").admits("bob", b"new")
    client.pinged()


@test
def a_reload_closes_an_open_broker_and_keeps_its_data(box):
    """That needs the plugin auth, which vibemqd loads only at its start."""
    box.configure(*PERSISTENCE).start().client().published("state", b"kept", 1, retain=True)
    assert_only_alice(with_alice(box, *PERSISTENCE[1:]).reload("broker: ready"))
    client = box.client(username="alice", password=b"right")
    client.subscribed("state")
    client.expect_publish("state", b"kept")


@test
def a_reload_of_a_broken_file_changes_nothing(box):
    with_alice(box).start()
    for lines in ([PASSWORDS, "allow_anonymous maybe"], ["allow_anonymous true", "nonsense"], ["\0"],
                  ["allow_anonymous true", "acl_file {root}/missing"],
                  ["allow_anonymous true", "acl_file " + box.write("acl", "topic read a\nnonsense\n")]):
        assert_only_alice(box.configure(*lines).reload("not reloaded"))
    assert len(os.listdir(box.path("run/vibemq"))) == 4, os.listdir(box.path("run/vibemq"))


@test
def a_new_restriction_that_cannot_be_converted_closes_its_listener(box):
    other = "listener %d 127.0.0.1" % free_port(socket.SOCK_STREAM)
    client = box.configure("allow_anonymous true", other).start().client()
    box.configure("allow_anonymous true", "use_subject_as_username true", other).reload("broker: ready")
    client.expect_end()
    assert not box.admits() and "the listener is left out" in box.log()
    box.configure("allow_anonymous true", "clientid_prefixes a").reload("broker: stopped")
    status = "run/vibemq/status"
    wait_until(lambda: os.path.exists(box.path(status)) and b"no listener" in box.read(status))
    assert box.configure("allow_anonymous true").reload("broker: ready").admits()


@test
def the_console_needs_its_token_and_opens_nothing_else(box):
    port = free_port(socket.SOCK_STREAM)
    assert "at least 32 characters" in with_alice(box).refusal(VIBEMQ_CONSOLE_TOKEN="short")
    box.start(VIBEMQ_CONSOLE_TOKEN_FILE=box.write("token", SECRET + "\n"),
              VIBEMQ__PLUGINS__HTTP__ADDRESS="127.0.0.1:%d" % port, VIBEMQ__PLUGINS__HTTP__EMQX_API__DEFAULT_ROLES="[]")
    for headers, status in (({"Authorization": "Bearer " + SECRET}, 200), ({}, 401)):
        for path in "/api/status", "/api/v5/clients":
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)) as connection:
                connection.request("GET", path, headers=headers)
                assert connection.getresponse().status == status
    assert_only_alice(box)
    assert SECRET not in box.log()


@test
def there_is_no_cluster_without_a_secret_and_a_list(box):
    box.configure()
    assert "a cluster needs VIBEMQ_CLUSTER_SECRET" in box.refusal(VIBEMQ_CLUSTER_NODES="127.0.0.1",
                                                                  VIBEMQ_CLUSTER_NODE="127.0.0.1")
    assert "is not one of" in box.refusal(VIBEMQ_CLUSTER_NODES="127.0.0.1", VIBEMQ_CLUSTER_SECRET=SECRET)
    assert "also needs VIBEMQ_CLUSTER_NODES" in box.refusal(VIBEMQ__PLUGINS__CLUSTER__SEEDS="127.0.0.1:1")
    box.write("etc/vibemq/conf.d/a.yaml", "plugins: [{name: cluster}]\n")
    assert "also needs VIBEMQ_CLUSTER_NODES" in box.refusal()


@test
def the_folder_conf_d_adds_options_of_vibemqd(box):
    box.write("etc/vibemq/conf.d/a.yaml", "plugins:\n  - name: sparkplug\n")
    assert "plugin: sparkplug" in box.configure().start().log()


@test
def the_broker_is_not_root_but_gets_the_files_of_root(box):
    if os.getuid() != 0:
        skip("needs root")
    os.mkdir(box.path("bin"))
    for name in "auth", "bridge", "persist":
        share_plugin(name, box.path("bin"))
    os.chmod(shutil.copy(BUILD + "/vibemqd", box.path("bin")), 0o755)
    for folder, mode in ("", 0o755), ("run", 0o1777), ("mosquitto", 0o700), ("mosquitto/data", 0o700):
        os.chmod(box.path(folder), mode)
    box.environment.update(PATH=box.path("bin") + ":" + os.environ["PATH"], VMQ_PLUGIN_DIR=box.path("bin"))
    box.user = "mosquitto"
    with_alice(box, *PERSISTENCE[1:])
    os.chmod(box.path("passwd"), 0o600)
    for uid, variables in (1883, {}), (1000, {"PUID": "1000", "PGID": "1000"}):
        shutil.rmtree(box.path("run/vibemq"), ignore_errors=True)
        with open("/proc/%d/status" % box.start(**variables).broker_pid(), encoding="ascii") as file:
            assert file.read().count("id:" + "\t%d" % uid * 4) == 2
        assert_only_alice(box)
        add_user(box.path("passwd"), "user%d" % uid, "new")
        os.chmod(box.path("passwd"), 0o600)
        assert box.reload("configuration reloaded").admits("user%d" % uid, b"new")
        assert os.stat(box.path("passwd")).st_uid == 0
        box.stop()
        assert os.stat(box.path("mosquitto/data/vibemq/single")).st_uid == uid


@test
def a_reload_ends_the_connections_with_an_old_password(box):
    client = with_alice(box).start().client(username="alice", password=b"right")
    add_user(box.path("passwd"), "alice", "new")
    box.reload("configuration reloaded")
    client.expect_end()


@test
def the_node_is_degraded_from_a_failed_conversion_until_one_succeeds(box):
    box.write("d/a.conf", "require_certificate true\n")
    box.configure().start()
    for line in "nonsense", "include_dir {root}/d", "acl_file " + box.write("acl", "topic raed #\n"):
        box.configure(line).reload("not reloaded")
        ask(box, "reload")      # this converts nothing
        box.await_log("configuration reloaded")
        status = ask(box, "status")[0]
        assert (status["state"], status["health"], status["cause"]) == ("ready", "degraded", "reload"), status
        assert ask(box.configure().reload("configuration reloaded"), "health")[0]["health"] == "healthy"


@test
def a_new_log_is_private_and_an_old_one_keeps_its_mode(box):
    path = box.write("file.log", "", 0o644)
    box.configure("log_dest file " + path).start()
    assert os.stat(path).st_mode & 0o777 == 0o644
    os.remove(path)
    box.reload("configuration reloaded").stop()
    assert os.stat(path).st_mode & 0o777 == 0o600


@test
def even_a_quiet_log_tells_testcontainers_when_clients_can_connect(box):
    assert box.configure("allow_anonymous true", "log_type error").spawn().await_log(" running").admits()
    assert len(re.findall(r"mosquitto version \d+\.\d+\.\d+ running.*vibemq", box.stop().log())) == 1


@test
def the_variable_for_anonymous_clients_opens_no_mounted_file(box):
    assert_only_alice(with_alice(box).start(VIBEMQ_ALLOW_ANONYMOUS="true"))
    assert "VIBEMQ_ALLOW_ANONYMOUS is ignored" in box.log()
    box.stop()
    assert "must be true or false" in box.refusal(VIBEMQ_ALLOW_ANONYMOUS="ture")
    shutil.copy(PROGRAM + ".conf", box.conf)
    os.chmod(box.dir, 0o755)
    os.chmod(box.path("run"), 0o1777)
    box.spawn("--test-config").process.wait()
    assert "set VIBEMQ_ALLOW_ANONYMOUS=true" in box.log()


@test
def the_variable_false_refuses_a_file_that_admits_strangers(box):
    def check(*lines, value="false"):
        return box.configure(*lines).spawn("--test-config", VIBEMQ_ALLOW_ANONYMOUS=value).process.wait()

    public = "listener %d" % (box.port + 1)
    for value in "false", "0":
        assert check("allow_anonymous true", public, value=value) == 78 and "is false, but" in box.log()
    assert check("allow_anonymous true", public, value="") == check(public) == check("allow_anonymous true") == 0


@test
def a_bridge_has_its_state_at_the_topic_of_mosquitto(box):
    need_mosquitto()
    topics = ["$SYS/broker/connection/site/state", "$SYS/broker/connection/%s.b1/state" % socket.gethostname(), "own"]
    with Mosquitto("allow_anonymous true") as far:
        options = "remote_clientid site", "local_clientid here\nnotifications_local_only true", "notification_topic own"
        box.configure("allow_anonymous true", *("connection b%d\naddress 127.0.0.1:%d\ntopic a\n%s" % (i, far.port, one)
                                                for i, one in enumerate(options))).start()
        wait_until(lambda: [line["state"] for line in ask(box, "bridges")] == ["connected"] * 3, 20)
        watchers = {topic: box.client(topic) for topic in topics}
        for topic, watcher in watchers.items():
            watcher.subscribed(topic)
            watcher.expect_publish(topic, b"1", retain=1)
    for topic, watcher in watchers.items():
        watcher.expect_publish(topic, b"0")


run(container)
