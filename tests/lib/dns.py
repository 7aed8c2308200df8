# SPDX-License-Identifier: Apache-2.0
"""dns.py - a name server for tests, in network and mount namespaces of their own

    in_namespace()              # must come first: it runs the program again in the namespaces
    with Server({"cluster.test": ["127.1.1.1", "127.1.1.2"]}) as dns:
        dns.names["cluster.test"] = [...]

There, port 53 is free, and the test can replace /etc/resolv.conf. The rest of the machine is not affected.
"""
import functools
import os
import socket
import struct
import subprocess
import sys
import tempfile
import threading

from lib.machine import has_namespaces, unshare

MARK = "VMQ_IN_NAMESPACE"
A, AAAA = 1, 28
NOERROR, NXDOMAIN = 0, 3
SILENT = "silent"       # instead of addresses: questions about the name get no answer


def is_in_namespace():
    return MARK in os.environ


def in_namespace():
    """Returns outside of a namespace only if none can be created."""
    if is_in_namespace() or not has_namespaces():
        return
    how = unshare("--mount", "--net")
    os.environ[MARK] = "1"
    os.execvp(how[0], how + [sys.executable] + sys.argv)


def bind_over(path, text):
    """Mounts a file with this text over another file."""
    with tempfile.NamedTemporaryFile("w", delete=False) as file:
        file.write(text)
    subprocess.run(["mount", "--bind", file.name, path], check=True)
    os.unlink(file.name)


@functools.cache
def prepare():
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    bind_over("/etc/resolv.conf", "nameserver 127.0.0.1\noptions timeout:1 attempts:1\n")
    if os.path.exists("/etc/nsswitch.conf"):
        bind_over("/etc/nsswitch.conf", "hosts: files dns\n")


class Server:
    def __init__(self, names):
        self.names = names          # the addresses of each name; other names do not exist
        self.asked = 0              # how many IPv4 addresses were asked for
        self.socket = None

    def __enter__(self):
        prepare()
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind(("127.0.0.1", 53))
        self.thread = threading.Thread(target=self.serve, daemon=True)
        self.thread.start()
        return self

    def __exit__(self, *_):
        """An empty datagram ends the thread."""
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as last:
            last.sendto(b"", ("127.0.0.1", 53))
        self.thread.join()
        self.socket.close()

    def serve(self):
        while True:
            question, sender = self.socket.recvfrom(512)
            if not question:
                return
            answer = self.answer(question)
            if answer is not None:
                self.socket.sendto(answer, sender)

    def answer(self, question):
        """RFC 1035, 4.1: repeats the question and appends a record for each address."""
        end, labels = 12, []
        while question[end]:
            labels.append(question[end + 1:end + 1 + question[end]].decode())
            end += 1 + question[end]
        kind, = struct.unpack(">H", question[end + 1:end + 3])
        addresses = self.names.get(".".join(labels))
        self.asked += kind == A
        if addresses == SILENT:
            return None
        found = addresses if kind == A and addresses else []
        code = NXDOMAIN if addresses is None else NOERROR
        return question[:2] + struct.pack(">HHHHH", 0x8180 | code, 1, len(found), 0, 0) + \
            question[12:end + 5] + b"".join(
                struct.pack(">HHHIH", 0xc00c, A, 1, 0, 4) + socket.inet_aton(a) for a in found)
