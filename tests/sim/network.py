# SPDX-License-Identifier: Apache-2.0
"""network.py - carries the bytes of simulated nodes and clients; lockstep_sockets.c is its other half

A host is the number of a node, or CLIENTS. Each direction between two hosts has its own delay, and connections
overtake each other. A cut loses datagrams, and holds back the bytes of connections until it is repaired.
An end that a firewall has forgotten sends nothing ever again. The connections of a node with a rate take turns.
"""
import collections
import contextlib
import itertools
import math
import select
import socket
import struct

CLIENT_PORT, GOSSIP_PORT, PEER_PORT = 1883, 7946, 7947
CLIENTS = 200
LOOPBACK = 0x7F000001
BALLAST_BYTES = 40000   # as in lockstep_sockets.c
ADDRESS = struct.Struct("!2sH4B8x")
RETRANSMIT, SYN_RETRANSMIT = 200, 1000
TURN_BYTES = 8192       # that a connection sends at a time, if its node has a rate
SEND_BUFFER = 1 << 18   # that the kernel then takes from a process


def address_of(host, port):
    return "127.0.1.%d:%d" % (host, port)


def pack_address(host, port):
    return ADDRESS.pack(struct.pack("H", socket.AF_INET), port, 127, 0, 1, host)


class End:
    """One end of a connection. A subclass has on_open(), on_bytes(), on_end() and on_reset()."""

    def __init__(self, network, host, far_host):
        self.network, self.host, self.far_host = network, host, far_host
        self.other, self.on_the_way = None, collections.deque()
        self.is_forgotten, self.n_retransmits = False, 0
        self.n_unsent, self.has_had_turn = 0, False

    def send(self, action, *arguments, size=0):
        """The action happens at the other host, after all earlier ones. It takes so many bytes of a rate."""
        self.on_the_way.append((self.network.world.now + self.network.delay(self.host, self.far_host),
                                size, action, arguments))
        self.n_unsent += size
        if len(self.on_the_way) == 1:
            self.network.world.at(self.on_the_way[0][0], self.arrive)

    def arrive(self):
        network, world = self.network, self.network.world
        if self.is_forgotten:
            return
        if (self.host, self.far_host) in network.cuts:
            first = RETRANSMIT if self.other else SYN_RETRANSMIT
            world.after(first << self.n_retransmits if network.backs_off else RETRANSMIT, self.arrive)
            self.n_retransmits += network.backs_off
            return
        self.n_retransmits = 0
        while self.on_the_way and self.on_the_way[0][0] <= world.now:
            _, size, action, arguments = self.on_the_way[0]
            if size and not self.has_had_turn:
                self.has_had_turn = True
                world.at(network.take_turn(self.host, size), self.arrive)
                return
            self.on_the_way.popleft()
            self.n_unsent, self.has_had_turn = self.n_unsent - size, False
            action(*arguments)
            self.on_sent()
        if self.on_the_way:
            world.at(self.on_the_way[0][0], self.arrive)

    def on_sent(self):
        pass

    def dial(self, port):
        self.send(self.network.accept, self, port)


class Stream(End):
    """The end of a connection that a process has."""

    def __init__(self, node, given, far_host):
        super().__init__(node.world.network, node.host, far_host)
        self.node, self.socket, self.unwritten, self.has_ended = node, given, b"", False
        self.is_full = False
        self.network.add(self)

    def on_open(self):
        if self in self.network.sockets:
            assert len(self.socket.recv(BALLAST_BYTES)) == BALLAST_BYTES
            self.network.watch(self)
            self.node.wake()

    def read(self):
        is_limited = self.host in self.network.rates and self.far_host not in (CLIENTS, self.host)
        if is_limited and self.n_unsent >= SEND_BUFFER:
            self.is_full = True
            self.network.ready.unregister(self.socket)
            return
        try:
            got = self.socket.recv(TURN_BYTES if is_limited else 1 << 18)
        except ConnectionResetError:
            got = b""
        if got:
            self.network.n_bytes += len(got) * (self.far_host != CLIENTS)
            self.send(self.other.on_bytes, got, size=len(got) * is_limited)
            if len(got) > 2048:     # the process may wait for room
                self.node.wake()
        else:
            self.network.ready.unregister(self.socket)
            self.send(self.other.on_end)
            if self.has_ended and not self.unwritten:
                self.on_reset()

    def on_sent(self):
        if self.is_full and self.n_unsent < SEND_BUFFER // 2 and self in self.network.sockets:
            self.is_full = False
            self.network.watch(self)
            self.node.wake()

    def on_bytes(self, got):
        self.unwritten += got
        if len(self.unwritten) == len(got):
            self.write()

    def on_end(self):
        self.has_ended = True
        self.on_bytes(b"")

    def write(self):
        if self not in self.network.sockets:
            return
        try:
            with contextlib.suppress(BlockingIOError):
                self.unwritten = self.unwritten[self.socket.send(self.unwritten):]
        except ConnectionError:
            self.reset()
            return
        if self.unwritten:
            self.network.world.after(10, self.write)
        elif self.has_ended:
            self.socket.shutdown(socket.SHUT_WR)
        self.node.wake()

    def reset(self):
        self.send(self.other.on_reset)
        self.on_reset()

    def on_reset(self):
        self.network.remove(self)
        self.node.wake()


class Port:
    """A listener, or a socket for datagrams."""

    def __init__(self, node, given, number):
        self.network, self.node, self.socket, self.number = node.world.network, node, given, number
        self.network.add(self)
        self.network.watch(self)

    def read(self):
        network, own = self.network, self.node.host
        with contextlib.suppress(ConnectionResetError):
            if got := self.socket.recv(1 << 17):
                _, port, *_, host = ADDRESS.unpack_from(got)
                network.n_bytes += len(got) - ADDRESS.size
                if (own, host) not in network.cuts:
                    network.world.after(network.delay(own, host), network.offer, host, port,
                                        pack_address(own, self.number) + got[ADDRESS.size:])
                return
        network.remove(self)


class Network:
    def __init__(self, world):
        self.world = world
        self.delays, self.cuts = {}, set()      # by (from, to)
        self.backs_off = False                  # in a cut, the pauses between retransmissions double, as in TCP
        self.rates, self.busy_until = {}, {}    # by host: the Mbit/s that it can send to all other nodes together
        self.ports, self.free_ports = {}, itertools.count(30000)
        self.sockets = {}                       # the open ones, with a number that orders them
        self.ready, self.by_fd = select.epoll(), {}
        self.n_bytes = 0                        # that nodes have sent each other

    def delay(self, source, target):
        most = 0 if source == target else self.delays.get((source, target), 1)
        return int((most + 1) * (1 - 0.7 * self.world.random.random()))

    def take_turn(self, host, size):
        """Returns when so many bytes have left the host."""
        begin = self.busy_until.get(host, 0)
        if begin < self.world.now - 1:      # else it is still busy: times are rounded up
            begin = self.world.now
        self.busy_until[host] = begin + size / (125 * self.rates.get(host, math.inf))
        return max(math.ceil(self.busy_until[host]), self.world.now)

    def add(self, one):
        one.socket.setblocking(False)
        self.sockets[one] = next(self.world.order)

    def watch(self, one):
        self.by_fd[one.socket.fileno()] = one
        self.ready.register(one.socket, select.EPOLLIN)

    def remove(self, one):
        self.sockets.pop(one, None)
        one.socket.close()

    def collect(self):
        """Takes what the processes have written."""
        while events := self.ready.poll(0, 256):
            for one in sorted((self.by_fd[fd] for fd, _ in events), key=self.sockets.get):
                one.read()

    def bind(self, node, given, port):
        port = port or next(self.free_ports)
        self.ports[node.host, port] = Port(node, given, port)
        return port

    def connect(self, node, given, ip, port):
        Stream(node, given, node.host if ip == LOOPBACK else ip & 255).dial(port)

    def offer(self, host, number, message, fds=()):
        """Returns the node, if a port of it has taken the message."""
        port = self.ports.get((host, number))
        if port in self.sockets:
            with contextlib.suppress(BlockingIOError, ConnectionError):
                socket.send_fds(port.socket, [message], fds)
                port.node.wake()
                return port.node
        return None

    def accept(self, caller, port):
        ours, theirs = socket.socketpair()
        with theirs:
            theirs.setblocking(False)
            node = self.offer(caller.far_host, port, pack_address(caller.host, next(self.free_ports)),
                              [theirs.fileno()])
        if node is None:
            ours.close()
            End(self, caller.far_host, caller.host).send(caller.on_reset)
            return
        stream = Stream(node, ours, caller.host)
        stream.other, caller.other = caller, stream
        self.watch(stream)
        stream.send(caller.on_open)

    def streams(self, host, far_host):
        return [one for one in self.sockets
                if isinstance(one, Stream) and one.other and (one.host, one.far_host) == (host, far_host)]

    def close(self):
        for one in list(self.sockets):
            self.remove(one)
        self.ready.close()
