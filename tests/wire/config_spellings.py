#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""config_spellings.py - a configuration works as it was meant, or a message names the place and the cause"""
import contextlib
import os
import pathlib
import re
import subprocess
import tempfile

from lib.daemon import BUILD
from lib.tap import run, test, within
from lib.users import HASH

EX_CONFIG = 78
ROLE = "roles:\n  - name: r\n    publish: ['#', 厨房/灯/😀]\n    "
AUTH = "plugins:\n  - name: auth\n    allow_anonymous: true\n    "
TOML = """\
# VibeMQ
[server]
bind = "127.0.0.1:1884"  # plain
ws_bind = '127.0.0.1:8083'
workers = 0
[limits]
max_connections = 100_000
retry_interval = 30
[session]
max_keep_alive = 600
[auth]
enabled = true
users = [{ username = "ann", password = "topsecret", role = "device" }]
[acl]
enabled = true
[[acl.roles]]
name = "device"
publish = [
  "a/#",  # all
  "$SYS/x",
]
[[bridge]]
name = "cloud"
address = "127.0.0.1:1885"
[[bridge.forwards]]
local_topic = "sensors/#"
remote_topic = "edge/sensors/#"
qos = 1
[[cluster]]
enabled = true
node_id = "one"
seeds = ["127.0.0.1:7946"]
"""
YAML = """\
listeners:
  - address: "127.0.0.1:1884"
  - address: "127.0.0.1:8083"
    websocket:
      path: /mqtt
workers: auto
limits:
  max_connections: 100_000
  keep_alive_max: 600s
plugins:
  - name: auth
    allow_anonymous: false
    acl: /etc/vibemq/acl.yaml
    users: /etc/vibemq/passwd
  - name: persist
  - name: bridge
    remotes:
      - address: "mqtt://127.0.0.1:1885"
        name: cloud
        client_id: HOST.cloud
        topics:
          - out: "sensors/#"
            qos: 1
            prefix: edge/
  - name: cluster
    enabled: true
    node_id: one
    seeds: ["127.0.0.1:7946"]
"""
ACL = """\
#roles:
#  - name: device
#    publish: ["a/#", "$SYS/x"]
#  - name: without-role
#anonymous: [without-role]
#users:
#  - name: ann
#    roles: device
"""


@contextlib.contextmanager
def new_folder(_):
    with tempfile.TemporaryDirectory(prefix="vibemq-") as name:
        os.chmod(name, 0o755)
        yield pathlib.Path(name)


def check(folder, content, status=0, **environment):
    """What --check-config writes to the standard error."""
    (folder / "v.yaml").write_bytes(content.encode() if isinstance(content, str) else content)
    done = subprocess.run([os.path.join(BUILD, "vibemqd"), "--check-config", "-c", "v.yaml"], cwd=folder, check=False,
                          env=dict(os.environ, VMQ_PLUGIN_DIR=os.path.join(BUILD, ".libs"), **environment),
                          capture_output=True, text=True)
    assert done.returncode == status, (content, done)
    return done.stderr


def check_role(folder, line, status):
    (folder / "acl").write_text(ROLE + line + "\nanonymous: r\n")
    return check(folder, AUTH + "acl: acl\n", status)


@test
def every_encoding_has_the_same_values_and_lines(folder):
    text = "# für alle\nlog: {level: WARN, format: Text}\nlimits:\n  max_qos: 3\n"
    for encoding in ("utf-8", "utf-16-le", "utf-16-be"):
        for end in ("\r\n", "\r"):
            found = check(folder, ("\ufeff" + text).replace("\n", end).encode(encoding), EX_CONFIG)
            assert found.startswith("v.yaml:4:12: max_qos: 3 is out of range"), (encoding, found)
    for encoding in ("utf-16-le", "utf-16-be", "utf-32"):
        found = check(folder, text.encode(encoding), EX_CONFIG)
        assert "v.yaml:1: " in found and "save it as UTF-8" in found, (encoding, found)
    assert "v.yaml:1:4: this is not UTF-8" in check(folder, text.encode("latin-1"), EX_CONFIG)


@test
def characters_that_look_like_others_are_named(folder):
    for text, why in (("limits:\n\u00a0\u00a0max_qos: 1\n", ":2:1: there is a no-break space"),
                      ("limits:\n  max_qos:\u00a01\n  max_inflight: 1\n", ":2:3: there is a no-break space"),
                      ("limits:\n  max_packet_size: 1\u202fMB\n", ":2:20: max_packet_size: the value has a narrow"),
                      ("status_file: a\u200b\n", ":1:14: there is a zero width space"),
                      ("status_file: “a”\n", ":1:14: YAML does not know this typographic quote")):
        assert "v.yaml" + why in check(folder, text, EX_CONFIG), text
    assert check(folder, "# a\u00a0comment\nworkers: 1\n") == ""
    assert "value is a control character" in check(folder, "", VIBEMQ__SERVER_REFERENCE="a\r")


@test
def a_switch_without_a_value_is_told(folder):
    for value in "", "#false", "${EMPTY}":
        found = check(folder, "listeners:\n  - address: 127.0.0.1:1\n    allow_empty_client_id: %s\n" % value,
                      EMPTY="")
        assert "v.yaml:3:" in found, found
        assert "allow_empty_client_id: there is no value, so the default counts: true" in found, found


@test
def a_line_that_is_more_or_less_than_a_token_is_told(folder):
    token = "0123456789abcdef" * 2
    for line, status, why in (("-" * 40, EX_CONFIG, "a comment"), ("// " + token, EX_CONFIG, "a comment"),
                              ("; " + token, EX_CONFIG, "a comment"), (token + " # grafana", 0, "the whole line"),
                              ('"%s"' % token, 0, "the whole line"), ("TOKEN=" + token, 0, "the whole line")):
        (folder / "tokens").write_text("//%s==\n%s\n" % (token, line))
        found = check(folder, "plugins: [{name: http, token_file: tokens}]\n", status)
        assert "tokens:2: " in found and why in found and "tokens:1" not in found and token not in found, found


@test
def a_denial_that_would_deny_nothing_is_told(folder):
    for line, why in (("deny: #", "with the quotes"), ("deny: # # all", "with the quotes"),
                      ("deny: [#]", "with the quotes"), ("deny: [a, #]", "with the quotes"),
                      ("deny:", "no value"), ("deny: ~", "no value"), ("deny: #/a", "needs quotes"),
                      ("deny: a, b", "as a list"), ("deny: [a,\u00a0b]", "no-break space")):
        found = check_role(folder, line, EX_CONFIG)
        assert "acl:4:" in found and why in found, (line, found)
    for line in ("deny:\n      - a\n      - #", "deny:\n      - a\n      - # all"):
        assert "acl:6:" in (found := check_role(folder, line, EX_CONFIG)) and "quotes" in found, found
    for line, why in (("deny: a,b", "one value"), ("deny: a\n      b", "one value"),
                      ("deny: ['a, b']", "one value"), ("deny: |\n      a\n", "one value"), ("deny: 'a '", "a space"),
                      ("deny: a/*", "no wildcard"), ("deny: a/b*", "no wildcard"), ("deny: a/ #", "remove the space"),
                      ("deny: a/{username}/#", "%u"), ('deny: "a,b"', "one value"), ("deny: 'a;b'", "one value")):
        found = check_role(folder, line, 0)
        assert found.count("acl:4:") == 1 and why in found, (line, found)
    for line in ("deny: []", "deny: '#'", "deny: a/#", "deny: ['living room/#']", "deny: #\n      - a",
                 "deny: ${UNSET:-}", "deny: a/ # with the slash", "deny: ['a,b']"):
        assert "acl:" not in check_role(folder, line, 0), line


@test
def a_line_of_an_acl_file_that_means_something_else_is_told(folder):
    def check_line(line):
        (folder / "acl").write_text("pattern #\n" + line + "\n")
        return check(folder, AUTH + "acl: acl\n")

    for line, why in (("user ann # guest", "a comment"), ('user "ann"', "quotes"), ("user ann, bob", "one"),
                      ("topic deny write a/#", "spaces"), ("topic deny a // no", "spaces"),
                      ("topic deny “a”", "quotes"),
                      ("pattern deny u/%U", "lower case"),
                      ("topic deny", "missing"), ("pattern read", "missing"), ("topic deny a/*", "no wildcard"),
                      ("topic deny 'a'", "quotes"), ("pattern deny a, b", "one"), ("topic deny a/%u/#", "pattern"),
                      ("pattern deny a/${clientid}", "%c"), ("topic deny a*", "no wildcard"),
                      ("topic deny a,b", "one"), ("topic read $share/g/a/#", "no effect"),
                      ("pattern $share/g/%u", "no effect"), ("topic deny $share/#", "no effect")):
        found = check_line(line)
        assert found.count("acl:2:") == 1 and why in found.partition("acl:2:")[2], (line, found)
    for line in ("user ann#1", "user CN=ann, O=works", "topic deny living room/#", "pattern deny %u", "topic read deny",
                 "topic 5*3", "topic 100%"):
        assert "acl:" not in check_line(line), line


@test
def a_verdict_of_the_service_that_could_not_count_is_an_error(folder):
    http = AUTH + "sources: [http: {url: 'http://127.0.0.1:1/', %s}]\n"
    assert "add verdict_value" in check(folder, http % "verdict_member: a", 78)
    assert "remove one of the two" in check(folder, http % "verdict_value: a, ignore_body: true", 78)


@test
def an_option_without_a_value_or_a_default_is_told(folder):
    assert check(folder, "server_reference:\n").count("v.yaml:1:18: server_reference: there is no value") == 1
    assert "REFERENCE: server_reference: there is no value" in check(folder, "", VIBEMQ__SERVER_REFERENCE="")
    assert check(folder, "limits: # none\nlog:\n  level: # default\n") == ""


@test
def an_empty_comment_is_one_where_no_topic_can_be_meant(folder):
    assert check(folder, "limits: #\nlog:\n  level: #\nplugins: #\n#  - name: auth\n") == ""


@test
def no_file_in_conf_d_is_ignored_in_silence(folder):
    (folder / "conf.d").mkdir()
    for name in (".hidden", "a.yaml~", "a.yaml.dpkg-old", "README", "a.yaml.txt", "b.conf"):
        (folder / "conf.d" / name).write_text("nonsense: 1\n")
    found = check(folder, "")
    assert found.count("is not read") == 2 and "a.yaml.txt is" in found and "b.conf is" in found, found
    for name in ("b.yml", "a.YAML"):
        (folder / "conf.d" / name).write_text("nonsense: 1\n")
        assert name + ":1:1: unknown key" in check(folder, "", EX_CONFIG)
        (folder / "conf.d" / name).unlink()


@test
def a_configuration_under_a_wrong_name_in_conf_d_is_refused_unless_it_is_a_copy(folder):
    (folder / "conf.d").mkdir()
    (folder / "conf.d" / "passwd").write_text("plugins:%s\n" % HASH)
    (folder / "conf.d" / "keys").mkdir()
    for status, names in ((EX_CONFIG, ("acl.conf", "acl", "acl.yaml.txt", "acl.ymal")),
                          (0, ("a.yaml.dpkg-dist", "a.conf.bak", "a.conf~", "#a.conf#", "a.yaml.1", "a.yml.template"))):
        for name in names:
            (folder / "conf.d" / name).write_text("# rights\nplugins: [{name: auth, acl: a}]\n")
            said = check(folder, "", status)
            assert status == 0 or name + " is not read" in said.splitlines()[-1], said
            (folder / "conf.d" / name).unlink()


@test
def a_port_is_a_part_of_an_address(folder):
    assert '"listeners: [{address: 127.0.0.1:1884}]"' in check(folder, "port: 1884\n", EX_CONFIG)
    assert '"address: 127.0.0.1:1883"' in check(folder, "listeners:\n  - host: a\n", EX_CONFIG)


@test
def toml_is_answered_with_yaml_that_is_valid_and_has_no_password(folder):
    first, answer = check(folder, TOML, EX_CONFIG).split("\n", 1)
    assert first.startswith("v.yaml:2: this is TOML"), first
    written = "".join(line for line in answer.splitlines(True) if not line.lstrip().startswith("#"))
    assert written == YAML.replace("HOST", os.uname().nodename), answer
    assert ACL in answer and "topsecret" not in answer, answer
    assert answer.count("not translated") == 1 and "Line 8 is not translated: limits.retry_interval" in answer
    (folder / "passwd").write_text("")
    (folder / "acl.yaml").write_text(ACL[1:].replace("\n#", "\n"))
    answer = answer.replace("/etc/vibemq/", "")
    assert "the cluster has no secret" in check(folder, answer, EX_CONFIG, STATE_DIRECTORY=str(folder))
    (folder / "cluster.secret").write_text("x" * 32)
    for choice in "secret_file", "secret_mode":
        check(folder, answer.replace("#" + choice, choice), STATE_DIRECTORY=str(folder))
    assert "v.yaml:2: this file is TOML" in check(folder, "[log]\nlevel = 'info\n", EX_CONFIG)


def translate(folder, toml):
    """The plugins without comments, and the keys whose defaults the comments name."""
    answer = check(folder, toml, EX_CONFIG)
    assert "not translated" not in answer, answer
    plugins = re.sub(r"(?m)^ *#.*", "", answer.partition("\nplugins:")[2])
    return " ".join(plugins.split()), set(re.findall(r"# Default of (\S+)", answer))


@test
def toml_keeps_its_defaults_for_persistence_metrics_and_the_cluster(folder):
    assert translate(folder, "[metrics]\nenabled = true\n[[cluster]]\nnode_id = 'a'\n")[0] == (
        '- name: persist - name: http address: "0.0.0.0:9090" token_file: /etc/vibemq/http.token '
        "- name: cluster enabled: false node_id: a secret_mode: none")
    assert translate(folder, "[persistence]\nenabled = false\n[metrics]\n")[0] == ""
    assert "token_file" not in translate(folder, "[metrics]\nenabled = true\nbind = '[::1]:9090'\n")[0]


@test
def toml_without_users_stays_open(folder):
    answer = check(folder, "[server]\nbind = '127.0.0.1:1'\nproxy_protocol.enabled = true\n", EX_CONFIG)
    assert "    allow_anonymous: true\n" in answer, answer
    check(folder, answer.split("\n", 1)[1], STATE_DIRECTORY=str(folder))


@test
def defaults_of_toml_that_admit_more_or_keep_less_are_only_named(folder):
    plugins, named = translate(folder, "[auth]\nenabled = true\n[[bridge]]\naddress = 'b'\nclient_id = 'c'\n")
    assert "allow_anonymous: false" in plugins and "clean_session" not in plugins, plugins
    assert {"auth.allow_anonymous", "clean_start", "limits.max_queued_messages"} <= named, named
    assert not named & {"client_id", "dead_node_grace_period"}, named
    assert "rights of acl.default" in check(folder, "[acl]\nenabled = true\ndefault.publish = ['#']\n", EX_CONFIG)


@test
def the_short_keys_of_a_bridge_in_toml_forward_only_their_topics(folder):
    for table in "forward", "forwards":
        toml = "[[bridge]]\naddress = 'b'\n[[bridge.%s]]\nlocal = 'a/#'\nremote = 'edge/a/#'\n" % table
        assert translate(folder, toml)[0].endswith('topics: - out: "a/#" prefix: edge/')


@test
def a_mosquitto_conf_is_answered_with_its_converter(folder):
    found = check(folder, "# edge\nconnection a\naddress b:1883\nremote_password c: d\n", EX_CONFIG)
    assert found.startswith("v.yaml:2: ") and "mosquitto2vibemq" in found, found
    assert "mosquitto" not in check(folder, "workers 1\nlog: {level: info}\n", EX_CONFIG)


@test
def a_variable_may_hold_a_list(folder):
    versions = "listeners:\n  - address: 127.0.0.1:1\n    protocol_versions: ${V}\n"
    for good in "[3.1, 5.0]", '["3.1","5.0"]', " [5.0]\n", "5.0":
        assert check(folder, versions, V=good) == ""
    for bad, why in (("[5.0, '${X}']", '"${X}" is not one of'), ("[::1]:1", '"[::1]:1" is not one of'),
                     ("[3.1, 5.0", "not a list"), ("[3.1]\nb: c", "not a list")):
        assert why in check(folder, versions, EX_CONFIG, V=bad)
    assert 'VIBEMQ__LISTENERS: address: "x"' in check(
        folder, "", EX_CONFIG, VIBEMQ__LISTENERS="[{address: 127.0.0.1:1}, {address: x}]")


@test
def a_list_in_a_variable_is_overridden_like_any_other(folder):
    for plugins in "[{name: auth, acl: missing}]", "- name: auth\n  acl: missing\n":
        override = {"VIBEMQ__PLUGINS__AUTH__ALLOW_ANONYMOUS": "true"}
        assert '"missing"' in check(folder, "plugins: ${P}", EX_CONFIG, P=plugins)
        assert '"missing"' in check(folder, "plugins: ${P}", EX_CONFIG, P=plugins, **override)
        assert '"missing"' in check(folder, "", EX_CONFIG, VIBEMQ__PLUGINS=plugins, **override)
        assert '"other"' in check(folder, "", EX_CONFIG, VIBEMQ__PLUGINS__AUTH__ACL="other", VIBEMQ__PLUGINS=plugins)
    assert "without quotes" in check(folder, "watch_files: '${W}'", W="[v.yaml]")


def check_two(folder, first, second, status=0, **environment):
    (folder / "conf.d").mkdir(exist_ok=True)
    (folder / "conf.d" / "a.yaml").write_text(second)
    return check(folder, first, status, **environment)


@test
def listeners_from_a_variable_replace_the_earlier_ones(folder):
    bad, good = "[{address: x}]", "[{address: 127.0.0.1:1}]"
    both = "[{address: x}, {address: 127.0.0.1:1}]"
    for first, second in (bad, "${GOOD}"), ("${BAD}", "${GOOD}"), (both, "${GOOD}"), ("${BOTH}", good):
        said = check_two(folder, "listeners: " + first, "listeners: " + second, BAD=bad, GOOD=good, BOTH=both)
        assert "a.yaml:1:12: listeners: " in said and "the listener x of v.yaml:1:" in said, said
        assert said.count("is dropped") == 1, said
    changed = "listeners: [{address: 127.0.0.1:1, max_qos: 0}]"
    assert "is dropped" in check_two(folder, changed, "listeners: ${L}", L=good)
    assert 'address: "x"' in check_two(folder, "listeners: " + bad, "listeners: " + good, EX_CONFIG)
    said = check_two(folder, "listeners: ${BAD}", "listeners: " + good, EX_CONFIG, BAD=bad)
    assert 'address: "x"' in said and "is appended" in said, said


@test
def another_file_may_repeat_a_listener_but_not_change_it(folder):
    first = "listeners:\n  - address: 127.0.0.1:1\n    allow_anonymous: ${OPEN:-}\n"
    assert check_two(folder, first, "listeners: [{address: 127.0.0.1:1}]") == ""
    assert 'address: "x"' in check_two(folder, first, "listeners: [{address: 127.0.0.1:1}, {address: x}]", EX_CONFIG)
    for more, value in ("", "true"), (", max_qos: 1", ""), (", websocket: ", ""):
        second = "listeners: [{address: 127.0.0.1:1%s}]" % more
        assert "is taken" in check_two(folder, first, second, EX_CONFIG, OPEN=value)


@test
def other_lists_from_a_variable_are_appended(folder):
    said = check_two(folder, "plugins: [{name: auth, acl: missing}]", "plugins: ${P}", EX_CONFIG,
                     P="[{name: sparkplug}]")
    assert '"missing"' in said and "appended" not in said, said
    said = check_two(folder, "limits: {clients: [{user: a}]}", "limits:\n  clients: ${C}", EX_CONFIG,
                     C="[{user: a, important: true}]")
    assert "a.yaml:2:12: clients: this list is appended" in said and "never applies" in said, said
    check_two(folder, "limits: {clients: [{user: a}]}", "limits: {clients: [{user: a}]}")


@test
def a_text_from_a_variable_stays_one_although_it_looks_like_a_list(folder):
    for value in "${T}", "'${T}'":
        text = "response_information: " + value
        assert check(folder, text, T="[a, b]") == ""
        assert check_two(folder, text, text, T="[a, b]") == ""
        said = check_two(folder, "response_information: ${A}", text, EX_CONFIG, A="[a]", T="[a%x]")
        assert '"%x" is not valid' in said, said
    assert check(folder, "", T="", VIBEMQ__RESPONSE_INFORMATION="[a, b]") == ""


@test
def a_variable_in_quotes_may_hold_a_list(folder):
    for good in "[3.1, 5.0]", '["5.0"]', "[5.0]":
        assert check(folder, "listeners: [{address: 127.0.0.1:1, protocol_versions: '${V}'}]", V=good) == ""
    assert check(folder, "listeners: '${L}'", L="[{address: 127.0.0.1:1}]") == ""
    assert check(folder, "watch_files: '${W}'", W="[v.yaml, w.yaml]") == ""
    assert "not as an item" in check(folder, "watch_files:\n  - ${W}", EX_CONFIG, W="[v.yaml, w.yaml]")


@test
def a_limit_of_clients_that_shortens_the_queue_of_their_group_is_told(folder):
    def said(*entries, more=""):
        return check(folder, "limits:\n  clients:\n" + "".join(f"    - {{{entry}}}\n" for entry in entries) + more)
    worker, large = "client_id: worker-*, max_queued_messages: 100", "user: a, max_queued_messages: 200000"
    assert "v.yaml:3:50: max_queued_messages: this also limits the queue of a shared group" in said(worker)
    assert '{client_id: "$share/*", max_queued_bytes: 1GiB}' in said("user: a, max_queued_bytes: 1MiB")
    folder.chmod(0o777)
    assert "shared group" in said(large, more=f"plugins: [{{name: persist, path: {folder}}}]")
    assert said('client_id: "$share/*", max_queued_messages: 1000000', worker) == ""
    assert said(large, "user: b, max_inflight: 1", "user: c, max_queued_messages: 0",
                "client_id: $export/*, max_queued_messages: 1") == ""
    assert said(worker, more="  max_queued_messages: 50\n") == said(worker, more="  shared_available: false\n") == ""


@test
def a_variable_that_only_looks_like_a_setting_is_named(folder):
    for name in "vibemq__workers", "VIBEMQ_WORKERS", "VIBEMQ_AUTH_USER", "VIBEMQ_PLUGIN_DIR":
        assert name + " has no effect" in check(folder, "", **{name: "1"})
    for name in "VIBEMQ_PLUGINS__AUTH__USERS", "VIBEMQ_PLUGINS_AUTH_ACL", "VIBEMQ_AUTH_ACL", "VIBEMQ_LIMITS_MAX_QOS":
        assert name + " has no effect" in check(folder, "", EX_CONFIG, **{name: "1"})
    others = ("SERVICE_PORT", "CLUSTER_SERVICE_HOST", "AUTH_PORT", "AUTH_PORT_80_TCP_ADDR", "CONTROL", "WORKERS",
              "ACL_PORT", "PLUGINS_SERVICE_HOST", "LISTENERS_PORT_1883_TCP")
    assert "VIBEMQ" not in check(folder, "workers: ${VIBEMQ_WORKERS}", **{"VIBEMQ_" + name: "1" for name in others})


@test
def a_missing_space_or_missing_quotes_are_named(folder):
    for text, line in (("workers:1", 1), ("workers:1\n\nlog: {}", 1), ("log: {}\nworkers:1\nlimits: {}", 2),
                       ("log:\n  level:info", 2), ("log: {level:info}", 1), ("workers:1 # one\nlog: {}", 1),
                       ("plugins:\n  - name:auth\n    acl: a", 2), (AUTH + "acl:/a\n", 4)):
        error = check(folder, text, EX_CONFIG)
        assert "v.yaml:%d:" % line in error and "a space must follow" in error, (text, error)
    for line in "deny: %u/a", "deny: [a, %c/#]":
        assert "needs quotes" in check_role(folder, line, EX_CONFIG)


@test
def a_mount_point_with_an_unknown_placeholder_is_refused(folder):
    listener = "listeners: [{address: 127.0.0.1:1, mount_point: '%s'}]"
    for prefix in "%c/", "%U/", "%u/%c/", "{username}/", "${username}/", "$${clientid}/", "t/$user/", "%(user)s/", \
            "dev-%c_x/", "%clientid%/", "{{ client_id }}/", "<user>/", "t_$USERNAME/":
        assert "mount_point" in check(folder, listener % prefix, EX_CONFIG)
    for prefix in "%u/", "100%/", "caf%C3%A9/":
        check(folder, listener % prefix)
    check(folder, "listeners: [{address: 127.0.0.1:1, mount_point: '%c/', literal_mount_point: true}]")


@test
def what_a_document_adds_to_a_name_is_told_in_every_file(folder):
    for name, why in (("“a”", "typographic quotes"), ("a’", "typographic quotes"), ("`a`", "quotes"), ("a–b", "dash"),
                      ('="007"', "quotes"), ("a/＃", "looks like"), ("oﬃce", "ligature"), ("•a", "bullet"),
                      ("ku\u0308che", "combining"), ("\u304b\u3099", "combining"), ("\u1112\u1161", "combining"),
                      ("5k\u2126", "another code"), ("Ann’s/küche-1", None), ("ज़िला/ห้องน้ำ/한/❤\ufe0f", None)):
        (folder / "acl").write_text("user %s\ntopic deny %s\n" % (name, name))
        (folder / "passwd").write_text("%s:%s\n" % (name, HASH))
        found = check(folder, AUTH + "acl: acl\n    users: passwd\nlimits:\n  clients:\n    - user: ${N}\n"
                      "      max_queued_messages: 1\n", N=name) + check_role(folder, "deny: ['%s']" % name, 0)
        for place in "acl:1:", "acl:2:", "acl:4:", "passwd:1:", "v.yaml:8:":
            told = [line for line in found.splitlines() if place in line]
            assert len(told) == 1 and why in told[0] if why else not told, (name, place, found)


@test
def quotes_or_a_name_around_a_secret_are_told(folder):
    secret = "0123456789abcdef" * 2
    service = "sources: [{http: {url: 'http://127.0.0.1:1/', headers: [{name: X-Key, value_file: ./hidden}]}}]"
    for line, why in (('"%s" \r', "quotes"), ("'%s'", "quotes"), ("“%s”", "quotes"), ("JWT_SECRET=%s", "a name"),
                      ('export HMAC="%s"', "a name"), ("secret: %s", "a name"), ("%s # old", "a comment"),
                      ("%s", None), ("KEY%s==", None), ("k3=%s#'", None)):
        (folder / "hidden").write_text(line % secret + "\n")
        (folder / "hidden").chmod(0o600)
        for source in "sources: [{jwt: {secret: ./hidden}}]", service:
            found = check(folder, AUTH + source)
            assert re.search("hidden:1: .*" + why, found) if why else "hidden:" not in found, (line, source, found)
            assert secret not in found


@test
def a_device_or_a_huge_file_is_refused(folder):
    with open(folder / "huge", "wb") as file:
        file.truncate(2 << 30)
    for text in ("plugins: [{name: http, token_file: %s}]",
                 "plugins: [{name: http, tokens: [{name: a, file: %s, rights: read}]}]",
                 "listeners: [{address: 127.0.0.1:1, tls: {psk_file: %s}}]",
                 "listeners: [{address: 127.0.0.1:1, tls: {cert: %s, key: ./huge}}]"):
        assert "it is a device" in check(folder, text % "/dev/zero", EX_CONFIG), text
        assert "it is larger than" in check(folder, text % "./huge", EX_CONFIG), text


@test
def listeners_share_one_reading_of_the_acl_file(folder):
    (folder / "acl").write_text(ROLE + "deny: a/*\n")
    found = check(folder, "listeners: [{address: 127.0.0.1:1}]\n" + AUTH +
                  "acl: acl\n    listeners: [{address: 127.0.0.1:1, allow_anonymous: false}]\n")
    assert found.count("no wildcard") == 1, found


@test
@within(120)
def an_acl_file_holds_100000_users_with_a_role_each(folder):
    role = '  - name: r{0}\n    publish: ["plant/{0}/up/#", "plant/{0}/state"]\n    subscribe: ["plant/{0}/down/#"]\n'
    user = "  - name: device-{0}\n    roles: [r{0}]\n"
    (folder / "acl").write_text("roles:\n" + "".join(map(role.format, range(100000))) +
                                "users:\n" + "".join(map(user.format, range(100000))))
    assert "acl:" not in check(folder, AUTH + "acl: acl\n")
    (folder / "acl").write_text("roles:\n" + "#" * (64 << 20))
    assert "it is larger than 64 MiB" in check(folder, AUTH + "acl: acl\n", EX_CONFIG)


run(given=new_folder)
