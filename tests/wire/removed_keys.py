# SPDX-License-Identifier: Apache-2.0
"""removed_keys.py - pre-shared keys and certificates that a reload removes or revokes, and their clients"""
import pathlib
import socket
import subprocess

from lib import packet as p
from lib.daemon import Daemon, die_with_parent
from lib.layers import conversation, tls
from lib.mqtt import DEADLINE
from lib.secure import Authority, Websocket
from lib.tap import PATIENCE, run, test
from lib.users import write


def exchange(client, request, answer_size):
    client.sendall(request)
    answer = b""
    while len(answer) < answer_size and (part := client.recv(answer_size - len(answer))):
        answer += part
    return answer


def connect(broker, identity, version):
    """Returns openssl, and a socket that it encrypts."""
    client, other = socket.socketpair()
    with other:
        tool = subprocess.Popen(["openssl", "s_client", "-quiet", "-connect", "%s:%d" % broker.addresses[1], version,
                                 "-psk_identity", identity, "-psk", "00ff00ff"], stdin=other, stdout=other,
                                stderr=subprocess.DEVNULL, preexec_fn=die_with_parent)
    client.settimeout(DEADLINE * PATIENCE)
    assert exchange(client, p.connect(4, identity, will=p.Will("will", b"")), 4) == b"\x20\x02\0\0"
    return tool, client


@test
def a_client_whose_key_was_removed_or_changed_is_disconnected_without_its_will():
    for version, options in ("-tls1_2", {"identity": "cn"}), ("-tls1_3", {}):
        broker = Daemon()
        keys = write(broker, "keys", "gone:00ff00ff\nchanged:00ff00ff\nkept:00ff00ff\n")
        broker.settings["listeners"] = [{"address": "127.0.0.1:0"},
                                        {"address": "127.0.0.1:0", "tls": dict(options, psk_file=keys)}]
        with broker:
            watcher = broker.client("watcher")
            watcher.subscribed("will")
            clients = {name: connect(broker, name, version) for name in ("gone", "changed", "kept")}
            write(broker, "keys", "changed:11ff00ff\nkept:00ff00ff\n")
            broker.reload()
            for name in "gone", "changed":
                assert clients[name][1].recv(1) == b"", name
            assert exchange(clients["kept"][1], b"\xc0\0", 2) == b"\xd0\0"
            write(broker, "keys", "# nobody\n")
            broker.reload()
            assert clients["kept"][1].recv(1) == b""
            assert broker.logged("psk_file .* has no keys"), broker.log()
            watcher.expect_quiet()
            for tool, client in clients.values():
                tool.kill()
                tool.wait()
                client.close()


def concatenate(broker, name, *paths):
    return write(broker, name, "".join(pathlib.Path(path).read_text("ascii") for path in paths))


def certified_client(broker, root, authority, name, *layers):
    """A client of listener 1 that has a will, and sends the certificate of its authority, too."""
    own = authority.certificate(name, name)
    context = root.context()
    context.load_cert_chain(concatenate(broker, "chain", own["cert"], authority.path("ca.pem")), own["key"])
    return conversation(broker, tls(context), *layers).connected(name, will=p.Will("will", b""))


@test
def a_client_whose_certificate_or_authority_was_revoked_is_disconnected_without_its_will():
    for more, layers in ({}, ()), ({"websocket": {"path": "/mqtt"}}, (Websocket,)):
        with Authority() as root, Authority(root) as below:
            broker = Daemon()
            options = {**root.certificate("server"), "client_ca": root.path("ca.pem"), "require_client_cert": True}
            broker.settings["listeners"].append({"address": "127.0.0.1:0", "tls": options, **more})
            with broker:
                watcher = broker.client("watcher")
                watcher.subscribed("will")
                stolen, kept = (certified_client(broker, root, root, name, *layers) for name in ("stolen", "kept"))
                lower = certified_client(broker, root, below, "lower", *layers)
                options["crl"] = concatenate(broker, "crl", root.revoke("stolen"), below.revoke())
                broker.reload()
                stolen.expect_closed(0x87)
                lower.pinged()
                pathlib.Path(root.path("below.pem")).write_bytes(pathlib.Path(below.path("ca.pem")).read_bytes())
                concatenate(broker, "crl", root.revoke("below"), below.revoke())
                broker.reload()
                lower.expect_closed(0x87)
                kept.pinged()
                watcher.expect_quiet()


@test
def a_client_whose_authority_was_removed_is_disconnected_but_not_if_it_was_renewed():
    with Authority() as root, Authority() as other:     # both have the same name
        broker = Daemon()
        trusted = concatenate(broker, "trusted", root.path("ca.pem"))
        options = {**root.certificate("server"), "client_ca": trusted, "identity": "cn"}
        broker.settings["listeners"].append({"address": "127.0.0.1:0", "tls": options})
        with broker:
            client = certified_client(broker, root, root, "meter")
            root.run("x509", "-in", "ca.pem", "-signkey", "ca.key", "-days", "9", "-out", "renewed.pem")
            concatenate(broker, "trusted", other.path("ca.pem"), root.path("renewed.pem"))
            broker.reload()
            client.pinged()
            concatenate(broker, "trusted", other.path("ca.pem"))
            broker.reload()
            client.expect_closed(0x87)


@test
def a_client_stays_only_while_each_link_of_its_chain_is_trusted_or_was_sent():
    with Authority() as root, Authority(root) as below, Authority() as other:
        broker = Daemon()
        trusted = concatenate(broker, "trusted", root.path("ca.pem"), below.path("ca.pem"))
        options = {**root.certificate("server"), "client_ca": trusted, "identity": "cn"}
        broker.settings["listeners"].append({"address": "127.0.0.1:0", "tls": options})
        with broker:
            sender, context = certified_client(broker, root, below, "sender"), root.context()
            context.load_cert_chain(*below.certificate("brief", "brief").values())
            brief = conversation(broker, tls(context)).connected("brief")
            broker.reload()
            brief.pinged()
            concatenate(broker, "trusted", root.path("ca.pem"))
            broker.reload()
            brief.expect_closed(0x87)
            sender.pinged()
            concatenate(broker, "trusted", below.path("ca.pem"), other.path("ca.pem"))
            broker.reload()
            sender.expect_closed(0x87)


run()
