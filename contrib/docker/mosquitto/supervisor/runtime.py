# SPDX-License-Identifier: Apache-2.0
"""runtime.py - the folder with the converted configuration, the control socket and the status file

The image has it in /dev/shm, where every user can write, also in a read-only container.
"""
import contextlib
import fcntl
import os
import shutil
import tempfile

from . import account


class Runtime:
    def __init__(self, uid: int, is_temporary: bool) -> None:
        """Call it before account.become(). A second broker in one container gets a folder of its own."""
        wanted = os.environ.get("RUNTIME_DIRECTORY", "/dev/shm/vibemq")
        with account.acting_as(uid):
            self.is_temporary = is_temporary or not self._take(wanted)
            self.folder = tempfile.mkdtemp(dir=os.path.dirname(wanted)) if self.is_temporary else wanted
            # The socket gets the group of the container's user, whose health check may lack all capabilities.
            os.chmod(self.folder, 0o2755)
        self.config_link = os.path.join(self.folder, "config")
        self.failure_file = os.path.join(self.config_link, "conversion-failed")
        self.disk_fault = ""        # why the broker has no journal, although mosquitto.conf asks for one
        self.status_file = os.path.join(self.folder, "status")
        if not self.is_temporary:
            self.status_file = os.environ.get("VIBEMQ__STATUS_FILE") or self.status_file

    @staticmethod
    def _take(folder: str) -> bool:
        """The lock lasts as long as the process."""
        with contextlib.suppress(FileExistsError):
            os.mkdir(folder, 0o700)
        with contextlib.suppress(OSError):
            descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
            if os.fstat(descriptor).st_uid == os.geteuid():
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return True
        return False

    def environment(self) -> dict[str, str]:
        return {"RUNTIME_DIRECTORY": self.folder, "VIBEMQ__STATUS_FILE": self.status_file,
                "VMQ_CONVERSION_FAILED_FILE": self.failure_file, "VMQ_DISK_FAULT": self.disk_fault}

    def mark_failed_conversion(self) -> None:
        """Makes the broker's verdict `degraded`, until a new configuration replaces the folder with the mark."""
        with contextlib.suppress(OSError):
            os.close(os.open(self.failure_file, os.O_WRONLY | os.O_CREAT, 0o600))

    def set_status(self, text: str) -> None:
        """For the health check, while no broker runs."""
        with contextlib.suppress(OSError), open(self.status_file, "w", encoding="utf-8") as file:
            file.write(text + "\n")

    def close(self) -> None:
        if self.is_temporary:
            shutil.rmtree(self.folder, ignore_errors=True)
