# SPDX-License-Identifier: Apache-2.0
"""one_node.py - follows docs/one-node.md with the Debian package; tests/contrib/one_node.py does it with Compose

The commands run as they are written, in network and mount namespaces in which changes of /etc, /var/lib and /run go to
memory. Only apt and systemctl are stand-ins. They take the programs from the build tree and the configuration from the
packages' lists, and run the broker as the user vibemq, but without the sandbox of its service.
The same machine then serves for the sections of other guides that need root.
"""
import contextlib
import glob
import os
import pathlib
import re
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import unittest.mock

from lib import packet as p
from lib.daemon import BUILD
from lib.dns import in_namespace, is_in_namespace
from lib.exports import Server
from lib.guide import PACKAGE, PASSWORD, TOP, Reader, commands_of
from lib.machine import NO_NAMESPACES
from lib.secure import Authority
from lib.tap import diagnose, run, skip, test, within

LAN = "192.0.2.1"       # an address of the namespace that does not count as loopback
DEBIAN = TOP / "contrib/debian"
CONFIG = pathlib.Path("/etc/vibemq/vibemqd.yaml")
EMPTY = ("/run", "/etc/vibemq", "/etc/mosquitto", "/etc/postgresql", "/var/lib/vibemq", "/var/lib/postgresql")
CONNECT, CONNACK = p.connect(4, "c", username="hall", password=PASSWORD.encode()), b"\x20\2\0\0"
PINGREQ, PINGRESP = b"\xc0\0", b"\xd0\0"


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
        self.output(re.search(r"`(echo [^`]+)`", section("one-node.md", "With the Debian package"))[1])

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


def section(page, heading):
    return re.search(r"(?ms)^#+ %s\n(.*?)^##" % heading, (TOP / "docs" / page).read_text(encoding="utf-8"))[1]


def save_listing(text):
    """Saves the file that a section asks for, and returns its path."""
    name, content = re.search(r"(?s)[Ss]ave [\w ]+ as `(/etc/[^`]+)`.*?\n```\w+\n(.*?)```", text).groups()
    path = pathlib.Path(name)
    path.parent.mkdir(exist_ok=True)
    path.write_text(content, encoding="utf-8")
    path.chmod(0o644)
    return path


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


@test
@within(120)
def it_also_leads_there_from_mosquitto_whose_users_stay_but_get_no_console():
    with fresh(MosquittoMachine) as machine:
        machine.follow(PACKAGE)
        machine.check_promises()
        assert is_admitted_from_the_network(machine, "old")
        machine.check_user_of_file("old")


@test
@within(120)
def the_hook_for_certbot_installs_and_renews_a_certificate_while_a_client_stays():
    text = section("users-and-tls.md", "Let's Encrypt")
    with fresh(Machine) as machine, Authority() as root, Authority(root) as issuer:
        def deploy():
            """Like those of certbot, the files are links in a folder that only root can enter."""
            issued = pathlib.Path(issuer.certificate("new")["cert"]).read_text()
            machine.output("cd %s && cat new.pem ca.pem >both && ln -sf both fullchain.pem && "
                           "ln -sf new.key privkey.pem" % issuer.dir)
            machine.output("RENEWED_LINEAGE=%s %s" % (issuer.dir, re.search(r"--deploy-hook (\S+)", text)[1]))
            return ssl.PEM_cert_to_DER_cert(issued)

        def connect():
            return root.context().wrap_socket(socket.create_connection(("127.0.0.1", 8883)),
                                              server_hostname="localhost")

        machine.type("apt install ./vibemq{d,-auth}_*.deb")
        save_listing(text)
        machine.type(re.search(r"# (chmod .*)", text)[1])
        first = deploy()
        save_listing(section("users-and-tls.md", "Users for the whole cluster"))
        save_listing(section("users-and-tls.md", "TLS"))
        machine.restart_broker()
        machine.type("echo %s | vibemqctl user add hall" % PASSWORD)
        with connect() as client:
            client.sendall(CONNECT)
            assert client.recv(4) == CONNACK and client.getpeercert(True) == first
            second = deploy()
            with connect() as newcomer:
                assert newcomer.getpeercert(True) == second
            client.sendall(PINGREQ)
            assert client.recv(2) == PINGRESP
        assert machine.output("stat -c '%a %U %G' /etc/vibemq/key.pem") == "640 root vibemq\n"


@test
@within(120)
def the_page_on_exports_adds_a_second_table_whose_daily_job_deletes_only_old_rows():
    setup, deletion = section("exports.md", "PostgreSQL"), section("exports.md", "Delete old rows")
    with fresh(Machine) as machine:
        machine.follow(PACKAGE)
        save_listing(setup)
        os.environ["PGPASSWORD"] = PASSWORD
        for command, lines in commands_of(setup + deletion):
            if lines:
                machine.await_output(command, lines)
            else:
                machine.type("yes %s | %s" % (PASSWORD, command) if "--pwprompt" in command else command)
        machine.await_value("SELECT count(*) FROM readings WHERE topic = 'sensors/berlin/air'", "1")

        psql = 'psql -At -h localhost -U mqtt building -c "%s"'
        for age in ("89", "91"):
            machine.type("vibemqctl publish sensors/%s --qos 1 --payload x" % age)
            machine.await_output(psql % f"UPDATE climate SET time = time - interval '{age} days' WHERE site = '{age}'",
                                 ["UPDATE 1"])
        user, job = save_listing(deletion).read_text().split(None, 6)[5:]
        assert call("su", "-", user, "-c", job) == "", "cron would send mail each day"
        assert machine.output(psql % "SELECT site FROM climate ORDER BY time").split() == ["89", "berlin"]


if os.geteuid() == 0 and "--list" not in sys.argv:
    in_namespace()
run()
