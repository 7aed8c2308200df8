# SPDX-License-Identifier: Apache-2.0
"""secure.py - certificates for tests, and connections with TLS and WebSocket

Authority makes certificates with the program openssl. tls() and websocket() take a connected socket and return
one that can be used like it.
"""
import base64
import hashlib
import os
import shutil
import ssl
import subprocess
import tempfile

from lib.tap import skip

CA_USAGE = "keyUsage=critical,keyCertSign,cRLSign"      # Python 3.13 trusts no authority without it


class Authority:
    """Certificates in a temporary folder, all signed by ca.pem. Another authority may have signed that one."""

    def __init__(self, above=None):
        if not shutil.which("openssl"):
            skip("the program openssl is not installed")
        self.dir = tempfile.mkdtemp(prefix="vibemq-ca-")
        if above:
            self.run("req", "-new", *self.new_key("ca"), "-subj", "/CN=authority below", "-out", self.path("request"))
            above.sign(self.path("request"), self.path("ca.pem"), "basicConstraints=critical,CA:TRUE\n" + CA_USAGE)
        else:
            self.run("req", "-x509", *self.new_key("ca"), "-subj", "/CN=test authority", "-days", "2",
                     "-addext", CA_USAGE, "-out", self.path("ca.pem"))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        shutil.rmtree(self.dir, ignore_errors=True)

    def path(self, name):
        return os.path.join(self.dir, name)

    def run(self, *arguments):
        done = subprocess.run(["openssl", *arguments], capture_output=True, text=True, check=False, cwd=self.dir)
        assert done.returncode == 0, "openssl %s: %s" % (" ".join(arguments), done.stderr)
        return done.stdout

    def new_key(self, name):
        return ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", self.path(name + ".key"))

    def sign(self, request, certificate, extension, days=2):
        with open(self.path("extensions"), "w", encoding="utf-8") as file:
            file.write(extension + "\n")
        self.run("x509", "-req", "-in", request, "-CA", self.path("ca.pem"), "-CAkey", self.path("ca.key"),
                 "-CAcreateserial", "-days", str(days), "-extfile", self.path("extensions"), "-out", certificate)

    def certificate(self, name, common_name="localhost", names="DNS:localhost,IP:127.0.0.1", days=2):
        """Makes NAME.pem and NAME.key. Returns them as `cert` and `key` of a listener."""
        self.run("req", "-new", *self.new_key(name), "-subj", "/CN=" + common_name, "-out", self.path("request"))
        self.sign(self.path("request"), self.path(name + ".pem"), "subjectAltName=" + names, days)
        return {"cert": self.path(name + ".pem"), "key": self.path(name + ".key")}

    def expired(self, name):
        """Makes NAME.pem and NAME.key. Only "openssl ca" takes dates of the past in all versions."""
        self.certificate(name)
        self.run("ca", *self.new_signer(), "-batch", "-notext", "-rand_serial", "-in", self.path("request"),
                 "-extfile", self.path("extensions"), "-startdate", "20200101000000Z", "-enddate", "20200102000000Z",
                 "-outdir", self.dir, "-out", self.path(name + ".pem"))

    def new_signer(self):
        """The arguments of "openssl ca", with an empty database."""
        with open(self.path("ca.conf"), "w", encoding="utf-8") as file:
            file.write("[ca]\ndefault_ca=x\n[x]\ndatabase=%s\ncrlnumber=%s\ndefault_md=sha256\n"
                       "default_crl_days=2\nserial=serial\npolicy=y\n[y]\ncommonName=supplied\n"
                       % (self.path("index"), self.path("number")))
        for name, text in ("index", ""), ("number", "01\n"):
            with open(self.path(name), "w", encoding="utf-8") as file:
                file.write(text)
        return ("-config", self.path("ca.conf"), "-cert", self.path("ca.pem"), "-keyfile", self.path("ca.key"))

    def revoke(self, *names):
        """Makes crl.pem, which lists these certificates."""
        signer = self.new_signer()
        for name in names:
            self.run("ca", *signer, "-revoke", self.path(name + ".pem"))
        self.run("ca", *signer, "-gencrl", "-out", self.path("crl.pem"))
        return self.path("crl.pem")

    def context(self, client=None, version=None):
        """For a client that trusts the authority; `client` is the name of its own certificate."""
        context = ssl.create_default_context(cafile=self.path("ca.pem"))
        if client:
            context.load_cert_chain(self.path(client + ".pem"), self.path(client + ".key"))
        if version:
            context.minimum_version = context.maximum_version = version
        return context


class Websocket:
    """A socket whose bytes travel in binary frames. The client's request has been accepted."""

    def __init__(self, socket, path="/mqtt", protocol="mqtt", fields=""):
        self.socket, self.unread = socket, b""
        key = base64.b64encode(os.urandom(16)).decode()
        socket.sendall(("GET %s HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
                        "Sec-WebSocket-Key: %s\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: %s\r\n%s\r\n"
                        % (path, key, protocol, fields)).encode())
        while b"\r\n\r\n" not in self.unread:
            more = socket.recv(4096)
            assert more, "closed after %r" % self.unread
            self.unread += more
        self.response, self.unread = self.unread.split(b"\r\n\r\n", 1)
        accepted = base64.b64encode(hashlib.sha1((key + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11").encode()).digest())
        assert self.response.startswith(b"HTTP/1.1 101 "), self.response
        assert b"Sec-WebSocket-Accept: " + accepted in self.response, self.response

    def sendall(self, data, opcode=2):
        mask = os.urandom(4)
        size = len(data)
        head = bytes([0x80 | opcode]) + (bytes([0x80 | size]) if size < 126 else
                                         b"\xfe" + size.to_bytes(2, "big") if size < 65536 else
                                         b"\xff" + size.to_bytes(8, "big"))
        repeated = (mask * (size // 4 + 1))[:size]
        masked = (int.from_bytes(data, "big") ^ int.from_bytes(repeated, "big")).to_bytes(size, "big")
        self.socket.sendall(head + mask + masked)

    def fill(self, n):
        while len(self.unread) < n:
            more = self.socket.recv(1 << 16)
            if not more:
                return False
            self.unread += more
        return True

    def recv(self, _):
        """The payload of the next frame; b"" at the end."""
        while self.fill(2):
            size, head = self.unread[1], 2
            if size > 125:
                head += 2 if size == 126 else 8
                if not self.fill(head):
                    return b""
                size = int.from_bytes(self.unread[2:head], "big")
            if not self.fill(head + size):
                return b""
            opcode, data = self.unread[0] & 15, self.unread[head:head + size]
            self.unread = self.unread[head + size:]
            if opcode == 8:
                return b""
            if opcode == 2 and data:
                return data
        return b""

    def __getattr__(self, name):
        return getattr(self.socket, name)
