# SPDX-License-Identifier: Apache-2.0
"""service.py - an HTTP service that is asked about users, and that can misbehave in many ways

The user name says how it answers: "200" is a status, "200 text" also has a body, and a name in ANSWERS is another behaviour.
"""
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def send_garbage(handler):
    handler.wfile.write(b"\x00\xffthis is not HTTP\r\n\r\n")
    handler.close_connection = True


def send_endless_body(handler):
    handler.send_response(200)
    handler.end_headers()
    while True:
        handler.wfile.write(b"x" * 65536)


def send_endless_header(handler):
    handler.wfile.write(b"HTTP/1.1 200 OK\r\nx: ")
    while True:
        handler.wfile.write(b"x" * 65536)


def hang_up(handler):
    handler.close_connection = True


def wait_for_the_end(handler):
    handler.server.ended.wait()
    handler.close_connection = True


ANSWERS = {"garbage": send_garbage, "endless": send_endless_body, "header": send_endless_header, "cut": hang_up,
           "silent": wait_for_the_end}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"       # connections stay open

    def do_POST(self):
        question = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.questions.append((self.path, question))
        username = question["username"] if self.headers["User-Agent"] else "403"    # as web firewalls do
        if username in ANSWERS:
            ANSWERS[username](self)
            return
        status, has_body, text = username.partition(" ")
        body = text.encode() if has_body else b"ok"
        self.send_response(int(status))
        self.send_header("Location", "/elsewhere")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Service(ThreadingHTTPServer):
    """`questions` are the paths and the JSON objects that it was asked about."""
    daemon_threads = True
    request_queue_size = 100

    def __init__(self, context=None):
        super().__init__(("127.0.0.1", 0), Handler)
        self.questions, self.ended = [], threading.Event()
        if context is not None:
            self.socket = context.wrap_socket(self.socket, server_side=True)
        self.url = "%s://127.0.0.1:%d/mqtt" % ("https" if context else "http", self.server_port)
        threading.Thread(target=self.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True).start()

    def handle_error(self, *_):
        """The broker has closed the connection."""

    def close(self):
        self.ended.set()
        self.shutdown()
        self.server_close()
