# SPDX-License-Identifier: Apache-2.0
"""proxy.py - a TCP proxy between two nodes, with which a test delays and cuts connections

    with Proxy(("127.1.1.101", 7947), ("127.1.1.1", 7947)) as proxy:
        connection = proxy.await_connection()
        connection.stop()       # reads from both sides, but forwards nothing
        connection.go_on()      # forwards what was read, and everything after it
        connection.cut()        # closes both sides; what was read and not forwarded is lost
        connection.pace = func  # is called before each read from the dialler, and returns its size
        proxy.stop_after = 1000 # new connections stop by themselves when the dialler has sent so many bytes
        proxy.disconnect()      # cuts all connections, and from now on each new one at once
        proxy.admitting = True  # lets new connections live again
        proxy.close()           # cuts all connections and stops listening: new ones are refused
        proxy.open()            # listens again
"""
import contextlib
import queue
import socket
import threading

from lib.wait import wait_until

END = b""


class Connection:
    def __init__(self, dialler, acceptor, stop_after):
        self.stop_after = stop_after
        self.sockets = (dialler, acceptor)
        self.passing = threading.Event()
        self.passing.set()
        self.is_cut = False
        self.pace = lambda: 1 << 16
        self.taken = 0      # bytes read from the dialler
        self.ended = 0      # how many of the two sides have closed

    def begin(self):
        for source, target in (self.sockets, self.sockets[::-1]):
            chunks = queue.Queue()
            threading.Thread(target=self.take, args=(source, chunks), daemon=True).start()
            threading.Thread(target=self.give, args=(chunks, target), daemon=True).start()

    def take(self, source, chunks):
        data = None
        while data != END:
            try:
                data = source.recv(self.pace() if source is self.sockets[0] else 1 << 16)
            except OSError:
                data = END
            if source is self.sockets[0]:
                self.taken += len(data)
            chunks.put(data)
        self.ended += 1

    def give(self, chunks, target):
        with contextlib.suppress(OSError):
            while True:
                data = chunks.get()
                if target is self.sockets[1] and self.stop_after is not None:
                    data = self.give_first(data, target)
                self.passing.wait()
                if data == END:
                    break
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_WR)

    def give_first(self, data, target):
        """Forwards what comes before the stop, and returns the rest."""
        if len(data) <= self.stop_after:
            self.stop_after -= len(data)
            return data
        target.sendall(data[:self.stop_after])
        data, self.stop_after = data[self.stop_after:], None
        self.stop()
        return data

    def stop(self):
        self.passing.clear()

    def go_on(self):
        self.passing.set()

    def cut(self):
        self.is_cut = True
        for one in self.sockets:
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)
        self.go_on()


class Proxy:
    def __init__(self, address, target):
        self.address, self.target, self.connections = address, target, []
        self.stop_after = None
        self.open()

    def open(self):
        self.admitting, self.n_refused = True, 0
        self.listener = socket.create_server(self.address)
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                dialler, _ = self.listener.accept()
                if not self.admitting:
                    self.n_refused += 1
                    dialler.close()
                    continue
                try:
                    acceptor = socket.create_connection(self.target)
                except OSError:
                    dialler.close()
                    continue
                # Before anybody can notice that it works.
                self.connections.append(Connection(dialler, acceptor, self.stop_after))
                if not self.admitting:      # disconnect() has come meanwhile
                    self.connections[-1].cut()
                self.connections[-1].begin()

    def await_connection(self, number=1):
        """Waits for the connection with this number. The first one is number 1."""
        wait_until(lambda: len(self.connections) >= number, 20, "connection %d through the proxy" % number)
        return self.connections[number - 1]

    def disconnect(self):
        self.admitting = False
        for connection in self.connections:
            connection.cut()

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)    # accept() returns
        self.listener.close()
        self.disconnect()

    def __enter__(self):
        return self

    def __exit__(self, *what):
        self.close()
