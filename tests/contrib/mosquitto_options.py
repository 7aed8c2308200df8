# SPDX-License-Identifier: Apache-2.0
"""mosquitto_options.py - mosquitto2vibemq drops no option of mosquitto 2.0 and 2.1 in silence

Each option is added to files of several kinds, with a value that is not the default. It must change the result, or get
a message.
"""
import contextlib
import io
import os
import re
import sys
from unittest import mock

from contrib.mosquitto_translation import PROGRAM, example_files, translated, write
from lib.tap import run, test

sys.path.insert(0, os.path.dirname(PROGRAM))
from translator import conversion, main  # noqa: E402

OPEN = "allow_anonymous true\nlistener 1 ::1\n"
TLS = OPEN + "certfile cert\nkeyfile key\n"
BRIDGE = OPEN + "connection b\naddress there\ntopic a\nremote_username u\n"
PLACES = {
    "listener": OPEN,
    "no listener": "",
    "everywhere": "allow_anonymous true\nlistener 1\n",
    "host name": "allow_anonymous true\nlistener 1 here.example.org\n",
    "unix socket": "allow_anonymous true\nlistener 0 socket\n",
    "before a listener": "%s" + OPEN,
    "own settings": "per_listener_settings true\nlistener 1 ::1\n",
    "before own settings": "per_listener_settings true\n%slistener 1 ::1\n",
    "websocket": OPEN + "protocol websockets\n",
    "tls": TLS,
    "client certificates": TLS + "cafile ca\nrequire_certificate true\n",
    "keys": "psk_file keys\n" + OPEN + "psk_hint h\n",
    "plugin": OPEN + "plugin mosquitto_password_file.so\nplugin_opt_password_file users\n",
    "own plugin": OPEN + "plugin mosquitto_persist_sqlite.so\n",
    "bridge": BRIDGE,
    "bridge 5.0": BRIDGE + "bridge_protocol_version mqttv50\n",
    "bridge with tls": BRIDGE + "bridge_cafile ca\n",
    "bridge without state": BRIDGE + "notifications false\n",
}

# In the first place that is named, the lines give this exit status. A line without a value gets "true".
LINES = [
    ("listener", 0, """
        accept_protocol_versions 5; allow_zero_length_clientid false; auto_id_prefix a; autosave_interval 60;
        autosave_on_changes; bind_interface lo; check_retain_source false; connection_messages false; dhparamfile f;
        enable_proxy_protocol 2; ffdc_output f; global_max_connections 5; listener 2 ::1;
        listener_allow_anonymous false;
        listener_auto_id_prefix a; log_dest syslog; log_facility 5; log_timestamp false; log_timestamp_format %H;
        log_type all; max_connections 5; max_inflight_bytes 5; max_inflight_messages 5; max_log_entries 5;
        max_packet_size 5000; max_qos 1; max_queued_bytes 5; max_queued_messages 5; max_topic_alias 5;
        max_topic_alias_broker 5; maximum_qos 1; memory_limit 100000000; mount_point m/; packet_buffer_size 8192;
        password_file other; persistence; persistence_file f; persistence_location /data/;
        acl_file f;
        persistent_client_expiration 1d; pid_file f; plugin_load p mosquitto_acl_file.so; protocol websockets;
        psk_file other; queue_qos0_messages; retain_available false; retain_expiry_interval 5; retained_persistence;
        retry_interval 5; set_tcp_nodelay; store_clean_interval 5; sys_interval 5; trace_level 5; trace_output f;
        message_size_limit 5; use_username_as_clientid;
        user u; websockets_headers_size 4096; websockets_log_level 5; websockets_origin https://example.org"""),
    ("listener", 1, """
        allow_duplicate_messages; auth_plugin other.so; clientid_prefixes a;
        connection c; enable_control_api; global_max_clients 5; global_plugin other.so; http_dir d; include_dir none;
        log_dest topic; max_keepalive 5; packet_buffer_size 8193; plugin other.so; plugin_use p;
        protocol http_api; proxy_protocol_v2_require_tls; upgrade_outgoing_qos;
        websockets_headers_size 8193"""),
    ("no listener", 0, "allow_anonymous false; bind_address ::1; port 2"),
    ("everywhere", 0, "socket_domain ipv4"),
    ("everywhere", 1, "bind_interface eth0"),
    ("host name", 1, "socket_domain ipv4"),
    ("tls", 0, "cafile other; capath d; certfile other; ciphers HIGH; ciphers_tls1.3 C; crlfile f; keyfile other; "
               "tls_version tlsv1.3"),
    ("tls", 1, "disable_client_cert_date_checks; psk_hint other; tls_engine e; tls_engine_kpass_sha1 00; "
               "tls_keyform engine; tls_version tlsv1.1; use_identity_as_username; use_subject_as_username"),
    ("keys", 1, "require_certificate"),
    ("plugin", 0, "auth_opt_other x; auth_plugin_deny_special_chars false; plugin_opt_other x"),
    ("own plugin", 0, "plugin_opt_db_file /data/db; plugin_opt_flush_period 5"),
    ("bridge", 0, """
        address other; addresses other; bridge_alpn a; bridge_cafile other; bridge_capath /etc/ssl/certs;
        bridge_max_packet_size 5000; bridge_max_topic_alias 5; bridge_outgoing_retain false;
        bridge_protocol_version mqttv50; bridge_receive_maximum 5; bridge_reload_type immediate;
        bridge_session_expiry_interval 5; bridge_tcp_keepalive 5 5 5; bridge_tcp_user_timeout 5;
        bridge_tls_use_os_certs;
        cleansession; clientid c; idle_timeout 5; keepalive_interval 10; local_clientid c; local_password p;
        local_username u; notifications false; notifications_local_only; password p; remote_clientid c;
        remote_password p; remote_username other; restart_timeout 5; round_robin; threshold 5; topic other;
        notification_topic t; try_private false; username other"""),
    ("bridge", 1, """
        bridge_attempt_unsubscribe false; bridge_bind_address ::1; bridge_certfile f; bridge_ciphers C;
        bridge_ciphers_tls1.3 C; bridge_identity i; bridge_keyfile f; bridge_psk 00; local_cleansession;
        start_type lazy"""),
    ("bridge 5.0", 0, "bridge_session_expiry_interval 0xFFFFFFFF"),
    ("bridge 5.0", 1, "bridge_session_expiry_interval 3600"),
    ("bridge with tls", 0, "bridge_insecure; bridge_tls_version tlsv1.3"),
    ("bridge with tls", 1, "bridge_require_ocsp"),
]
CASES = [(place, status, line if " " in line else line + " true")
         for place, status, lines in LINES for line in re.split(r";\s+", lines.strip())]

# These say what holds there anyway, or a later line overrules them as it does in mosquitto.
REPEATED = {("allow_anonymous false", "own settings"), ("listener_allow_anonymous false", "own settings"),
            ("allow_anonymous false", "before a listener")}


def translate(text):
    """Returns the status, the result without comments, and the messages. In this process, as there are thousands."""
    write(".", "m.conf", text)
    out, err = io.TextIOWrapper(io.BytesIO()), io.StringIO()
    with mock.patch("sys.argv", ["", "--mosquitto", "2.0", "m.conf"]), \
            contextlib.redirect_stdout(out), contextlib.redirect_stderr(err):
        status = main.main()
    return status, re.sub(r"(?m)^ *#.*\n", "", out.buffer.getvalue().decode()), err.getvalue()


def with_line(place, line):
    return PLACES[place] % line if "%s" in PLACES[place] else PLACES[place] + line


@test
def each_option_that_the_script_knows_is_tried(_):
    """per_listener_settings has its effect through other lines, so it is among the places."""
    tried = {line.split()[0] for _, _, line in CASES}
    assert conversion.OPTIONS - tried == {"per_listener_settings"}, conversion.OPTIONS - tried


@test
def each_option_changes_the_result_or_gets_a_message_wherever_it_is(folder):
    silent = []
    with contextlib.chdir(folder):
        for place in PLACES:
            without = translate(with_line(place, ""))[1]
            for _, _, line in CASES:
                text = with_line(place, line + "\n")
                _, result, messages = translate(text)
                number = text.splitlines().index(line) + 1
                if (result == without and "m.conf:%d: " % number not in messages and text.count(line + "\n") == 1
                        and (line, place) not in REPEATED):
                    silent.append("%s (%s)" % (line, place))
    assert not silent, "\n".join(silent)


@test
def the_status_is_1_for_just_the_options_whose_loss_clients_can_notice(folder):
    with contextlib.chdir(folder):
        found = [(line, status, translate(with_line(place, line + "\n"))) for place, status, line in CASES]
    wrong = ["%s: %d\n%s" % (line, result[0], result[2]) for line, status, result in found if result[0] != status]
    assert not wrong, "\n".join(wrong)


@test
def the_note_about_the_folder_of_the_database_says_where_the_journal_is(folder):
    result = translated(folder, "persistence true\npersistence_location /mosquitto/data/\n")
    assert re.match("m.conf:2: persistence_location: note: .*/var/lib/vibemq.* option path", result.messages[1])
    assert result.status == 0


run(example_files)
