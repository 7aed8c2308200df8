# SPDX-License-Identifier: Apache-2.0
"""mosquitto_closed.py - the result of mosquitto2vibemq gives nobody more access, and keeps mosquitto's defaults"""
import os
import shutil
import socket
import subprocess

from contrib.mosquitto_translation import PROGRAM, Translation, assert_equal, example_files, translated, write
from lib import packet as p
from lib.cluster import free_port
from lib.daemon import BUILD
from lib.machine import need_ipv6
from lib.mqtt import Conversation
from lib.secure import Websocket
from lib.tap import run, test, within

OPEN = "allow_anonymous true\nlistener 1 ::1\n"
CERTIFICATE = "certfile a\nkeyfile b\n"
BRIDGE = "connection a\naddress 127.0.0.1:1\ntopic #\n"


@test
@within(60)
def a_listener_that_would_be_less_secure_is_left_out(folder):
    for lines, why in (("certfile a", "TLS needs a certfile and a keyfile"),
                       (CERTIFICATE + "capath c\nrequire_certificate true", "join the authorities"),
                       (CERTIFICATE + "cafile c\nrequire_certificate yes", "neither true nor false"),
                       (CERTIFICATE + "cafile c\nuse_identity_as_username true", "accepts nobody"),
                       (CERTIFICATE + "tls_version tlsv13", "none of"),
                       (CERTIFICATE + "crlfile", "there is no value"),
                       ("psk_hint x", "psk_hint needs a psk_file"),
                       ("tls_keyform engine", "from files only"),
                       ("protocol http_api", "another API"),
                       ("enable_proxy_protocol 2\nrequire_certificate true", "TLS needs a certfile and a keyfile"),
                       ("enable_proxy_protocol 2\nproxy_protocol_v2_require_tls true", "to the proxy with TLS"),
                       ("protocol websockets\nwebsockets_origin example.org", "not an origin"),
                       ("mount_point a", "must end with a slash"),
                       ("mount_point a/+/", "wildcards"), ("mount_point %u/", "placeholder"),
                       ("bind_interface eth0", "write that of eth0"),
                       ("socket_domain ipv6", "only for IPv6"),
                       ("use_username_as_clientid yes", "neither true nor false"),
                       ("accept_protocol_versions 6", "not a list"),
                       ("max_connections 10k", "not a number"),
                       ("max_connections 010", "read \"010\" differently"),
                       ("max_qos 3", "out of range"),
                       ("listener_allow_anonymous no", "neither true nor false"),
                       ("plugin_use missing", "no plugin_load"),
                       ("plugin_load a /lib/go-auth.so\nplugin_use a", "may restrict clients"),
                       ("plugin_load a /lib/go-auth.so\nauth_opt_backends files, http\nplugin_use a",
                        "go-auth-json of vibemq-auth-http(7)"),
                       ("plugin_load a /lib/go-auth.so\nauth_opt_backends http,postgres\nplugin_use a",
                        "vibemq-auth-http(7); the PostgreSQL tables of mosquitto-go-auth can stay"),
                       ("listener 2", "the same address")):
        result = translated(folder, OPEN + "listener 2\n" + lines)
        assert result.addresses() == ["[::1]:1"] and result.status == 1, (lines, result.yaml)
        assert any(why in message and "left out" in message for message in result.messages), (lines, result.messages)


@test
@within(60)
def everything_is_left_out_if_the_line_is_for_the_whole_broker(folder):
    for line in ("clientid_prefixes secure-", "pasword_file x", "password_file", "allow_anonymous no",
                 "per_listener_settings yes", "include_dir missing", "max_packet_size 100", "max_packet_size 1MB",
                 "acl_file\u00a0x", "plugin_opt_acl_file x", "retain_available off"):
        result = translated(folder, OPEN + BRIDGE + line)
        assert_equal(result.yaml, "listeners: []\nplugins:\n  - name: auth")
        assert result.status == 1 and result.messages[-1 - ("256 MB" in result.messages[-1])].startswith("m.conf:6: ")


@test
def the_listener_that_vibemqd_opens_if_all_are_left_out_refuses_everybody(folder):
    write(folder, "passwd", "")
    result = translated(folder, OPEN + "password_file passwd\nclientid_prefixes a")
    broker = result.daemon(folder)
    broker.start = lambda: broker.spawn(["--port", str(free_port(socket.SOCK_STREAM))]).await_ready()
    with broker:
        for how in ({}, {"username": "anna", "password": b"x"}):
            client = broker.open()
            client.connect("a", **how)
            assert client.expect(p.CONNACK).reason in (0x86, 0x87)


@test
@within(60)
def a_bridge_that_would_be_less_secure_is_left_out(folder):
    for lines in ("bridge_psk 00\nbridge_identity a", "bridge_capath /etc/mosquitto/ca", "bridge_bind_address ::1",
                  "bridge_cafile a\nbridge_require_ocsp true", "bridge_cafile a\nbridge_tls_version tlsv1.4",
                  "bridge_cafile a\nbridge_ciphers AES256-SHA", "bridge_cafile", "bridge_tls_use_os_certs yes",
                  "bridge_cafile a\nbridge_certfile b", "address mqtts://a", "remote_password a", "connection a"):
        result = translated(folder, OPEN + BRIDGE + lines)
        assert_equal(result.yaml, 'listeners:\n  - address: "[::1]:1"\n    allow_anonymous: true\nplugins: []')
        assert result.status == 1 and any("the bridge is left out" in one for one in result.messages), lines
    result.check(folder)


@test
def no_listener_is_added_for_options_that_belong_to_none(folder):
    for before, status in (("max_connections -1", 0), ("require_certificate false # as ever", 0),
                           ("protocol websockets", 1), ("per_listener_settings true\nallow_anonymous true", 1)):
        result = translated(folder, before + "\nlistener 1 ::1\n")
        assert (result.addresses(), result.status) == (["[::1]:1"], status), (before, result.yaml, result.messages)
    result = translated(folder, "max_connections 5\n")
    assert result.addresses() == ["127.0.0.1:1883", "[::1]:1883"] and result.status == 1
    assert result.yaml.count("allow_anonymous: false") == 2, result.yaml
    assert translated(folder, "port 2\nlistener 1 ::1\n").addresses() == ["[::]:2", "[::1]:1"]


@test
@within(60)
def a_restriction_that_reaches_no_listener_leaves_all_out(folder):
    write(folder, "d/tls.conf", "require_certificate true\n")
    own = "per_listener_settings true\n"
    for before in ("certfile a", "max_qos 1", "mount_point a/", "use_username_as_clientid true", "psk_hint a",
                   "listener_allow_anonymous false", "bind_address 127.0.0.1", "listener 2\ninclude_dir d",
                   "tls_version tlsv1.2\ncafile a", "max_connections 5\nrequire_certificate true",
                   own + "password_file a", own + "acl_file a", own + "plugin go-auth.so"):
        result = translated(folder, before + "\nlistener 1883\nallow_anonymous true\n")
        assert (result.addresses(), result.status) == ([], 1), (before, result.yaml)
        assert any("`listener" in one and "all listeners" in one for one in result.messages), result.messages


@test
@within(60)
def a_limit_of_the_transport_that_reaches_no_listener_only_gets_a_warning(folder):
    listener = "listener 1 127.0.0.1\n"
    for line in "tls_version tlsv1.2", "tls_version tlsv1.3", "socket_domain ipv6", "max_connections 5":
        write(folder, "d/a.conf", line + "\n")
        for text in line + "\n" + listener, listener + "include_dir d\n":
            result = translated(folder, text)
            assert (result.addresses(), result.changed()) == (["127.0.0.1:1"], line.split()[:1]), result.messages


@test
def refusing_anonymous_clients_above_the_listener_is_no_mistake(folder):
    """mosquitto starts with this file, which many guides recommend."""
    result = translated(folder, "per_listener_settings true\nallow_anonymous false\nlistener 1883 127.0.0.1\n")
    assert result.addresses() == ["127.0.0.1:1883"], result.yaml
    assert "name: auth" in result.yaml and "allow_anonymous: true" not in result.yaml, result.yaml


@test
def each_included_file_begins_without_a_listener_and_files_are_sorted_as_in_mosquitto(folder):
    write(folder, "d/B.conf", "allow_anonymous false\nprotocol websockets\ninclude_dir e\n")
    write(folder, "d/a.conf", "allow_anonymous true\nlistener 2 ::1\n")
    write(folder, "e/a.conf", "listener 3 ::1\n")
    result = translated(folder, "listener 1 ::1\ninclude_dir d # more\nmax_qos 1\n")
    assert_equal(result.yaml, """
listeners:
  - address: "[::1]:1"
    max_qos: 1
    allow_anonymous: false
  - address: "[::1]:2"
    allow_anonymous: false
plugins:
  - name: auth
""")
    assert result.changed() == ["protocol"], result.messages


@test
def addresses_are_those_of_mosquitto(folder):
    for lines, addresses in (("listener 1", ["[::]:1"]), ("listener 1\nsocket_domain ipv4", ["0.0.0.0:1"]),
                             ("listener 1#old 127.0.0.1", ["127.0.0.1:1"]),
                             ("listener 1 localhost", ["127.0.0.1:1", "[::1]:1"]),
                             ("listener 1\nbind_interface lo", ["127.0.0.1:1", "[::1]:1"]),
                             ("listener 1 0.0.0.0\nbind_interface lo", ["127.0.0.1:1"]),
                             ("listener 1 0.0.0.0\nlistener 1 ::", ["0.0.0.0:1", "[::]:1"]),
                             ("listener 1 0.0.0.0\nmount_point a\nlistener 1 ::", []), ("listener 1 ::", [])):
        result = translated(folder, "allow_anonymous true\n" + lines)
        assert (result.addresses(), result.status) == (addresses, 0 if addresses else 1), (lines, result.messages)


@test
def a_cr_does_not_take_a_line_out_of_a_comment(folder):
    write(folder, "m.conf", "listener 1\n# off\rallow_anonymous true\n")
    done = subprocess.run([PROGRAM, "m.conf"], cwd=folder, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (2, "") and "m.conf:2: there is a CR" in done.stderr, done


@test
def the_plugins_of_mosquitto_2_1_are_translated(folder):
    result = translated(folder, """
global_plugin /usr/lib/mosquitto_password_file.so
plugin_opt_password_file passwd
plugin /usr/lib/mosquitto_persist_sqlite.so
plugin_opt_db_file a.db
plugin_load birth /usr/lib/mosquitto_sparkplug_aware.so
plugin_load rights /usr/lib/mosquitto_acl_file.so # for guests
plugin_opt_acl_file factory.acl
listener 1 ::1
plugin_use birth
listener 2 ::1
listener_allow_anonymous true
listener_auto_id_prefix guest-
plugin_use rights
""")
    result.check(folder)
    assert_equal(result.yaml.replace(folder, ""), """
listeners:
  - address: "[::1]:1"
    allow_anonymous: false
  - address: "[::1]:2"
    assigned_id_prefix: guest-
    allow_anonymous: true
plugins:
  - name: auth
    users: /passwd
    allow_anonymous: true
    listeners:
      - address: "[::1]:2"
        users: /passwd
        acl: /factory.acl
  - name: persist
  - name: sparkplug
""")
    assert result.status == 0 and "max_packet_size: 2000000\n" in result.yaml, result.messages


@test
def a_plugin_that_may_restrict_clients_takes_its_listeners_with_it(folder):
    for lines, addresses in (("listener 1 ::1\nplugin /lib/mosquitto_dynamic_security.so\nlistener 2 ::1", []),
                             ("listener 1 ::1\nauth_plugin go-auth.so\nlistener 2 ::1\nper_listener_settings true",
                              ["[::1]:2"]),
                             ("per_listener_settings true\nlistener 1 ::1\nglobal_plugin a.so\nlistener 2 ::1", []),
                             ("plugin mosquitto_acl_file.so\nlistener 1 ::1", []),
                             ("acl_file a\nplugin mosquitto_acl_file.so\nplugin_opt_acl_file b\nlistener 1 ::1", []),
                             ("plugin mosquitto_message_timestamp.so\nlistener 1 ::1", ["[::1]:1"])):
        result = translated(folder, lines)
        assert (result.addresses(), result.status) == (addresses, 1), (lines, result.messages)


@test
def users_and_rights_of_the_plugins_apply(folder):
    subprocess.run([os.path.join(BUILD, "vibemq-passwd"), "-c", "-b", "passwd", "anna", "pw"], cwd=folder, check=True)
    write(folder, "acl", "user anna\ntopic a/#\n")
    result = translated(folder, "plugin mosquitto_password_file.so\nplugin_opt_password_file passwd\n"
                        "plugin mosquitto_acl_file.so\nplugin_opt_acl_file acl\n"
                        "listener %d 127.0.0.1\n" % free_port(socket.SOCK_STREAM))
    with result.daemon(folder) as broker:
        client = broker.client("a", username="anna", password=b"pw")
        client.published("a/1", b"", 1)
        client.expect(p.PUBACK, id=client.publish("b", b"", 1), reason=0x87)


@test
def the_size_of_packets_is_that_of_the_version(folder):
    for lines, arguments, size in (("", (), "268435455"), ("", ("--mosquitto", "2.1"), "2000000"),
                                   ("global_max_connections -1", (), "2000000"),
                                   ("message_size_limit 0", (), "268435455"),
                                   ("message_size_limit 3072\nmax_packet_size 9999", (), "9999"),
                                   ("max_packet_size 2048\nmessage_size_limit 9999", (), "2KiB"),
                                   ("max_packet_size 268435456", (), "268435455")):
        assert "\n  max_packet_size: %s\n" % size in translated(folder, OPEN + lines, *arguments).yaml, lines


@test
@within(60)
def large_messages_ipv6_and_every_websocket_path_and_origin_work_by_default(folder):
    need_ipv6()
    ports = set()
    while len(ports) < 2:
        ports.add(free_port(socket.SOCK_STREAM))
    plain, web = ports
    result = translated(folder, "allow_anonymous true\nlistener %d localhost\nlistener %d 127.0.0.1\n"
                        "protocol websockets\n" % (plain, web))
    assert result.status == 0, result.messages
    with result.daemon(folder) as broker:
        reader = broker.client("reader")
        assert reader.connack.properties.get("maximum_packet_size", 0) <= 268435455
        reader.subscribed("a", qos=1)
        writer = Conversation(("::1", plain), 5).connected("writer")
        writer.published("a", bytes(17 * 1024 * 1024), 1)
        assert len(reader.expect(p.PUBLISH).payload) == 17 * 1024 * 1024
        writer.drop()
        for path in "/", "/ws":
            browser = broker.open(at=1)
            browser.socket = Websocket(browser.socket, path, fields="Origin: https://site.example\r\n")
            browser.connected("browser")


@test
def a_link_to_a_copy_of_the_folder_works(folder):
    copy = shutil.copytree(os.path.dirname(PROGRAM), os.path.join(folder, "installed"))
    os.symlink(os.path.join(copy, "mosquitto2vibemq"), os.path.join(folder, "link"))
    assert Translation("home.conf", folder, program="link").yaml == Translation("home.conf", folder).yaml != ""


run(example_files)
