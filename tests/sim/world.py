# SPDX-License-Identifier: Apache-2.0
"""world.py - runs real brokers in lock step, on a simulated clock

Each process has lockstep.so below it, and runs only while this module waits for it. Computing takes no time: the
clock jumps to the next event when all processes wait. Times are in milliseconds.
"""
import contextlib
import heapq
import itertools
import json
import os
import random
import re
import select
import shutil
import signal
import socket
import struct
import tempfile

from lib.daemon import ASAN_BOUNDS, BUILD, TROUBLE, Daemon, libc, yaml
from sim.network import CLIENT_PORT, GOSSIP_PORT, PEER_PORT, Network, address_of

# As in lockstep.h and lockstep.c.
ASK_SEED, ASK_WAIT, ASK_SPAWN, ASK_BIND, ASK_CONNECT = range(5)
QUESTION, ANSWER = struct.Struct("3q"), struct.Struct("q")
CHANNEL_FD = 200

ADDR_NO_RANDOMIZE = 0x40000


def clock(time):
    """As the log of a broker shows it."""
    return "08:%02d:%06.3f" % (time // 60000, time % 60000 / 1000)


def fix_addresses():
    """For the programs that start from now on, as the order of a table of pointers depends on them."""
    return libc.personality(libc.personality(-1) | ADDR_NO_RANDOMIZE) >= 0


class Process:
    """A broker or a stand-in."""

    def __init__(self, node, pid, channel):
        self.node, self.channel, self.pidfd = node, channel, os.pidfd_open(pid)
        self.until = 0
        node.processes.append(self)
        self.serve()

    def run(self):
        """Returns whether it has done anything."""
        with contextlib.suppress(BrokenPipeError):
            self.channel.send(ANSWER.pack(self.node.world.now))
        return self.serve()

    def serve(self):
        with contextlib.suppress(ConnectionResetError):
            while (got := self.channel.recvmsg(QUESTION.size, 32, socket.MSG_CMSG_CLOEXEC))[0]:
                ask, first, second = QUESTION.unpack(got[0])
                if ask == ASK_WAIT:
                    self.until = first
                    return second
                given = socket.socket(fileno=struct.unpack("i", got[1][0][2])[0]) if got[1] else None
                self.channel.send(ANSWER.pack(self.answer(ask, first, second, given)))
        self.await_end()
        return True

    def answer(self, ask, first, second, given):
        world = self.node.world
        if ask == ASK_SEED:
            return world.random.getrandbits(32)
        if ask == ASK_BIND:
            return world.network.bind(self.node, given, second)
        if ask == ASK_CONNECT:
            world.network.connect(self.node, given, first, second)
        else:
            Process(self.node, first, given)
        return 0

    def signal(self, number):
        with contextlib.suppress(ProcessLookupError):
            signal.pidfd_send_signal(self.pidfd, number)

    def await_end(self):
        """Only then are all its sockets closed."""
        ended = select.poll()
        ended.register(self.pidfd)
        ended.poll()
        os.close(self.pidfd)
        self.channel.close()
        self.node.processes.remove(self)


class Node:
    """A machine with a broker and its stand-ins. Its host is its number."""

    def __init__(self, world, host, workers, has_disk, **options):
        self.world, self.host, self.name = world, host, "node%d" % host
        self.path = os.path.join(world.folder, self.name)
        self.pid, self.processes, self.alarms = None, [], set()
        self.state = "down"     # or "up", "frozen", "stopping"
        self.expected_end = "stopping", 0   # the state in which it may end by itself, and its exit status
        cluster = {"name": "cluster", "node_id": self.name, "secret_file": world.secret,
                   "gossip_addr": address_of(host, GOSSIP_PORT), "peer_addr": address_of(host, PEER_PORT),
                   "seeds": [address_of(seed, GOSSIP_PORT) for seed in world.seed_hosts], **options}
        disk = {"name": "persist", "path": self.path, "file_size": "256KiB"}
        self.settings = {"workers": workers, "listeners": [{"address": address_of(host, CLIENT_PORT)}],
                         "control": {"path": self.path + ".sock"},
                         "limits": {"max_queued_messages": 100000, "max_queued_bytes": "1GiB"},
                         "log": {"level": os.environ.get("VMQ_LOG_LEVEL", "info")},
                         "plugins": [cluster, disk] if has_disk else [cluster]}

    def change(self, old, new):
        assert self.state == old, "%s is %s, not %s" % (self.name, self.state, old)
        self.world.note("%s: %s -> %s", self.name, old, new)
        self.state = new
        self.wake()

    def write_settings(self):
        with open(self.path + ".yaml", "w", encoding="utf-8") as file:
            file.write(yaml(self.settings))

    def reload(self, **limits):
        self.settings["limits"].update(limits)
        self.write_settings()
        self.ask("reload")

    def start(self):
        self.change("down", "up")
        self.write_settings()
        ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        environment = dict(self.world.environment, LOCKSTEP_DISK_HANGS=self.path + ".disk",
                           LOCKSTEP_DISK_SPEED=self.path + ".speed", LOCKSTEP_SYNCS=self.path + ".syncs",
                           LOCKSTEP_WORKERS_HANG=self.path + ".workers",
                           LOCKSTEP_WORKER_HANGS=self.path + ".worker", LOCKSTEP_TURN_HANGS=self.path + ".turn")
        with theirs:
            self.pid = os.posix_spawn(
                Daemon.binary, ["vibemqd", "-c", self.path + ".yaml"], environment, file_actions=[
                    (os.POSIX_SPAWN_DUP2, theirs.fileno(), CHANNEL_FD),
                    (os.POSIX_SPAWN_OPEN, 2, self.path + ".log", os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600),
                    (os.POSIX_SPAWN_DUP2, 2, 1)])
        Process(self, self.pid, ours)

    def stop(self):
        self.change("up", "stopping")
        self.processes[0].signal(signal.SIGTERM)

    def kill(self):
        for process in self.processes[::-1]:
            process.signal(signal.SIGKILL)
            process.await_end()
        if self.state != "down":
            os.waitpid(self.pid, 0)
            self.change(self.state, "down")

    @contextlib.contextmanager
    def hanging(self, part):
        """The "disk" writes nothing meanwhile, one "worker" or all "workers" but the first do nothing, or workers stop
        within a "turn"."""
        self.world.note("%s: a %s hangs", self.name, part)
        os.mkdir(self.path + "." + part)
        yield
        os.rmdir(self.path + "." + part)

    def set_disk(self, sync=0, mb_per_s=0):
        """From now on, each sync takes `sync` longer, and all files together are written at this rate (0: any)."""
        self.world.note("%s: a sync takes %d ms, at %s MB/s", self.name, sync, mb_per_s or "any")
        with open(self.path + ".speed", "w", encoding="ascii") as file:
            file.write("%d %d" % (sync, mb_per_s * 1000))

    def set_syncs(self, pattern="", action="hold"):
        """Syncs of the files in its folder that match the pattern "fail", or are held until the next call."""
        self.world.note("%s: syncs of '%s': %s", self.name, pattern, action)
        with open(self.path + ".syncs", "w", encoding="ascii") as file:
            file.write("%s */%s/%s" % (action if action == "fail" else next(self.world.order), self.name, pattern))

    def wake(self, time=0):
        time = max(time, self.world.now)
        if time not in self.alarms:
            self.alarms.add(time)
            self.world.at(time, self.run)

    def run(self):
        self.alarms.remove(self.world.now)
        if self.state in ("up", "stopping"):
            # A broker and its stand-ins also talk over sockets that the network does not see.
            while sum(runs := [process.run() for process in self.processes[:]]) and len(runs) > 1:
                pass
            if self.processes:
                self.wake(min(process.until for process in self.processes))
            else:
                state, status = self.state, os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1])
                self.change(state, "down")
                assert (state, status) == self.expected_end, "%s ended with %d: %s" % (
                    self.name, status, self.log()[-3000:])
        self.world.network.collect()

    def ask(self, command, **arguments):
        """The lines with which this node answers at its control socket. The world goes on meanwhile."""
        if any(plugin["name"] == "cluster" for plugin in self.settings["plugins"]):
            arguments.setdefault("node", self.name)
        with socket.socket(socket.AF_UNIX) as operator:
            operator.connect(self.path + ".sock")
            operator.sendall(json.dumps(dict(arguments, command=command)).encode() + b"\n")
            answer, deadline = b"", self.world.now + 10000
            while not re.search(rb'"type":"end".*\n', answer):
                assert self.world.now < deadline, "%s does not answer %s" % (self.name, command)
                self.wake()
                self.world.run(1)
                with contextlib.suppress(BlockingIOError):
                    answer += operator.recv(1 << 20, socket.MSG_DONTWAIT)
        lines = [json.loads(line) for line in answer.splitlines()[:-1]]
        assert all(line["type"] != "error" for line in lines), lines
        return lines

    def log(self):
        with open(self.path + ".log", encoding="utf-8", errors="replace") as file:
            return file.read()


class World:
    """A context. `libraries` are preloaded besides lockstep. Threads and disks sometimes pause for up to `stall`."""

    def __init__(self, seed, libraries=(), stall=0):
        self.random, self.now = random.Random(seed), 60000
        self.events, self.order = [], itertools.count()
        self.nodes, self.notes = [], []
        self.seed_hosts = 1, 2, 3
        self.network = Network(self)
        self.folder = tempfile.mkdtemp(prefix="vibemq-")
        self.secret = os.path.join(self.folder, "secret")
        with open(os.open(self.secret, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as file:
            file.write(self.random.randbytes(32).hex())
        paths = [os.path.join(BUILD, "tests/sim/.libs", name + ".so") for name in ("lockstep", *libraries)]
        assert all(map(os.path.exists, paths)), "make test-support builds %s" % paths
        self.environment = {
            "LD_PRELOAD": ":".join(paths), "VMQ_PLUGIN_DIR": Daemon.plugin_dir, "G_SLICE": "always-malloc",
            "LOCKSTEP_STALL_MS": str(stall),
            "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ASAN_BOUNDS + ":verify_asan_link_order=0"}

    def plan_nodes(self, n):
        """Call it before a cluster of fewer than three is added, because nodes with disks wait for all their seeds."""
        self.seed_hosts = self.seed_hosts[:n]

    def add_node(self, prepare=lambda node: None, **how):
        self.nodes.append(Node(self, len(self.nodes) + 1, **how))
        prepare(self.nodes[-1])
        self.nodes[-1].start()
        return self.nodes[-1]

    def at(self, time, action, *arguments):
        heapq.heappush(self.events, (time, next(self.order), action, arguments))

    def after(self, delay, action, *arguments):
        self.at(self.now + delay, action, *arguments)

    def run(self, duration):
        end = self.now + duration
        while self.events and self.events[0][0] <= end:
            self.now, _, action, arguments = heapq.heappop(self.events)
            action(*arguments)
        self.now = end

    def run_until(self, condition, limit, step=250):
        """Returns whether the condition has come true."""
        end = self.now + limit
        while not condition() and self.now < end:
            self.run(step)
        return condition()

    def note(self, text, *arguments):
        self.notes.append((self.now, text % arguments))

    def trace(self):
        """The notes and all logs, by time."""
        lines = ["%s %s" % (clock(time), text) for time, text in self.notes]
        for node in self.nodes:
            lines += ["%s   %s%s" % (line[11:23], node.name, line[24:]) for line in node.log().splitlines()]
        return "\n".join(sorted(lines, key=lambda line: line[:12]))

    def __enter__(self):
        fix_addresses()
        # Passing the turn costs less on one core.
        self.cores = os.sched_getaffinity(0)
        os.sched_setaffinity(0, {libc.sched_getcpu()})
        return self

    def __exit__(self, *_):
        os.sched_setaffinity(0, self.cores)
        for node in self.nodes:
            node.kill()
        self.network.close()
        if "VMQ_TRACE" in os.environ:
            print(self.trace())
        logs = "".join(node.log() for node in self.nodes)
        shutil.rmtree(self.folder)
        # No other check sees the end of a stand-in.
        trouble = TROUBLE.search(logs) or re.search("Bail out!", logs)
        assert not trouble, logs[max(0, trouble.start() - 1000):][:6000]
