# SPDX-License-Identifier: Apache-2.0
"""mosquitto2vibemq.py - translates configurations of mosquitto, and lets the daemon check the result"""
import os
import re
import socket
import sys

from contrib.mosquitto_translation import PROGRAM, TOP, Translation, assert_equal, example_files, translated, write
from lib import packet as p
from lib.cluster import free_port
from lib.daemon import Daemon
from lib.secure import Authority
from lib.tap import run, test

NO_LOG = "note: vibemqd logs to standard error, from where the service manager writes to its journal"
PACKETS = "%s: note: as in mosquitto 2.0, max_packet_size is 256 MB; that of 2.1 is 2 MB"
UNCHECKED = "      - address: %s\n        allow_unknown_users: true\n"


# ---- files

@test
def with_persistence_a_note_offers_sync_and_names_its_risk(folder):
    write(folder, "card/a.conf", "autosave_interval 7200\n")
    for lines, place in (("persistence true\nautosave_interval 7200", "m.conf:2: autosave_interval"),
                         ("autosave_interval 0\npersistence true", "m.conf:1: autosave_interval"),
                         ("persistence true\nautosave_on_changes true", "m.conf:2: autosave_on_changes"),
                         ("persistence true\ninclude_dir card", "a.conf:1: autosave_interval"),
                         ("persistence true", "m.conf"), ("plugin mosquitto_persist_sqlite.so", "m.conf")):
        result = translated(folder, lines)
        note, = (message for message in result.messages if "sync: 1s" in message)
        assert place + ": note: " in note and "can then lose" in note, note
        assert result.status == 0 and "name: persist" in result.yaml and "sync:" not in result.yaml, result.yaml


@test
def without_persistence_no_note_offers_sync(folder):
    messages = translated(folder, "persistence true\nautosave_interval 60\npersistence false").messages
    assert "m.conf:2: autosave_interval: note: it is not used, because persistence is off" in messages, messages
    assert not any("sync" in message for message in messages), messages


@test
def a_small_file_is_translated_completely(folder):
    result = Translation("home.conf", folder)
    result.check(folder)
    assert_equal(result.yaml, """
listeners:
  - address: 192.0.2.10:1883
    allow_anonymous: true
limits:
  max_queued_messages: 500
sys_interval: 30s
log:
  level: warn
  connections: false
""")
    assert result.messages[0].startswith("home.conf:5: persistence_location: note: "), result.messages
    assert result.messages[1:] == [PACKETS % "home.conf"], result.messages
    assert result.status == 0


@test
def a_queue_on_disk_keeps_a_quota(folder):
    for lines, counts_messages in (("persistence true", False), ("persistence false", True),
                                   ("persistence true\nmax_queued_messages 50", True)):
        write(folder, "quota.conf", lines + "\n")
        assert ("max_queued_bytes: 0" in Translation("quota.conf", folder).yaml) == counts_messages, lines


@test
def the_configuration_of_debian_and_its_include_dir_are_translated(folder):
    write(folder, "conf.d/10-listener.conf", "listener 1883\nallow_anonymous true\n")
    write(folder, "conf.d/20-more.conf", "max_queued_messages 0\n")
    write(folder, "conf.d/not-this.txt", "max_qos 0\n")
    result = Translation("debian.conf", folder)
    result.check(folder)
    assert_equal(result.yaml, """
listeners:
  - address: "[::]:1883"
    allow_anonymous: true
limits:
  max_queued_messages: 0
plugins:
  - name: persist
""")
    assert "sync: 1s" in result.messages[-1] and result.messages[:-1] == [
        "debian.conf:6: pid_file: note: vibemqd runs in the foreground, so the service manager knows its process",
        "debian.conf:8: persistence: note: mosquittodb2vibemq translates the sessions and messages of mosquitto",
        "debian.conf:9: persistence_location: note: the plugin persist keeps its journal in /var/lib/vibemq; if that "
        "is not on the disk or volume that you want, set its option path to a folder that vibemqd can write to",
        "debian.conf:11: log_dest: " + NO_LOG, PACKETS % "debian.conf"], result.messages
    assert result.status == 0


@test
def listeners_with_settings_of_their_own_are_translated(folder):
    result = Translation("factory.conf", folder)
    result.check(folder)
    assert_equal(result.yaml, """
listeners:
  - address: 127.0.0.1:1883
    max_connections: 0
    allow_anonymous: true
  - address: "[::]:1884"
    allow_empty_client_id: false
    max_connections: 1000
    max_qos: 1
    topic_alias_maximum: 50
    mount_point: tenant1/
    allow_anonymous: false
  - address: "[2001:db8::5]:1885"
    assigned_id_prefix: t2-
    mount_point: tenant2/
    protocol_versions: [3.1.1, 5.0]
    allow_anonymous: false
limits:
  max_packet_size: 256KiB
  max_payload_size: 128KiB
  max_inflight: 65535
  max_inflight_bytes: 1MiB
  max_queued_bytes: 8MiB
  keep_alive_max: 300s
  memory_limit: 512MiB
  session_expiry_max: 14d
  queue_qos0: true
  retained_available: true
  check_retain_source: false
  topic_alias_maximum: 50
plugins:
  - name: auth
    allow_anonymous: true
    listeners:
      - address: 127.0.0.1:1883
        allow_unknown_users: true
      - address: "[::]:1884"
        users: /etc/mosquitto/passwd
        acl: %s/factory.acl
      - address: "[2001:db8::5]:1885"
        users: /etc/mosquitto/passwd
        acl: %s/factory.acl
""" % (folder, folder))
    assert result.changed() == ["max_keepalive"], result.messages
    assert result.status == 1


@test
def an_acl_file_is_used_as_it_is(folder):
    write(folder, "m.conf", "listener 1 ::1\nallow_anonymous true\nacl_file m.acl\n")
    write(folder, "m.acl", "topic weather/#\ntopic deny weather/100%\npattern deny a/%u\n")
    result = Translation("m.conf", folder)
    result.check(folder)
    assert "    acl: %s/m.acl\n" % folder in result.yaml, result.yaml
    assert UNCHECKED % '"[::1]:1"' in result.yaml and result.status == 0, (result.yaml, result.messages)


@test
def an_acl_file_alone_does_not_exclude_clients_with_a_user_name(folder):
    write(folder, "m.conf", "acl_file factory.acl\n")
    result = Translation("m.conf", folder)
    result.check(folder)
    assert UNCHECKED % "127.0.0.1:1883" in result.yaml and result.status == 0, (result.yaml, result.messages)


@test
def listeners_keep_their_own_password_files_and_acl_files(folder):
    """What the first two have in common is not repeated. The last one is left out."""
    write(folder, "m.conf", "per_listener_settings true\n"
          "listener 1 ::1\npassword_file a\n"
          "listener 2 ::1\npassword_file a\n"
          "listener 3 ::1\npassword_file b\n"
          "listener 4 ::1\npassword_file a\nacl_file factory.acl\n"
          "listener 5 ::1\npassword_file c\nprotocol http_api\n")
    result = Translation("m.conf", folder)
    result.check(folder)
    assert_equal(result.yaml.replace(folder, "").partition("plugins:\n")[2], """
  - name: auth
    users: /a
    listeners:
      - address: "[::1]:3"
        users: /b
      - address: "[::1]:4"
        users: /a
        acl: /factory.acl
""")
    assert '\n  # - address: "[::1]:5"\n' in result.yaml, result.yaml
    assert len([l for l in result.messages if ": note: " not in l]) == 1, result.messages


@test
def if_all_listeners_with_files_of_their_own_are_left_out_the_result_is_valid(folder):
    write(folder, "m.conf", "per_listener_settings true\nlistener 1 ::1\nlistener 2 ::1\npassword_file a\npsk_hint x\n")
    result = Translation("m.conf", folder)
    result.check(folder)
    assert result.yaml.endswith("\n  - name: auth\n"), result.yaml


@test
def a_message_names_each_line_that_cannot_be_translated(folder):
    result = Translation("edge.conf", folder)
    result.check(folder)
    assert_equal(result.yaml, "listeners: []\nlog:\n  level: error\nplugins:\n  - name: auth")
    assert [m.split(": ")[:2] for m in result.messages if ": note: " not in m] == [
        ["edge.conf:15", "use_subject_as_username"],
        ["edge.conf:26", "plugin"], ["edge.conf:28", "max_qos"], ["edge.conf:29", "mount_pont"]], result.messages
    assert ("edge.conf:29: mount_pont: unknown option, perhaps mount_point; all listeners and bridges are left out"
            in result.messages)
    assert result.status == 1


@test
def bridges_are_translated_with_their_topics(folder):
    write(folder, "m.conf", "allow_anonymous true\nlistener 1 ::1\n"
          "connection a\naddress 192.0.2.1\ntopic # both 2 here/ there/\ntopic \"\" in 0 x/y z/w\ntopic plain\n"
          "bridge_protocol_version mqttv50\ncleansession true\nkeepalive_interval 30\nremote_clientid site1\n"
          "connection b\naddress b.example.org:8883 c.example.org:8883\ntopic #\nbridge_capath /etc/ssl/certs\n"
          "notifications_local_only true\nbridge_alpn mqtt\nbridge_outgoing_retain false\ntry_private false\n"
          "bridge_max_packet_size 131072\nnotification_topic health/b\nbridge_tls_version tlsv1.3\n"
          "connection c\nbridge_psk 0123\naddress c.example.org\ntopic #\n")
    result = Translation("m.conf", folder)
    result.check(folder)
    assert_equal(result.yaml.partition("plugins:\n")[2], """
  - name: bridge
    remotes:
      - name: a
        address: mqtt://192.0.2.1:1883
        protocol_version: 5.0
        clean_session: true
        keep_alive: 30s
        client_id: site1
        local_state_topic: "$$SYS/broker/connection/site1/state"
        state_topic: "$$SYS/broker/connection/site1/state"
        topics:
          - {both: "#", qos: 2, prefix: there/, local_prefix: here/}
          - {in: "", qos: 0, prefix: z/w, local_prefix: x/y}
          - {out: plain, qos: 0}
      - name: b
        address: mqtts://b.example.org:8883
        protocol_version: 3.1.1
        alpn: mqtt
        retain: false
        try_private: false
        max_packet_size: 128KiB
        min_version: 1.3
        local_state_topic: health/b
        client_id: %s.b
        topics:
          - {out: "#", qos: 0}
          - {out: health/b, qos: 0}
""" % socket.gethostname())
    assert result.changed() == ["address", "bridge_psk"], result.messages
    assert any("into other_addresses" in message for message in result.messages), result.messages


# ---- TLS, WebSocket and the PROXY protocol

def listeners_of(folder, conf):
    """Translates listeners that accept all clients. Returns the result; the daemon has checked it."""
    write(folder, "m.conf", "allow_anonymous true\n" + conf)
    result = Translation("m.conf", folder)
    result.check(folder)
    return result


@test
def a_chain_that_only_the_cafile_has_is_a_change(folder):
    with Authority() as root, Authority(root) as below:
        files = below.certificate("server")
        text = "listener 1 ::1\ncertfile %s\nkeyfile %s\ncafile %s\n" % (files["cert"], files["key"], below.path("ca.pem"))
        result = listeners_of(folder, text)
        assert result.status == 1 and "append them to the certfile" in result.messages[0], result.messages
        with open(files["cert"], "ab") as chain, open(below.path("ca.pem"), "rb") as intermediate:
            chain.write(intermediate.read())
        assert listeners_of(folder, text).status == 0


@test
def listeners_with_certificates_are_translated(folder):
    with Authority() as authority:
        files = authority.certificate("server")
        authority.revoke()
        both = "certfile %s\nkeyfile %s\ncafile %s\n" % (files["cert"], files["key"], authority.path("ca.pem"))
        crl = "crlfile %s\n" % authority.path("crl.pem")
        result = listeners_of(folder, "listener 1 ::1\n%stls_version tlsv1.3\n"
                              "listener 2 ::1\n%s%srequire_certificate true\nuse_identity_as_username true\n"
                              "listener 3 ::1\n%sprotocol websockets\n" % (both, both, crl, both))
        assert_equal(result.yaml.replace(authority.dir, "/tls"), """
listeners:
  - address: "[::1]:1"
    tls:
      cert: /tls/server.pem
      key: /tls/server.key
      min_version: 1.3
    allow_anonymous: true
  - address: "[::1]:2"
    tls:
      cert: /tls/server.pem
      key: /tls/server.key
      client_ca: /tls/ca.pem
      crl: /tls/crl.pem
      require_client_cert: true
      identity: cn
      ignore_uid: true
    allow_anonymous: true
  - address: "[::1]:3"
    tls:
      cert: /tls/server.pem
      key: /tls/server.key
    websocket:
      origins: ["*"]
    allow_anonymous: true
""")
    assert "cafile: note: clients show no certificates" in result.messages[0], result.messages
    assert "use_identity_as_username: if a certificate has several" in result.messages[1], result.messages
    assert result.status == 1 and [one for one in result.messages if ": note: " not in one] == result.messages[1:2]


@test
def listeners_with_pre_shared_keys_are_translated(folder):
    write(folder, "keys", "device:0123456789abcdef\n")
    result = listeners_of(folder, "psk_file keys\nlistener 1 ::1\npsk_hint x\nuse_identity_as_username true\n"
                          "ciphers PSK-AES128-CCM:DEFAULT\nciphers_tls1.3 TLS_AES_128_GCM_SHA256\n")
    assert_equal(result.yaml, """
listeners:
  - address: "[::1]:1"
    tls:
      psk_file: %s/keys
      identity: cn
      ciphers: PSK-AES128-CCM:DEFAULT
      ciphers_tls13: TLS_AES_128_GCM_SHA256
    allow_anonymous: true
""" % folder)
    assert result.status == 0


@test
def listeners_for_browsers_and_proxies_are_translated(folder):
    result = listeners_of(folder, "listener 1 ::1\nwebsockets_origin https://a.example.org\n"
                          "websockets_origin https://b.example.org:8443\nprotocol websockets\nhttp_dir /var/www\n"
                          "listener 2 ::1\nenable_proxy_protocol 2\n")
    assert_equal(result.yaml, """
listeners:
  - address: "[::1]:1"
    websocket:
      origins: [https://a.example.org, https://b.example.org:8443]
    allow_anonymous: true
  - address: "[::1]:2"
    proxy_protocol: true
    allow_anonymous: true
""")
    assert "m.conf:6: http_dir: vibemqd serves no files" in result.messages and result.status == 1


@test
def unix_sockets_are_translated(folder):
    result = listeners_of(folder, "listener 0 /run/mosquitto/m.sock\nlistener 0 m.sock\nlistener 0\n")
    assert_equal(result.yaml, """
listeners:
  - address: unix:/run/mosquitto/m.sock
    allow_anonymous: true
  - address: unix:%s/m.sock
    allow_anonymous: true
""" % folder)
    assert "m.conf:4: listener: port 0 needs the path of a Unix socket; the listener is left out" in result.messages


# ---- single lines

@test
def topic_aliases_are_used_as_by_that_version_of_mosquitto(folder):
    for version, line, n_in, is_aliased in (("2.0", "", 10, False), ("2.0", "max_topic_alias 50", 50, False),
                                            ("2.1", "", 10, True), ("2.1", "max_topic_alias_broker 0", 10, False)):
        conf = "allow_anonymous true\nlistener %d 127.0.0.1\n%s\n" % (free_port(socket.SOCK_STREAM), line)
        with translated(folder, conf, "--mosquitto", version).daemon(folder) as broker:
            screen = broker.open(5)
            screen.connect("screen", properties={"topic_alias_maximum": 10})
            assert screen.expect(p.CONNACK).properties["topic_alias_maximum"] == n_in
            screen.subscribed("home/#")
            broker.client("sensor").publish("home/kitchen/temperature", b"")
            assert ("topic_alias" in screen.expect(p.PUBLISH).properties) == is_aliased


@test
def long_names_and_large_wills_are_accepted_as_by_mosquitto(folder):
    conf = "allow_anonymous true\nlistener %d 127.0.0.1\n" % free_port(socket.SOCK_STREAM)
    with translated(folder, conf).daemon(folder) as broker:
        broker.client("c" * 5000, will=p.Will("gone", bytes(65000))).pinged()


@test
def without_a_listener_only_this_machine_can_connect(folder):
    write(folder, "m.conf", "max_topic_alias 3\n")
    result = Translation("m.conf", folder)
    result.check(folder)
    assert_equal(result.yaml, """
listeners:
  - address: 127.0.0.1:1883
    topic_alias_maximum: 3
    allow_anonymous: true
  - address: "[::1]:1883"
    topic_alias_maximum: 3
    allow_anonymous: true
""")
    assert result.status == 0


@test
def the_default_of_allow_anonymous_is_that_of_mosquitto_2(folder):
    closed, auth = "    allow_anonymous: false\n", "plugins:\n  - name: auth\n"
    for conf, wanted in (("listener 1 ::1\n", closed + auth),
                         ("listener 1 ::1\nallow_anonymous true\n", "    allow_anonymous: true\n"),
                         ("port 1\nbind_address ::1\n", closed + auth),
                         ("per_listener_settings true\nallow_anonymous true\nlistener 1 ::1\n", closed + auth)):
        write(folder, "m.conf", conf)
        result = Translation("m.conf", folder)
        result.check(folder)
        assert_equal(result.yaml, 'listeners:\n  - address: "[::1]:1"\n' + wanted)


@test
def values_are_converted_without_a_change_of_meaning(folder):
    write(folder, "m.conf", "max_packet_size 0\npersistent_client_expiration 36h\nmax_keepalive 0\nlog_type all\n"
          "allow_anonymous true\nlistener 1 ::1\nauto_id_prefix a b\n")
    result = Translation("m.conf", folder)
    result.check(folder)
    assert_equal(result.yaml, """
listeners:
  - address: "[::1]:1"
    assigned_id_prefix: "a b"
    allow_anonymous: true
limits:
  session_expiry_max: 36h
  keep_alive_max: 0s
log:
  level: debug
""")


@test
def a_missing_file_is_an_error(folder):
    result = Translation("none.conf", folder)
    assert result.status == 2 and result.yaml == "" and result.messages == ["none.conf: No such file or directory"]


# ---- the manual

@test
def the_table_in_the_manual_lists_all_translated_options_and_no_unknown_ones(_):
    sys.path.insert(0, os.path.dirname(PROGRAM))
    from translator import bridges, broker, conversion, listeners
    with open(os.path.join(TOP, "contrib/mosquitto2vibemq/OPTIONS.md"), encoding="utf-8") as file:
        table = file.read().partition("\n##")[2]
    theirs = re.sub(r"\|[^|\n]*\|$", "", table, flags=re.M)       # without the last column, which has our names
    rows = set(re.findall(r"`([^`]+)`", theirs))
    others = {*broker.HARMLESS, *broker.ALWAYS_OFF, *listeners.IMPOSSIBLE, *bridges.HARMLESS, *bridges.IMPOSSIBLE}
    assert conversion.OPTIONS - others <= rows, conversion.OPTIONS - others - rows
    unknown = rows - conversion.OPTIONS
    assert not unknown, unknown


# ---- a daemon

@test
def a_daemon_with_a_translated_file_behaves_as_configured(folder):
    port = free_port(1)
    write(folder, "m.conf", "listener %d 127.0.0.1\nmax_qos 1\nmount_point t/\nallow_anonymous true\n"
          "auto_id_prefix edge-\nsys_interval 0\n" % port)
    result = Translation("m.conf", folder)
    assert result.status == 0, result.messages
    broker = Daemon()
    broker.write_settings = lambda: os.path.join(folder, "vibemqd.yaml")
    result.check(folder)
    with broker:
        client = broker.client("")
        assert client.connack.properties["maximum_qos"] == 1
        assert client.connack.properties["assigned_client_identifier"].startswith("edge-")
        client.subscribed("a")
        client.publish("a", b"x")
        client.expect_publish("a", b"x")


run(example_files)
