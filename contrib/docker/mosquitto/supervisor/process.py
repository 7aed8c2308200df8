# SPDX-License-Identifier: Apache-2.0
"""process.py - the signals for the supervisor, and the process of vibemqd"""
import contextlib
import os
import select
import signal
import subprocess
import threading
from typing import IO, Optional

from . import log, variables
from .runtime import Runtime

LAST_LINES_S = 2        # a stand-in may keep the pipe open for longer


class Stop(Exception):
    """SIGTERM or SIGINT has come."""


class Signals:
    """Collects them, so that none interrupts a step."""

    def __init__(self) -> None:
        self.wants_reload = False
        self.pipe, end = os.pipe()
        os.set_blocking(end, False)
        signal.set_wakeup_fd(end)
        for number in (signal.SIGCHLD, signal.SIGHUP, signal.SIGINT, signal.SIGTERM, signal.SIGUSR1, signal.SIGUSR2):
            signal.signal(number, lambda *_: None)

    def wait(self, timeout_s: Optional[float]) -> None:
        """Until any signal comes."""
        numbers = os.read(self.pipe, 4096) if select.select([self.pipe], [], [], timeout_s)[0] else b""
        self.wants_reload |= signal.SIGHUP in numbers
        if signal.SIGTERM in numbers or signal.SIGINT in numbers:
            raise Stop


def _copy_log(pipe: IO[bytes]) -> None:
    with pipe:
        for line in pipe:
            log.write(line)


class Broker:
    def __init__(self, file: str, runtime: Runtime) -> None:
        self.status_file = runtime.status_file
        self.is_announced = False
        with contextlib.suppress(FileNotFoundError):
            os.remove(self.status_file)
        # In its own session, so that it gets Ctrl-C only once.
        self.process = subprocess.Popen(["setpriv", "--pdeathsig", "TERM", "vibemqd", "-c", file],
                                        env={**variables.for_broker(), **runtime.environment()},
                                        stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, start_new_session=True)
        self.copier = threading.Thread(target=_copy_log, args=(self.process.stderr,), daemon=True)
        self.copier.start()

    def has_ended(self) -> bool:
        """As the first process of a container, the supervisor also has to wait for orphans."""
        while self.process.poll() is None:
            child = os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
            if child is None:
                return False
            if child.si_pid != self.process.pid:
                os.waitpid(child.si_pid, 0)
        return True

    def announce_if_ready(self, version: str) -> None:
        """Logs the words that Testcontainers waits for. `version` is mosquitto's, such as 2.0."""
        with contextlib.suppress(OSError), open(self.status_file, "rb") as file:
            if file.read().strip() == b"ready":
                self.is_announced = True
                log.info("mosquitto version %s.0 running (this is vibemq, in place of mosquitto)" % version)

    def can_reload(self) -> bool:
        """SIGHUP would end a broker that has only just started."""
        return os.path.exists(self.status_file)

    def reload(self) -> None:
        self.process.send_signal(signal.SIGHUP)

    def stop(self) -> int:
        """Returns its exit status as a shell would, also if it has ended by itself."""
        self.process.terminate()
        status = self.process.wait()
        self.copier.join(LAST_LINES_S)
        return status if status >= 0 else 128 - status
