# SPDX-License-Identifier: Apache-2.0
"""control.py - asks a daemon at its control socket, directly and with vibemqctl"""
import contextlib
import json
import os
import socket
import subprocess
import threading

from lib.daemon import Daemon
from lib.tap import PATIENCE


def with_control(daemon):
    """Gives a daemon that was not started yet a control socket."""
    daemon.control = os.path.join(daemon.dir, "control.sock")
    daemon.settings["control"] = {"path": daemon.control}
    return daemon


class Operator:
    """A connection to the control socket."""

    def __init__(self, daemon):
        if isinstance(daemon, Daemon):      # others only have the path of a socket
            daemon.await_deliveries()
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(20 * PATIENCE)
        self.socket.connect(daemon.control)
        self.lines = self.socket.makefile("rb")

    def send(self, command, **arguments):
        self.socket.sendall(json.dumps(dict(arguments, command=command)).encode() + b"\n")

    def has_line(self):
        """Only before the first line is read."""
        self.socket.setblocking(False)
        try:
            return bool(self.socket.recv(1, socket.MSG_PEEK))
        except BlockingIOError:
            return False
        finally:
            self.socket.settimeout(20 * PATIENCE)

    def line(self):
        line = self.lines.readline()
        if not line:
            raise ConnectionResetError("the daemon has closed the control socket")
        return json.loads(line)

    def rest(self):
        """The lines of an answer, up to its end."""
        lines = []
        while (line := self.line())["type"] != "end":
            lines.append(line)
        assert line == {"type": "end", "format": 1}, line
        return lines

    def ask(self, command, **arguments):
        self.send(command, **arguments)
        return self.rest()

    def close(self):
        self.lines.close()
        self.socket.close()


class Overheard:
    """Stands for the daemon in start_vibemqctl(), and passes everything on. `commands` has the name of each request."""

    def __init__(self, daemon):
        self.binary, self.control, self.commands = daemon.binary, daemon.control + "2", []
        self.listener = socket.create_server(self.control, family=socket.AF_UNIX)
        threading.Thread(target=self.accept, args=(daemon.control,), daemon=True).start()

    def accept(self, path):
        with contextlib.suppress(OSError):
            while True:
                operator, daemon = self.listener.accept()[0], socket.socket(socket.AF_UNIX)
                daemon.connect(path)
                for arguments in (operator, daemon, self.commands), (daemon, operator, []):
                    threading.Thread(target=self.forward, args=arguments, daemon=True).start()

    @staticmethod
    def forward(source, target, commands):
        with contextlib.suppress(OSError), source.makefile("rb") as lines:
            for line in lines:
                commands.append(json.loads(line).get("command"))
                target.sendall(line)
            target.shutdown(socket.SHUT_WR)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.listener.shutdown(socket.SHUT_RDWR)    # accept() returns
        self.listener.close()


def ask(daemon, command, **arguments):
    operator = Operator(daemon)
    try:
        return operator.ask(command, **arguments)
    finally:
        operator.close()


def start_vibemqctl(daemon, *words, **how):
    return subprocess.Popen([os.path.join(os.path.dirname(daemon.binary), "vibemqctl"), *words], text=True,
                            env=dict(os.environ, VIBEMQ_CONTROL=daemon.control, LC_ALL="C.UTF-8", TZ="UTC"), **how)


def vibemqctl(daemon, *words, status=0):
    """What vibemqctl prints: on standard output, or as an error."""
    with start_vibemqctl(daemon, *words, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        output, error = process.communicate(timeout=20 * PATIENCE)
    assert process.returncode == status, (process.returncode, output, error)
    return error if status else output
