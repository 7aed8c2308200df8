# SPDX-License-Identifier: Apache-2.0
"""removed_keys.py - pre-shared keys that a reload removes or changes, and the clients that have used them"""
import socket
import subprocess

from lib import packet as p
from lib.daemon import Daemon, die_with_parent
from lib.mqtt import DEADLINE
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


run()
