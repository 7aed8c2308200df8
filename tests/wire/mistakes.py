# SPDX-License-Identifier: Apache-2.0
"""mistakes.py - mistakes in the configuration are reported with file, line and remedy

The broker refuses to start with the same message as --check-config, and with status 78. An address that is in
use is found only at the start. The status is then 1, because the address may be free later.
"""
import os
import re
import signal
import socket
import subprocess
import tempfile

from lib import tiny
from lib.daemon import BUILD, Daemon, share_plugin
from lib.tap import PATIENCE, run, skip, test
from lib.wait import wait_until

EX_CONFIG = 78
HASH = "$5$2CHTgOkPsyg4Pb6M$RljiTPcDMDWoJc57Cz3qfTOmuLBx7jaP84Kq4DJgbz1"
FILES = {
    "good": "ann:%s\n" % HASH,
    "plain": "# users\nann:secret\n",
    "filter.yaml": "roles:\n  - name: r\n    publish: [a/#/b]\n",
    "role.yaml": "roles: []\nusers:\n  - name: ann\n    roles: [admin]\n",
}
LISTENER = "listeners:\n  - address: 127.0.0.1:0\n"
AUTH = "plugins:\n  - name: auth\n    users: "
CLUSTER = "plugins:\n  - name: cluster\n    "


class Broker:
    """Runs the daemon with configurations, in a folder with some files."""

    plugin_dir = Daemon.plugin_dir

    def __init__(self, _):
        self.folder = tempfile.TemporaryDirectory(prefix="vibemq-")
        self.config = os.path.join(self.folder.name, "v.yaml")
        self.output = ""

    def __enter__(self):
        for name, text in FILES.items():
            self.write(name, text)
        return self

    def __exit__(self, *what):
        self.folder.cleanup()

    def write(self, name, text):
        with open(os.path.join(self.folder.name, name), "w", encoding="utf-8") as file:
            file.write(text)

    def run(self, text, *arguments):
        """Returns the exit status and the last line of output."""
        self.write("v.yaml", text.replace("HERE", self.folder.name))
        done = subprocess.run([os.path.join(BUILD, "vibemqd"), "-c", self.config, *arguments], text=True,
                              env=dict(os.environ, VMQ_PLUGIN_DIR=self.plugin_dir), timeout=60 * PATIENCE, check=False,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.output = done.stdout.replace(self.folder.name + "/", "")
        return done.returncode, self.output.splitlines()[-1]

    def refuses(self, text, complaint):
        """Expects this message, which begins with file, line and column, from --check-config and from a start."""
        checked, started = self.run(text, "--check-config"), self.run(text)
        assert checked == (EX_CONFIG, complaint), "%s\n%s" % (text, checked)
        assert started == (EX_CONFIG, "vibemqd: " + complaint), "%s\n%s" % (text, started)


@test
def the_check_names_independent_mistakes_at_once(broker):
    text = """listeners:
  - {address: "0.0.0.0:1883", mount_point: ""}
  - {address: "0.0.0.0:1884"}
plugins:
  - {name: cluster, takeover_port: 0}
"""
    assert broker.run(text, "--check-config")[0] == EX_CONFIG
    remedies = ("0.0.0.0:1884: add", "0.0.0.0:1883: add", 'add "secret_file', '"takeover_port": remove',
                "remove the key")
    lines = broker.output.splitlines()
    assert len(lines) == len(remedies) and all(map(str.__contains__, lines, remedies)), broker.output
    broker.refuses(text, lines[-1])
    assert broker.run("listeners: [{adress: 127.0.0.1:0}]\n", "--check-config")[1] + "\n" == broker.output


@test
def a_listener_with_an_invalid_address_is_refused(broker):
    for text, complaint in (
            ("listeners:\n  - address: 127.0.0.1:1883\n  - address: 127.0.0.1:1883\n",
             "v.yaml:3:14: address: 127.0.0.1:1883 is taken by the listener at 127.0.0.1:1883, v.yaml:2:5: give one "
             "of them another address"),
            ("listeners:\n  - address: 127.0.0.300:1883\n",
             'v.yaml:2:14: address: "127.0.0.300:1883" is not an address: write host:port, 192.0.2.1:1883, '
             'unix:/path or, with the quotes, "[2001:db8::1]:1883"')):
        broker.refuses(text, complaint)


@test
def pre_shared_keys_and_certificates_need_separate_listeners(broker):
    for certificate in ("cert: c.pem, key: ./c.key", "certificates: [{ cert: c.pem, key: ./c.key }]",
                        "client_ca: ca.pem, require_client_cert: true"):
        broker.refuses(LISTENER + "    tls: { psk_file: ./keys, %s }\n" % certificate,
                       "v.yaml:3:22: psk_file: cannot be used together with certificates: give each a listener")


@test
def files_and_networks_of_a_listener_that_cannot_be_used_are_refused(broker):
    make = "openssl %s -out " + broker.folder.name
    for command in (make % "ecparam -genkey -name prime256v1" + "/other.key",
                    make % "req -x509 -newkey rsa:2048 -nodes -subj /CN=x -keyout HERE/c.key" + "/c.pem"):
        subprocess.run(command.replace("HERE", broker.folder.name).split(), check=True, stderr=subprocess.DEVNULL)
    for options, complaint in (
            ("tls: { cert: HERE/c.pem, key: HERE/other.key }", "10: tls: key other.key: does not belong to the certificate"),
            ("tls: { cert: HERE/c.key, key: HERE/c.key }",
             "10: tls: cert c.key: there is none in this file, or not in PEM format")):
        broker.refuses(LISTENER + "    " + options + "\n", "v.yaml:3:" + complaint)
    broker.refuses(LISTENER + "    proxy_protocol: true\n    from: [proxy1]\n",
                   'v.yaml:4:11: from: "proxy1" is not a network: write an IP address or one like 10.0.0.0/8')
    status, output = broker.run("listeners: [{address: 'unix:HERE/good'}]\n", "--check-config")
    assert status == 1 and output.endswith("; the file there is not a socket"), output


@test
def a_key_in_the_wrong_section_is_refused(broker):
    broker.refuses(LISTENER + "max_packet_size: 1MiB\n",
                   'v.yaml:3:1: "max_packet_size" is a key of the section "limits": write it there')
    broker.refuses(LISTENER + "limits:\n\tmax_qos: 1\n",
                   "v.yaml:4:1: the line is indented by a tab: write spaces instead")


@test
def a_value_without_its_key_or_in_the_wrong_place_is_refused(broker):
    for text, complaint in (
            ("listeners: [0.0.0.0:1883]\n",
             'v.yaml:1:13: listeners: each item is a section: write "- address: 0.0.0.0:1883"'),
            ("listeners:\n  - address:0.0.0.0:1883\n",
             'v.yaml:2:5: listeners: each item is a section: write "- address: 0.0.0.0:1883"'),
            ("plugins: [auth]\n", 'v.yaml:1:11: plugins: each item is a section: write "- name: auth"'),
            ("allow_anonymous: true\n",
             'v.yaml:1:1: "allow_anonymous" is a key of the items of "listeners": write it there'),
            ("listeners:\n- address: 0.0.0.0:1883\n   max_qos: 1\n",
             "v.yaml:3:11: there cannot be a key here: indent the line as the others of its section, or put a value that "
             'contains ": " into quotes'),
            ('workers: "1\nlimits:\n  max_qos: 1\n', "v.yaml:1:10: this quote is not closed")):
        broker.refuses(text, complaint)


@test
def a_status_file_in_a_missing_folder_causes_a_warning(broker):
    assert broker.run(LISTENER + "status_file: /nowhere/status\n", "--check-config")[0] == 0
    assert re.search('warn +settings: v.yaml:3:14: status_file: there is no folder "/nowhere", so the file cannot be '
                     "written", broker.output), broker.output


@test
def a_very_small_memory_limit_causes_a_warning(broker):
    assert broker.run(LISTENER + "limits: {memory_limit: 4MiB}\n", "--check-config")[0] == 0
    assert re.search("warn +settings: v.yaml:3:24: memory_limit: 4MiB may be too little to let clients in", broker.output), \
        broker.output


@test
def a_journal_in_a_missing_folder_is_refused(broker):
    for folder, missing in (("/nowhere/journal", "/nowhere"), ("/dev/null", "/dev/null")):
        broker.refuses(LISTENER + "plugins: [{name: persist, path: %s}]\n" % folder,
                       "v.yaml:3:33: path: there is no folder %s" % missing)


@test
def an_invalid_password_file_is_refused(broker):
    for users, complaint in (
            ("/nowhere/passwd", 'v.yaml:5:12: users: cannot read "/nowhere/passwd": No such file or directory; '
                                '"vibemq-passwd -c FILE USER" creates it'),
            ("nowhere", 'v.yaml:5:12: users: cannot read "nowhere": No such file or directory; give the absolute '
                        "path, because a relative one starts at the broker's working directory"),
            ("/", 'v.yaml:5:12: users: cannot read "/": Is a directory; give the path of a file in it'),
            ("HERE/plain", "plain:2: the text after the colon is not a hash of a known kind; if it is a password, "
                           "convert the file with vibemq-passwd -U")):
        broker.refuses(LISTENER + AUTH + users + "\n", complaint)


@test
def a_hash_of_another_broker_points_to_the_manual(broker):
    """The second one is converted, but its key has 32 bytes."""
    for start, key in ("PBKDF2$sha512$", "A" * 86 + "=="), ("$7$", "A" * 43 + "="):
        broker.write("foreign", "ann:%s100000$c2FsdA==$%s\n" % (start, key))
        broker.refuses(LISTENER + AUTH + "HERE/foreign\n",
                       "foreign:1: the text after the colon is not a hash of a known kind; if it is one of another "
                       'program, see "Converting hashes" in vibemq-auth(7); else set the password again with '
                       "vibemq-passwd")


@test
def the_acl_file_of_emqx_is_named(broker):
    config = LISTENER + AUTH + "HERE/good\n    acl: HERE/acl.conf\n"
    for text in ('%% rules\n{allow, {user, "ann"}, all, ["a"]}.\n', "{deny,all}.", "%% none yet\n",
                 "% rules\r\n  { allow,\r\n all}.\r\n"):
        broker.write("acl.conf", text)
        broker.refuses(config, "acl.conf: this looks like EMQX's acl.conf, which vibemqd cannot read: write its "
                               'rules as roles; see "The ACL file" in vibemq-auth(7)')
    broker.write("acl.conf", "roles:\n  - {deny: [a], nam: b}\n")
    assert broker.run(config, "--check-config")[0] == EX_CONFIG and "EMQX" not in broker.output


@test
def a_pipe_a_device_and_a_file_that_is_too_large_are_refused(broker):
    os.mkfifo(os.path.join(broker.folder.name, "pipe"))
    broker.write("large", "")
    os.truncate(os.path.join(broker.folder.name, "large"), (256 << 20) + 1)
    for key, before, column in (("users", AUTH, "5:12"), ("acl", AUTH + "HERE/good\n    acl: ", "6:10")):
        for path, complaint in (
                ("HERE/pipe", '"pipe" is a pipe or a device: give the path of a regular file'),
                ("HERE/large", '"large" is larger than 256 MiB'),
                ("/dev/zero", '"/dev/zero" is a pipe or a device: give the path of a regular file')):
            broker.refuses(LISTENER + before + path + "\n", "v.yaml:%s: %s: %s" % (column, key, complaint))


@test
def an_invalid_file_of_roles_is_refused(broker):
    for acl, complaint in (
            ("/nowhere/acl", 'v.yaml:6:10: acl: cannot read "/nowhere/acl": No such file or directory; vibemq-auth(7) '
                             "describes it"),
            ("HERE/filter.yaml", 'filter.yaml:3:15: publish: "a/#/b" is not a topic filter'),
            ("HERE/role.yaml", 'role.yaml:4:13: roles: there is no role "admin"')):
        broker.refuses(LISTENER + AUTH + "HERE/good\n    acl: " + acl + "\n", complaint)


@test
def cluster_addresses_that_cannot_work_are_refused(broker):
    for option, complaint in (
            ("seeds: [7946]", 'v.yaml:5:12: seeds: "7946" is not a seed: write host:port, and several as a list: '
                              "[node1:7946, node2:7946]"),
            ("seeds: a,b", 'v.yaml:5:12: seeds: "a,b" is not a seed: write host:port, and several as a list: '
                           "[node1:7946, node2:7946]"),
            ("seeds: a:1,b:2", 'v.yaml:5:12: seeds: "a:1,b:2" is not a seed: write host:port, and several as a list: '
                               "[node1:7946, node2:7946]"),
            ("gossip_addr: localhost:7946", 'v.yaml:5:18: gossip_addr: "localhost:7946" is not a numeric address: '
                                            "write one like 0.0.0.0:7946 or [::]:7946"),
            ("peer_advertise_addr: 0.0.0.0:7947", 'v.yaml:5:26: peer_advertise_addr: other nodes cannot reach '
                                                  '"0.0.0.0:7947": write the address that this node has for them')):
        broker.refuses(LISTENER + CLUSTER + option + "\n", complaint)


@test
def a_secret_that_cannot_be_used_is_refused(broker):
    broker.write("short", "# keys\n12345\n")
    for option, complaint in (
            ("secret_file: /nowhere", 'secret_file: cannot read "/nowhere": there is no such file; copy it from another '
                                      "node, or make the first one: openssl rand -base64 32"),
            ("secret_file: HERE/short", "secret_file: short:2: this key has 5 characters and needs at least 32; "
                                        '"openssl rand -base64 32" prints a good one'),
            ("secret_mode: send", "secret_mode: there is no secret: add secret_file, see vibemq-cluster(7)")):
        broker.refuses(LISTENER + CLUSTER + option + "\n", "v.yaml:5:18: " + complaint)


@test
def the_check_reads_a_secret_in_any_encoding_and_finds_a_short_key(broker):
    key = "0123456789abcdef" * 2
    config = LISTENER + CLUSTER + "secret_file: HERE/key\n    gossip_addr: 127.0.0.1:0\n    peer_addr: 127.0.0.1:0\n"
    for form, encoding in ("%s\r\n", "utf-8"), ("%s", "utf-8-sig"), ("%s", "utf-16"), (key.upper() + "\r%s\r", "utf-8"):
        for last_key in key, key[:-1]:
            with open(os.path.join(broker.folder.name, "key"), "wb") as file:
                file.write((form % last_key).encode(encoding))
            status, _ = broker.run(config, "--check-config")
            assert (status == 0) == (last_key == key), broker.output


@test
def a_host_name_with_a_comma_causes_a_warning_that_names_the_option(broker):
    bridge = 'plugins: [{name: bridge, remotes: [{address: "%s", client_id: a, topics: [{out: a}]}]}]'
    export = 'plugins: [{name: export, to: [{name: x, topics: [a], %s}]}]'
    for text, warning in (
            (bridge % "mqtt://a.test,b.test", "address: .*comma.*other_addresses"),
            (bridge % "mqtt://a.test, mqtt://b.test", "address: .*comma.*other_addresses"),
            (bridge % "mqtt://ann:a,b@a.test", None),
            (export % 'webhook: "https://a.test,https://b.test/in"', "webhook: .*comma"),
            (export % 'influx: "http://ann:secret@a.test,b.test:8086/write"', "influx: .*comma"),
            (export % 'webhook: "https://ann:a,b@a.test/c,d?e,f"', None),
            (export % 'kafka: "a.test:9092,b.test:9092"', None),
            (export % 'postgresql: "postgresql://a.test,b.test/db"', None),
            (CLUSTER + 'seeds: ["a.test,b.test:7946"]\n    secret_mode: none', "seeds: .*comma"),
            ('server_reference: "a.test:1883,b.test:1883"', "server_reference: .*comma")):
        assert broker.run(LISTENER + text + "\n", "--check-config")[0] == 0, broker.output
        found = re.findall(r"warn .*v\.yaml:\d+:\d+: (.*comma.*)", broker.output)
        assert len(found) == bool(warning) and all(re.match(warning, one) for one in found), (text, broker.output)
        assert "secret@" not in broker.output
    assert "in other_addresses" in broker.run(LISTENER + bridge % "mqtt://a.test:1,b.test:2", "--check-config")[1]
    broker.run(LISTENER + 'plugins: [{name: auth, sources: [{http: {url: "https://a,b"}}]}]', "--check-config")
    assert "url: the host name has a comma" in broker.output, broker.output


@test
def a_plugin_can_refuse_its_section(broker):
    section = "plugins:\n  - name: a\n    file: %s\n    label: a\n    word: wrong\n" % tiny.path("on_check")
    broker.refuses(LISTENER + section, "v.yaml:7:11: word: it is wrong")


@test
def an_address_in_use_fails_with_status_1(broker):
    with socket.create_server(("127.0.0.1", 0)) as other:
        port = other.getsockname()[1]
        text = "listeners:\n  - address: 127.0.0.1:%d\n" % port
        assert broker.run(text, "--check-config")[0] == 0
        assert "Address already in use" in broker.output and "right if it is the running broker" in broker.output
        status, output = broker.run(text)
        assert status == 1 and re.search(r"v\.yaml:2:14: address: cannot listen on 127\.0\.0\.1:%d: Address already in "
                                         'use; "ss -ltnp" shows which process listens there' % port, output), output


@test
def the_check_opens_addresses_and_looks_up_seeds(broker):
    status, output = broker.run("listeners: [{address: 192.0.2.1:1883, allow_anonymous: true}]\n", "--check-config")
    assert status == 1 and output.startswith("v.yaml:1:23: address: cannot listen on 192.0.2.1:1883: "), output
    assert broker.run(LISTENER + CLUSTER + "seeds: [nowhere.invalid, 127.0.0.2, '[::1]']\n    secret_mode: none\n",
                      "--check-config")[0] == 0
    assert "v.yaml:5:12: seeds: nowhere.invalid:7946 does not resolve on this machine now" in broker.output, broker.output


@test
def root_checks_with_the_rights_of_the_service(broker):
    if os.geteuid() != 0:
        skip("needs root")
    broker.plugin_dir = share_plugin("auth", broker.folder.name)
    text = LISTENER + AUTH + "HERE/good\n"
    assert broker.run(text, "--check-config", "--user", "nobody") == (
        0, "v.yaml: the configuration is valid (checked as the user nobody)"), broker.output
    os.chmod(os.path.join(broker.folder.name, "good"), 0o600)
    assert broker.run(text, "--check-config", "--user", "root")[0] == 0
    status, output = broker.run(text, "--check-config", "--user", "nobody")
    assert status == EX_CONFIG and output.startswith('v.yaml:5:12: users: cannot read "good": Permission denied; '), output
    assert broker.run(text, "--check-config", "--user", "nemo") == (EX_CONFIG, "--user nemo: there is no such user")


@test
def a_cluster_address_in_use_fails_with_status_1(broker):
    for key, kind in (("gossip_addr", socket.SOCK_DGRAM), ("peer_addr", socket.SOCK_STREAM)):
        with socket.socket(type=kind) as other:
            other.bind(("127.0.0.1", 0))
            if kind == socket.SOCK_STREAM:
                other.listen()
            addresses = dict.fromkeys(("gossip_addr", "peer_addr"), "127.0.0.1:0")
            addresses[key] = "127.0.0.1:%d" % other.getsockname()[1]
            status, output = broker.run(LISTENER + CLUSTER + "gossip_addr: %(gossip_addr)s\n    peer_addr: %(peer_addr)s\n"
                                      % addresses)
            assert status == 1, output
            assert re.search(r"v\.yaml:4:5: %s: cannot listen .*Address already in use" % key, output), output


@test
def a_reload_with_a_mistake_changes_nothing(_):
    """Options before the mistake do not change either."""
    section = tiny.section("on_check", "a", word="right")
    with Daemon({"plugins": [section], "limits": {"max_qos": 2}}) as running:
        section["word"] = "wrong"
        running.settings["limits"]["max_qos"] = 0
        running.write_settings()
        running.signal(signal.SIGHUP)
        wait_until(lambda: running.logged("reload failed, the old configuration stays in use: .*it is wrong"), 10,
                   running.log)
        assert "maximum_qos" not in running.client("c").connack.properties


run(given=Broker)
