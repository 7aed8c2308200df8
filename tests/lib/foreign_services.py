# SPDX-License-Identifier: Apache-2.0
"""foreign_services.py - HTTP services as they are written for EMQX, mosquitto-go-auth and VerneMQ

Each insists on the members, types and headers of its broker; any other request gets 500, and is noted in `faults`.
The password is "secret", the user "root" is a superuser, and `allows()` has the rights of the others.
"""
import json
import threading
import traceback
import urllib.parse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

FORM = "application/x-www-form-urlencoded"


def allows(topic):
    return topic.startswith("open/")


def insist(members, **types):
    assert {name: type(value) for name, value in members.items()} == types, members


def emqx(path, members, headers):
    assert headers["Content-Type"] == "application/json" and members["peerhost"] == "127.0.0.1"
    if path == "/login":
        insist(members, clientid=str, username=str, password=str, peerhost=str)
        return 200, {"result": "allow" if members["password"] == "secret" else "ignore",
                     "is_superuser": members["username"] == "root"}
    insist(members, clientid=str, username=str, peerhost=str, topic=str, action=str, qos=str, retain=str)
    assert members["action"] in ("publish", "subscribe") and members["retain"] in ("true", "false")
    if not allows(members["topic"]):
        return 200, {"result": "deny"}
    return (204, "") if members["action"] == "publish" else (200, {"result": "allow"})


def emqx4(path, members, headers):
    assert headers["Content-Type"] == FORM
    if path == "/login":
        insist(members, clientid=str, username=str, password=str)
        return (200, "welcome") if members["password"] == "secret" else (400, "")
    if path == "/superuser":
        insist(members, clientid=str, username=str)
        return 200 if members["username"] == "root" else 404, ""
    insist(members, access=str, username=str, clientid=str, ipaddr=str, topic=str, mountpoint=str)
    return 200, "" if allows(members["topic"]) else "ignore"


def go_auth(yes, no, content_type="application/json"):
    """`yes` and `no` are the answers of a response mode. Topics that end in "unread" may not be read."""
    def answer(path, members, headers):
        assert headers["Content-Type"] == content_type
        if path == "/login":
            insist(members, username=str, password=str, clientid=str)
            return yes if members["password"] == "secret" else no
        if path == "/superuser":
            insist(members, username=str)
            return yes if members["username"] == "root" else no
        insist(members, username=str, clientid=str, topic=str, acc=str if content_type == FORM else int)
        is_unread = members["topic"].endswith("unread") and int(members["acc"]) == 1
        return yes if allows(members["topic"]) and not is_unread else no
    return answer


def vernemq(suffix):
    """`suffix` is "_m5" for the hooks of MQTT 5, or empty. Topics that end in "moved" are rewritten."""
    def answer(path, members, headers):
        hook = {"/login": "register", "/rights": "publish", "/subscribe": "subscribe"}[path]
        assert (headers["Content-Type"], headers["vernemq-hook"]) == ("application/json", "auth_on_" + hook + suffix)
        common = dict(mountpoint=str, client_id=str, username=str, **({"properties": dict} if suffix else {}))
        if hook == "register":
            insist(members, password=str, peer_addr=str, peer_port=int, **common,
                   **{"clean_start" if suffix else "clean_session": bool})
            return 200, {"result": "ok" if members["password"] == "secret" else {"error": "not_allowed"}}
        if hook == "publish":
            insist(members, qos=int, topic=str, payload=str, retain=bool, **common)
            topic = members["topic"].replace("moved", "elsewhere")
            return 200, {"result": "ok", "modifiers": {"topic": topic}} if allows(topic) else {"result": "next"}
        insist(members, topics=list, **common)
        for one in members["topics"]:
            insist(one, topic=str, qos=int)
        topics = {"topics": [dict(one, qos=one["qos"] if allows(one["topic"]) else 128) for one in members["topics"]]}
        return 200, dict({"modifiers": topics} if suffix else topics, result="ok")
    return answer


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def read_members(self, query):
        text = query if self.command == "GET" else self.rfile.read(int(self.headers["Content-Length"])).decode()
        if self.headers["Content-Type"] == "application/json":
            pairs = json.loads(text, object_pairs_hook=list)
            members = json.loads(text)
        else:
            pairs = urllib.parse.parse_qsl(text, keep_blank_values=True, strict_parsing=True)
            members = dict(pairs)
        assert len(members) == len(pairs), text
        return members

    def do_POST(self):
        path, _, query = self.path.partition("?")
        try:
            members = self.read_members(query)
            self.server.questions.append((path, members))
            status, body = self.server.answer(path, members, self.headers)
        except (AssertionError, KeyError, ValueError):
            self.server.faults.append(traceback.format_exc())
            status, body = 500, ""
        data = (body if isinstance(body, str) else json.dumps(body)).encode()
        self.wfile.write(b"HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n%s" % (status, len(data), data))

    do_GET = do_POST

    def log_message(self, *_):
        pass


AS_THEIR_BROKERS = {"check_passwordless": True, "send_group": True}     # other forms than ours need these options


class ForeignService(ThreadingHTTPServer):
    """answer(path, members, headers) returns a status and a body. `questions` are the paths and the members."""
    daemon_threads = True

    def __init__(self, answer):
        super().__init__(("127.0.0.1", 0), Handler)
        self.answer, self.questions, self.faults = answer, [], []
        self.url = "http://127.0.0.1:%d" % self.server_port
        threading.Thread(target=self.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True).start()

    def handle_error(self, *_):
        """The broker has closed the connection."""

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()
        assert not self.faults, self.faults[0]
