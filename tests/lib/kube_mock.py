# SPDX-License-Identifier: Apache-2.0
"""kube_mock.py - the part of Kubernetes' API server that keeps ConfigMaps, on loopback

`./dev kubernetes` runs tests/unit/test-remote against a real API server, too, which keeps this one honest. As a
program it fills the folder that it is given, prints its URL, and serves until it is ended. The folder has ca.crt, and
in `token` and `token2` tokens that may use the ConfigMaps of the namespace "test".
"""
import http.server
import json
import os
import re
import socket
import ssl
import subprocess
import sys
import threading

NAMESPACE = "test"
TOKENS = {"token": "first.token", "token2": "second.token"}


def failure(code, reason, message, **details):
    return code, {"kind": "Status", "status": "Failure", "code": code, "reason": reason, "message": message,
                  "details": details}


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        with self.server.lock:
            code, answer = self.server.answer(self.command, self.path, self.headers.get("Authorization", ""), body)
            text = json.dumps(answer).encode()
        self.send_response(code)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    do_POST = do_PUT = do_DELETE = do_GET

    def log_message(self, *args):
        pass


class KubeMock(http.server.ThreadingHTTPServer):
    """`fault` is a pair of status and body that answers every request; `tokens` are those that are valid."""

    def __init__(self, folder, host="127.0.0.1"):
        self.address_family = socket.AF_INET6 if ":" in host else socket.AF_INET
        super().__init__((host, 0), Handler)
        self.port = self.server_address[1]
        self.url = "https://%s:%d" % ("[%s]" % host if ":" in host else host, self.port)
        self.ca_file, key = os.path.join(folder, "ca.crt"), os.path.join(folder, "server.key")
        self.token_file = os.path.join(folder, "token")
        self.lock = threading.Lock()
        self.is_read_only = False
        self.objects, self.version, self.fault, self.tokens = {}, 0, None, set(TOKENS.values())
        for name, token in TOKENS.items():
            with open(os.path.join(folder, name), "w") as file:
                file.write(token)
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                        "-subj", "/O=test", "-addext", "subjectAltName=IP:" + host, "-keyout", key,
                        "-out", self.ca_file], check=True, capture_output=True)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.ca_file, key)
        self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)

    def server_bind(self):
        """HTTPServer would look up the name of the address."""
        self.socket.bind(self.server_address)
        self.server_address = self.socket.getsockname()

    def handle_error(self, request, client_address):
        if not isinstance(sys.exc_info()[1], OSError):
            super().handle_error(request, client_address)

    def __enter__(self):
        threading.Thread(target=self.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *details):
        self.shutdown()
        self.server_close()

    def answer(self, method, path, authorization, body):
        path, _, query = path.partition("?")
        place = re.fullmatch(r"/api/v1/namespaces/([^/]+)/configmaps(?:/([^/]+))?", path)
        if self.fault is not None:
            return self.fault
        if authorization.removeprefix("Bearer ") not in self.tokens:
            return failure(401, "Unauthorized", "Unauthorized")
        if place is None:
            return failure(404, "NotFound", "there is no such path")
        if place[1] != NAMESPACE:
            return failure(403, "Forbidden", "this namespace is forbidden")
        new = json.loads(body) if body else None
        name = place[2] or new["metadata"]["name"]
        old = self.objects.get(name)
        if method == "POST":
            return self.store(201, name, new) if old is None else failure(409, "AlreadyExists", "it exists")
        if old is None:
            return failure(404, "NotFound", "there is none", kind="configmaps", name=name)
        if method != "PUT":
            return 200, old if method == "GET" else self.objects.pop(name)
        if new["metadata"].get("resourceVersion") not in (None, "", old["metadata"]["resourceVersion"]):
            return failure(409, "Conflict", "it has changed")
        if old.get("immutable"):
            return failure(422, "Invalid", "it is immutable")
        if self.is_read_only:
            return failure(403, "Forbidden", "update is forbidden")
        return (200, new) if query == "dryRun=All" else self.store(200, name, new)

    def store(self, code, name, new):
        self.version += 1
        new["metadata"]["resourceVersion"] = str(self.version)
        self.objects[name] = {"kind": "ConfigMap", **new}
        return code, self.objects[name]


if __name__ == "__main__":
    mock = KubeMock(sys.argv[1])
    print(mock.url, flush=True)
    mock.serve_forever()
