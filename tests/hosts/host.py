# SPDX-License-Identifier: Apache-2.0
"""host.py - hosts of Debian with systemd as process 1, in a network without a route out

A host's files are an overlay of build-hosts/base. Its user namespace keeps it from changing the real machine's kernel.
"""
import contextlib
import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from lib.tap import diagnose
from lib.wait import wait_until

TOP = Path(os.environ["VMQ_TOP_SRCDIR"])
STATE = TOP / "build-hosts"
ADDRESSES = {"node1": "192.0.2.1", "node2": "192.0.2.2", "node3": "192.0.2.3"}
OWN_ADDRESS = "192.0.2.254"     # of this program
ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin", "LANG": "C.UTF-8", "DEBIAN_FRONTEND": "noninteractive",
               "container": "vibemq"}
POWER_OFF = signal.SIGRTMIN + 4


def call(*words, **options):
    return subprocess.check_output([str(word) for word in words], text=True, **options)


def isolate():
    """Runs this program again with its own mounts and network, and makes the switch for the hosts."""
    if os.environ.get("VMQ_ISOLATED") != str(os.getpid()):
        os.environ["VMQ_ISOLATED"] = str(os.getpid())
        os.execvp("unshare", ["unshare", "--net", "--mount", sys.executable, *sys.argv])
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    call("ip", "link", "add", "switch", "up", "address", "02:00:00:00:00:fe", "type", "bridge")
    call("ip", "address", "add", OWN_ADDRESS + "/24", "dev", "switch")
    call("ip", "link", "set", "lo", "up")


def own_control_group():
    mount = call("findmnt", "-nft", "cgroup2", "-o", "TARGET").strip()
    return Path(mount + call("sed", "-n", "s/^0:://p", "/proc/self/cgroup").strip())


class Host:
    """It is removed when the ExitStack closes."""

    def __init__(self, stack, name):
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="vibemq-", dir=STATE)))
        self.name, self.root, self.group = name, folder / "root", own_control_group() / folder.name
        self.process = self.init = None
        call("mkdir", "-m", "755", "upper", "work", "root", cwd=folder)
        call("mount", "-t", "overlay", "-o", "lowerdir=../base,upperdir=upper,workdir=work", name, "root", cwd=folder)
        stack.callback(call, "umount", self.root)
        stack.callback(self.turn_off, signal.SIGKILL)
        stack.push(self.show_log_after_failure)
        self.write("/etc/hostname", name + "\n")
        # Debian's installer gives the host's own name a loopback address.
        names = {**ADDRESSES, "localhost": "127.0.0.1", name: "127.0.1.1"}
        self.write("/etc/hosts", "".join(f"{address} {one}\n" for one, address in names.items()))

    def write(self, path, text):
        file = self.root / path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)

    def boot(self):
        # The shell waits until it has its users, its control group and its network.
        script = 'echo; read go && exec unshare --mount --uts --ipc --cgroup --pid --kill-child "$@"'
        self.group.mkdir()
        self.process = subprocess.Popen(
            ["unshare", "--user", "--net", "sh", "-c", script, "sh", TOP / "tests/hosts/boot.sh", self.root,
             ADDRESSES[self.name]],
            env=ENVIRONMENT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, bufsize=0)
        self.process.stdout.readline()
        pid = self.process.pid
        for name in "uid_map", "gid_map":
            Path(f"/proc/{pid}/{name}").write_text("0 0 65536")
        (self.group / "cgroup.procs").write_text(str(pid))
        call("ip", "link", "add", f"port{pid}", "up", "master", "switch", "type", "veth",
             "peer", "eth0", "address", "02:00:00:00:00:0" + self.name[-1], "netns", pid)
        self.process.stdin.write(b"\n")
        self.init = int(wait_until(Path(f"/proc/{pid}/task/{pid}/children").read_text, 30)[0])
        # Until then, a command would see the files of the real machine.
        wait_until(lambda: Path(f"/proc/{self.init}/comm").read_text() == "systemd\n", 60, "systemd runs")
        self.await_success("systemctl is-active dbus")

    def turn_off(self, how=POWER_OFF):
        if self.process is None:
            return
        if self.process.poll() is None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.init or self.process.pid, how)
        self.process.wait()
        self.process = self.init = None
        call("find", self.group, "-depth", "-type", "d", "-delete")

    def attempt(self, script):
        return subprocess.run(["nsenter", "--all", "--target", str(self.init), "bash", "-ec", "cd /root\n" + script],
                              env=ENVIRONMENT, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, check=False)

    def run(self, script):
        result = self.attempt(script)
        assert result.returncode == 0, f"{self.name}# {script}\n{result.stdout}"
        return result.stdout.strip()

    def await_success(self, script):
        wait_until(lambda: self.attempt(script).returncode == 0, 120, f"{self.name}# {script}")

    def show_log_after_failure(self, failure, *_):
        if failure and self.process and self.process.poll() is not None:
            diagnose(self.process.stdout.read().decode())
        elif failure and self.init:
            diagnose(self.attempt("journalctl -n 40 -u vibemqd; vibemqctl health").stdout)
