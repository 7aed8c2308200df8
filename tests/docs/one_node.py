# SPDX-License-Identifier: Apache-2.0
"""one_node.py - follows docs/one-node.md with the Debian package; tests/contrib/one_node.py does it with Compose

The commands run as they are written, in network and mount namespaces in which changes of /etc, /var/lib and /run go to
memory. Only apt and systemctl are stand-ins. They take the programs from the build tree and the configuration from the
packages' lists, and run the broker as the user vibemq, but without the sandbox of its service.
"""
import contextlib
import glob
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest.mock

from lib.daemon import BUILD
from lib.dns import in_namespace, is_in_namespace
from lib.exports import Server
from lib.guide import PACKAGE, PASSWORD, TOP, Reader
from lib.machine import NO_NAMESPACES
from lib.tap import diagnose, run, skip, test, within

LAN = "192.0.2.1"       # an address of the namespace that does not count as loopback
DEBIAN = TOP / "contrib/debian"
CONFIG = pathlib.Path("/etc/vibemq/vibemqd.yaml")
EMPTY = ("/run", "/etc/vibemq", "/etc/mosquitto", "/etc/postgresql", "/var/lib/vibemq", "/var/lib/postgresql")


def call(*words):
    return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True).stdout


class Service(Server):
    """It is up when the command `probe` succeeds."""
    stop_signal = signal.SIGINT

    def __init__(self, user, words, probe):
        super().__init__("setpriv")
        self.words = ["--reuid", user, "--regid", user, "--init-groups", "--pdeathsig", "keep", *words]
        self.probe = probe
        shutil.chown(self.dir, user)

    def command(self):
        return self.words

    def answers(self):
        return subprocess.run(self.probe, capture_output=True, check=False).returncode == 0


class Machine(Reader):
    def __init__(self, root, stack):
        super().__init__(root / "work")
        self.root, self.stack = root, stack
        self.broker = self.database = None
        self.folder.mkdir()
        for listed in DEBIAN.glob("*.install"):
            (self.folder / (listed.stem + "_1_all.deb")).touch()

    def console(self):
        return LAN, 9883

    def type(self, command):
        if command.startswith("apt install "):
            self.install(self.output("echo " + command).split()[2:])
        elif command == "systemctl restart vibemqd":
            self.restart_broker()
        else:
            assert not re.search(r"\b(apt|systemctl)\b", command), "no stand-in knows this: " + command
            super().type(command)

    def install(self, packages):
        for package in packages:
            if package == "postgresql":
                self.install_postgresql()
            elif package != "mosquitto-clients":
                assert (self.folder / package).exists(), package
                self.unpack(os.path.basename(package).partition("_")[0])
        if subprocess.run(["id", "vibemq"], capture_output=True, check=False).returncode:
            call("useradd", "--system", "--user-group", "--no-log-init", "vibemq")
        call("sh", DEBIAN / "vibemqd.postinst", "configure")
        call("install", "-d", "-o", "vibemq", "-g", "vibemq", "/run/vibemq", "/var/lib/vibemq")
        self.broker = self.started(Service("vibemq", ["vibemqd", "-c", CONFIG], ["vibemqctl", "health"]))

    def unpack(self, package):
        for source, *folder in map(str.split, (DEBIAN / (package + ".install")).read_text().splitlines()):
            name = os.path.basename(source)
            if source.startswith("debian/"):
                call("install", "-D", "-m", "644", "-t", "/" + folder[0], DEBIAN / name)
            elif name.endswith(".so"):
                call("install", "-D", "-t", self.root / "plugins", os.path.join(BUILD, ".libs", name))
            elif source in ("usr/sbin", "usr/bin/vibemqctl"):
                call("install", "-D", "-t", self.root / "bin", os.path.join(BUILD, name.replace("sbin", "vibemqd")))

    def install_postgresql(self):
        """With Debian's own pg_hba.conf, on which the page relies."""
        program = max(glob.glob("/usr/lib/postgresql/*/bin/postgres"), default=None) or \
            skip("postgresql is not installed")
        version = program.split("/")[4]
        call("install", "-d", "-o", "postgres", "/run/postgresql", "/var/lib/postgresql")
        call("pg_createcluster", "--locale=C.UTF-8", "--logfile=/run/postgresql/log", "--start-conf=manual",
             "-o", "ssl=off", "-o", "shared_buffers=8MB", version, "main", "--", "--no-sync", "--wal-segsize=4")
        self.database = self.started(
            Service("postgres", [program, "-D", "/etc/postgresql/%s/main" % version], ["pg_isready"]))

    def started(self, service):
        def end(kind, *_):
            if kind is not None:
                diagnose(service.log()[-3000:])
            service.__exit__()
        self.stack.push(end)
        return service.start()

    def restart_broker(self):
        self.broker.stop()
        self.broker.start()

    def restart_all(self):
        self.broker.stop()
        self.database.start()
        self.broker.start()


class MosquittoMachine(Machine):
    """Its reader converts the configuration after `apt install`, and leaves out a line, as the page says."""

    def install(self, packages):
        super().install(packages)
        self.output("""set -e; cd /etc/mosquitto
            printf 'persistence true\\nlistener 1883\\npassword_file /etc/mosquitto/passwd\\n' >mosquitto.conf
            echo 'allow_anonymous true' >>mosquitto.conf
            mosquitto_passwd -c -b passwd old %s; chgrp vibemq passwd; chmod 640 passwd""" % PASSWORD)
        CONFIG.write_text(self.output("%s %s /etc/mosquitto/mosquitto.conf 2>/dev/null" % (
            sys.executable, TOP / "contrib/mosquitto2vibemq/mosquitto2vibemq")))

    def type(self, command):
        if "listeners.yaml" not in command:
            super().type(command)


@contextlib.contextmanager
def fresh(kind):
    if os.geteuid() != 0:
        skip("needs root")
    if not is_in_namespace():
        skip(NO_NAMESPACES)
    with contextlib.ExitStack() as stack:
        def mount(target, *how):
            os.makedirs(target, exist_ok=True)
            call("mount", "--no-mtab", *how, "none", target)
            stack.callback(call, "umount", "--no-mtab", "--lazy", target)

        root = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="vibemq-")))
        mount(root, "-t", "tmpfs", "-o", "mode=755")
        for target in ("/etc", "/var/lib"):
            upper, work = (root / part / os.path.basename(target) for part in ("upper", "overlay"))
            upper.mkdir(parents=True)
            work.mkdir(parents=True)
            mount(target, "-t", "overlay", "-o", "lowerdir=%s,upperdir=%s,workdir=%s" % (target, upper, work))
        for target in EMPTY:
            mount(target, "-t", "tmpfs", "-o", "mode=755")
        pathlib.Path("/etc/hosts").write_text("127.0.0.1 localhost\n")
        call("ip", "link", "set", "lo", "up")
        call("ip", "address", "replace", LAN, "dev", "lo")
        stack.enter_context(unittest.mock.patch.dict(os.environ, clear=True, values={
            "PATH": "%s/bin:/usr/sbin:/usr/bin:/sbin:/bin" % root, "VMQ_PLUGIN_DIR": str(root / "plugins"),
            "RUNTIME_DIRECTORY": "/run/vibemq", "PYTHONDONTWRITEBYTECODE": "1"}))
        yield kind(root, stack)


def is_admitted_from_the_network(machine, user):
    return machine.shell("mosquitto_pub -h %s -u %s -P %s -t x -m x" % (LAN, user, PASSWORD)).returncode == 0


@test
@within(120)
def the_page_leads_from_nothing_to_passwords_the_console_and_rows():
    with fresh(Machine) as machine:
        machine.follow(PACKAGE)
        machine.check_promises()
        assert is_admitted_from_the_network(machine, "hall") and not is_admitted_from_the_network(machine, "nobody")
        machine.check_outage(machine.database.stop, machine.restart_all)

        machine.output("sed -i /require_login/d /etc/vibemq/conf.d/one-node.yaml")
        check = machine.shell("vibemqd --check-config -c %s" % CONFIG)
        assert check.returncode != 0 and "require_login" in check.stdout, check


@test
@within(120)
def it_also_leads_there_from_mosquitto_whose_users_stay_but_get_no_console():
    with fresh(MosquittoMachine) as machine:
        machine.follow(PACKAGE)
        machine.check_promises()
        assert is_admitted_from_the_network(machine, "old")
        machine.check_user_of_file("old")


if os.geteuid() == 0 and "--list" not in sys.argv:
    in_namespace()
run()
