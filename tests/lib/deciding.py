# SPDX-License-Identifier: Apache-2.0
"""deciding.py - an HTTP service in the broker's own form that decides on topics, and can hang or fail"""
import contextlib
import json
import threading
from http.server import BaseHTTPRequestHandler

from lib.service import Service
from lib.wait import wait_until


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def do_POST(self):
        question = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        status, answer = self.server.answer(question)
        body = json.dumps(answer).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Deciding(Service):
    """Lets everybody in, with the further members in `logins` of the user name. It denies topics with a level "no",
    and the pairs of client and topic in `denied`. It fails for topics that contain "bad", and while `is_down`."""

    def __init__(self):
        self.logins, self.denied, self.is_down = {}, set(), False
        self.hung, self.released = None, threading.Event()
        super().__init__()
        self.RequestHandlerClass = Handler

    def answer(self, question):
        topic = question.get("topic")
        if topic is None:
            return 200, {"result": "allow", **self.logins.get(question["username"], {})}
        self.questions.append(question)
        if self.hung is not None and topic.startswith(self.hung):
            self.released.wait()
        if self.is_down or "bad" in topic:
            return 500, {}
        is_denied = "no" in topic.split("/") or (question["client_id"], topic) in self.denied
        return 200, {"result": "deny" if is_denied else "allow"}

    @contextlib.contextmanager
    def hanging(self, prefix):
        """Questions about these topics are answered only at the end."""
        self.released.clear()
        self.hung = prefix
        try:
            yield
        finally:
            self.hung = None
            self.released.set()

    def topics(self, client_id):
        return [question["topic"] for question in list(self.questions) if question["client_id"] == client_id]

    def await_topics(self, client_id, *topics):
        wait_until(lambda: self.topics(client_id) == list(topics), 10, lambda: self.topics(client_id))

    def source(self, **options):
        return {"http": {"url": self.url, "rights_url": self.url, "timeout": "30s", **options}}
