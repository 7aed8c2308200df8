# SPDX-License-Identifier: Apache-2.0
"""brokers.py - the brokers that are compared; each run starts a new one

A broker is a context manager with `name` and `supports(scenario)`. Inside the context it also has `addresses`,
with "host:port" of each node, and `pids`. Where possible, brokers are configured not to drop queued messages,
and to have the same number of messages in flight to a client.
"""
import atexit
import contextlib
import functools
import os
import re
import shlex
import shutil
import socket
import subprocess
import tempfile

from confine import confine
from lib import packet
from lib.cluster import Cluster, free_port
from lib.control import ask
from lib.daemon import BUILD, Daemon, die_with_parent
from lib.pair import Secured
from lib.secure import Authority
from lib.wait import wait_until

TOP = os.environ["VMQ_TOP_SRCDIR"]
LIMITS = {"max_queued_messages": 0, "max_queued_bytes": 0, "max_inflight": 512}


@functools.lru_cache(None)
def certificate():
    """`cert` and `key` of all brokers: files that exist until this program ends."""
    authority = Authority()
    atexit.register(authority.__exit__)
    return authority.certificate("broker")


class Broker:
    transport = "tcp"
    settings = {"limits": LIMITS}       # of vibemqd
    plugins = ()                        # that vibemqd loads beside persist

    def over(self, transport):
        """Its listener will use this transport, which is a key of scenarios.TRANSPORTS."""
        self.transport = transport
        return self

    def supports(self, scenario):
        return True


class Vibemqd(Broker):
    def __init__(self, workers=1, is_alone=True, share=1):
        """`share`: how much of a core each worker may use."""
        self.workers, self.share = workers, share
        self.name = "vibemqd" if is_alone else "vibemqd, %s worker%s" % (workers, "s" if workers != 1 else "")

    def __enter__(self):
        layers = {"tcp": {}, "tls": {"tls": certificate()}, "ws": {"websocket": {"path": "/mqtt"}}}[self.transport]
        self.daemon = Daemon({"workers": self.workers, **self.settings,
                              "listeners": [{"address": "127.0.0.1:0", **layers}]})
        self.prepare()
        self.daemon.__enter__()
        self.addresses = ["%s:%d" % self.daemon.addresses[0]]
        self.pids = [self.daemon.process.pid]
        if self.share < 1:
            self.confine()
        return self

    def prepare(self):
        """Changes the settings of the daemon before it starts."""

    def confine(self):
        try:
            confine(self.pids[0], self.share)
        except OSError as error:
            self.__exit__(None, None, None)
            raise SystemExit("the workers cannot be given %g of a core each: %s" % (self.share, error)) from error

    def __exit__(self, *error):
        self.daemon.__exit__(*error)

    def version(self):
        return our_version(self.workers) + ("; each worker has %g of a core" % self.share if self.share < 1 else "")


class Durable(Vibemqd):
    """It keeps its messages on the disk that has the folder for temporary files."""

    def __init__(self, workers=1):
        super().__init__(workers)
        self.name = "vibemqd, persist"

    def prepare(self):
        self.daemon.settings["plugins"] = [{"name": "persist", "path": os.path.join(self.daemon.dir, "journal")},
                                           *self.plugins]

    def version(self):
        return super().version() + "; persist with sync: always"


class Nodes(Broker):
    """A cluster of n nodes; one node runs without the cluster plugin."""

    def __init__(self, n, workers=1):
        self.n, self.workers = n, workers
        self.name = "%d node%s" % (n, "s" if n > 1 else "")

    def __enter__(self):
        settings = {"workers": self.workers, **self.settings}
        self.cluster = Cluster(self.n, settings=settings) if self.n > 1 else Daemon(settings)
        self.cluster.__enter__()
        nodes = self.cluster.nodes if self.n > 1 else [self.cluster]
        self.addresses = ["%s:%d" % node.addresses[0] for node in nodes]
        self.pids = [node.process.pid for node in nodes]
        return self

    def __exit__(self, *error):
        self.cluster.__exit__(*error)

    def version(self):
        return our_version(self.workers)


class Replicated(Nodes):
    """Three nodes with failover: a journal and its replica are on the disk before each acknowledgement."""

    def __init__(self, workers=1):
        super().__init__(3, workers)
        self.name = "3 nodes, replicas"

    def __enter__(self):
        self.cluster = Secured(secured=True, n=self.n, settings={"workers": self.workers, **self.settings})
        for node in self.cluster.nodes:
            node.settings["plugins"].insert(0, {"name": "persist", "path": os.path.join(node.dir, "journal")})
            node.settings["plugins"] += self.plugins
        with contextlib.ExitStack() as stack:
            nodes = stack.enter_context(self.cluster).nodes
            wait_until(lambda: not any(line.get("hold_text") for line in ask(nodes[0], "status")), 60, nodes[0].log)
            stack.pop_all()
        self.addresses = ["%s:%d" % node.addresses[0] for node in nodes]
        self.pids = [node.process.pid for node in nodes]
        return self

    def version(self):
        return super().version() + "; a secret, and persist with sync: always"


class Peer(Broker):
    """Any other broker: a command with {port}, and {dir} for a temporary folder."""

    def __init__(self, name, command):
        self.name, self.command = name, command

    def supports(self, scenario):
        return scenario.transport == "tcp"

    def write_files(self):
        """Writes configuration files into the folder."""

    def __enter__(self):
        self.dir, self.port = tempfile.mkdtemp(prefix="peer-"), free_port(socket.SOCK_STREAM)
        self.write_files()
        command = self.command.replace("{port}", str(self.port)).replace("{dir}", self.dir)
        with open(os.path.join(self.dir, "log"), "wb") as log:
            self.process = subprocess.Popen(shlex.split(command), stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                            preexec_fn=die_with_parent)
        self.addresses, self.pids = ["127.0.0.1:%d" % self.port], [self.process.pid]
        try:
            wait_until(self.is_open, 20, lambda: "%s is open: %s" % (self.name, self.log()))
        except BaseException:
            self.__exit__()
            raise
        return self

    def log(self):
        with open(os.path.join(self.dir, "log"), encoding="utf-8", errors="replace") as file:
            return file.read()[-2000:]

    def is_open(self):
        assert self.process.poll() is None, "%s ended: %s" % (self.name, self.log())
        try:
            socket.create_connection(("127.0.0.1", self.port)).close()
            return True
        except ConnectionRefusedError:
            return False

    def __exit__(self, *_):
        self.process.terminate()
        try:
            self.process.wait(10)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
        shutil.rmtree(self.dir, ignore_errors=True)

    def version(self):
        return "`%s`" % self.command.replace("`", "'")


class KnownPeer(Peer):
    """A peer whose configuration file we can write: `template`, with the lines that a transport needs."""

    def supports(self, scenario):
        return True

    def write_files(self):
        values = {"port": str(self.port), "dir": self.dir, "transport": self.layers[self.transport]}
        if self.transport == "tls":
            values.update(certificate())
        text = self.template
        for name, value in values.items():
            text = text.replace("{%s}" % name, value)
        with open(os.path.join(self.dir, "conf"), "w", encoding="utf-8") as file:
            file.write(text)


class Mosquitto(KnownPeer):
    # As another user it could not use our files. It does not start with a WebSocket listener alone.
    template = """user root
allow_anonymous true
set_tcp_nodelay true
max_queued_messages 0
max_queued_bytes 0
max_inflight_messages 512
listener 0 {dir}/socket
listener {port} 127.0.0.1
{transport}
"""
    # It writes every 30 minutes, and acknowledges messages without waiting for that. A shorter interval would stop it
    # for most of the time, as it always writes everything.
    durable = "persistence true\npersistence_location {dir}/\n"
    layers = {"tcp": "", "tls": "certfile {cert}\nkeyfile {key}", "ws": "protocol websockets"}

    def __init__(self, path, is_durable=False):
        super().__init__("mosquitto", shlex.quote(path) + " -c {dir}/conf")
        self.path, self.is_durable = path, is_durable
        if is_durable:
            self.template = self.durable + self.template

    def version(self):
        return version_of([self.path, "-h"]) + "; TCP_NODELAY, unlimited queues, 512 messages in flight to a" \
            " client" + ("; persistence, which is written every 30 minutes" if self.is_durable else "")


class FlashMQ(KnownPeer):
    template = """allow_anonymous true
{threads}
log_level warning
max_qos_msg_pending_per_client 65535
max_qos_bytes_pending_per_client 1073741824
listen {
  port {port}
  inet_protocol ip4
  inet4_bind_address 127.0.0.1
  tcp_nodelay true
  {transport}
}
"""
    layers = {"tcp": "protocol mqtt", "tls": "protocol mqtt\n  fullchain {cert}\n  privkey {key}",
              "ws": "protocol websockets"}

    def __init__(self, path, threads):
        """`threads`: a number, or "auto" for its default, which is one for each core."""
        self.path, self.threads = path, "" if threads == "auto" else "thread_count %d" % threads
        super().__init__("FlashMQ" + (self.threads and ", " + self.threads), shlex.quote(path) + " -c {dir}/conf")
        self.template = self.template.replace("{threads}", self.threads)

    def version(self):
        return "%s; %s, TCP_NODELAY, large queues" % (version_of([self.path, "--version"]),
                                                      self.threads or "default threads")


class Nats(Broker):
    """Three nodes of nats-server. JetStream keeps messages with QoS 1 on all three disks."""
    name = "NATS, 3 nodes"
    template = """server_name: node{i}
listen: 127.0.0.1:-1
jetstream {{ store_dir: "{dir}/store{i}" }}
cluster {{ name: bench, listen: 127.0.0.1:{route}, routes: [{routes}] }}
mqtt {{ listen: 127.0.0.1:{port}, max_ack_pending: 512 }}
"""

    def __init__(self, path):
        self.path = path

    def __enter__(self):
        ports = set()
        while len(ports) < 6:
            ports.add(free_port(socket.SOCK_STREAM))
        ports, routes = sorted(ports)[:3], sorted(ports)[3:]
        self.addresses, self.pids = ["127.0.0.1:%d" % port for port in ports], []
        with contextlib.ExitStack() as stack:
            folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="nats-"))
            for i, port in enumerate(ports):
                conf = os.path.join(folder, "conf%d" % i)
                with open(conf, "w", encoding="utf-8") as file:
                    file.write(self.template.format(i=i, dir=folder, port=port, route=routes[i], routes=", ".join(
                        '"nats://127.0.0.1:%d"' % route for route in routes)))
                process = stack.enter_context(subprocess.Popen(
                    [self.path, "-c", conf, "-l", conf + ".log"], preexec_fn=die_with_parent))
                stack.callback(process.kill)
                self.pids.append(process.pid)
            for port in ports:
                wait_until(functools.partial(self.lets_in, port), 120, "a session at each node of nats-server")
            self.stack = stack.pop_all()
        return self

    @staticmethod
    def lets_in(port):
        """It refuses clients until JetStream has a leader."""
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), 10) as probe:
            probe.sendall(packet.connect(4, "probe%d" % port))
            return probe.recv(4) == b"\x20\2\0\0"
        return False

    def __exit__(self, *_):
        self.stack.close()

    def version(self):
        return version_of([self.path, "--version"]) + "; JetStream with three replicas, which does not wait for fsync"


class Floor(Peer):
    """tests/bench/floor.c, which moves the same bytes and does nothing else."""

    def __init__(self):
        super().__init__("floor", shlex.quote(os.path.join(BUILD, "tests/bench/floor")) + " {port}")

    def supports(self, scenario):
        return scenario.has_floor

    def version(self):
        return "tests/bench/floor.c, which moves the same bytes with as few system calls as possible and does" \
               " nothing else"


def find_mosquitto(is_durable=False):
    """An empty list if it is not installed."""
    path = shutil.which("mosquitto", path=os.environ["PATH"] + ":/usr/sbin")
    return [Mosquitto(path, is_durable)] if path else []


def find_nats():
    """An empty list if it is not installed."""
    path = shutil.which("nats-server", path=os.environ["PATH"] + ":/usr/sbin")
    return [Nats(path)] if path else []


def find_flashmq(*threads):
    """Debian has no package of it, so it has to be in PATH."""
    path = shutil.which("flashmq")
    return [FlashMQ(path, n) for n in threads] if path else []


def output_of(*command):
    """Standard output and error; an empty string if the command cannot be run."""
    try:
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    except FileNotFoundError:
        return ""
    return (done.stdout + done.stderr).strip() if done.returncode in (0, 3) else ""     # 3: mosquitto -h


def encryption_of(address):
    """Version, cipher and key exchange that `openssl s_client` and the broker agree on."""
    text = output_of("openssl", "s_client", "-connect", address)
    found = re.search(r"^New, (\S+), Cipher is (\S+)", text, re.M)
    group = re.search(r"^Server Temp Key: (.+)|^Negotiated TLS1.3 group: (.+)", text, re.M)
    return ", ".join(part for match in (found, group) if match for part in match.groups() if part)


def version_of(command):
    """The first line with a version number."""
    found = re.search(r".*\d+\.\d+.*", output_of(*command))
    return found.group(0).strip() if found else "unknown"


def compiler():
    """The compiler and its options, from the Makefile."""
    with open(os.path.join(BUILD, "Makefile"), encoding="utf-8") as file:
        variables = dict(re.findall(r"^(CC|CFLAGS|SANITIZE|NO_LTO) = *(.*)$", file.read(), re.M))
    lto = " -flto" if variables.get("NO_LTO") else ""
    sanitize = " " + variables["SANITIZE"] if variables.get("SANITIZE") else ""
    version = output_of(*variables["CC"].split(), "-dumpfullversion")
    return "%s %s, %s%s%s" % (variables["CC"], version, variables["CFLAGS"], lto, sanitize)


def our_version(workers):
    is_clone = os.path.exists(os.path.join(TOP, ".git"))
    is_changed = is_clone and output_of("git", "-C", TOP, "describe", "--always", "--dirty").endswith("-dirty")
    return "%s%s, %s %s; %s; unlimited queues, 512 messages in flight to a client" % (
        version_of([os.path.join(BUILD, "vibemqd"), "--version"]), " with changes" if is_changed else "", workers,
        "worker" if workers == 1 else "workers", compiler())
