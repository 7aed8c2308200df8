# SPDX-License-Identifier: Apache-2.0
"""web.py - a daemon with the plugin http"""
import contextlib
import http.client
import json
import os
import pathlib
import socket
import subprocess
import tempfile
import urllib.parse

from lib.daemon import Daemon, die_with_parent
from lib.tap import PATIENCE
from lib.users import PASSWORD, write
from lib.wait import wait_until

TOKEN, OTHER_TOKEN = "a token that has 32 characters, or more", "another token that has 32 characters"
NGINX = """daemon off; master_process off; pid nginx.pid; events {}
http {
    access_log off;
    client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
    server { listen %s; location / { proxy_pass http://127.0.0.1:%d; %s } }
}"""
AUTH_BASIC = "auth_basic x; auth_basic_user_file users;"     # for the user outer with the password door


class Broker(Daemon):
    def __init__(self, has_token=False, address="127.0.0.1:0", **settings):
        super().__init__(settings)
        self.token_file = os.path.join(self.dir, "tokens")
        self.write_tokens(TOKEN)
        self.options = {"name": "http", "address": address}
        if has_token:
            self.options["token_file"] = self.token_file
        self.settings["plugins"] = [self.options]

    def write_tokens(self, *tokens):
        with open(self.token_file, "w", encoding="ascii") as file:
            file.write("# for the tests\n\n" + "".join(token + "\n" for token in tokens))
        os.chmod(self.token_file, 0o644)

    def add_token(self, name, *rights):
        """Adds an item to the option tokens, and returns its token."""
        token = "the token of %s, which is long enough" % name
        self.options.setdefault("tokens", []).append(
            {"name": name, "file": write(self, name, token), "rights": list(rights)})
        return token

    def address(self):
        return "127.0.0.1", int(self.logged(r"https?://127\.0\.0\.1:(\d+)").group(1))

    def connect(self):
        return http.client.HTTPConnection(*self.address(), timeout=20 * PATIENCE)

    def ask(self, path, method="GET", token=None, **fields):
        """Returns the status and the text of an answer."""
        connection = self.connect()
        if token is not None:
            fields["Authorization"] = "Bearer " + token
        connection.request(method, path, headers=fields)
        answer = connection.getresponse()
        try:
            return answer.status, answer.read().decode()
        finally:
            connection.close()

    def lines(self, command, method="GET", token=None, **arguments):
        """The lines with which a command is answered."""
        query = urllib.parse.urlencode(arguments, quote_via=urllib.parse.quote)
        status, text = self.ask("/api/%s?%s" % (command, query), method, token)
        lines = [json.loads(line) for line in text.splitlines()]
        assert lines.pop() == {"type": "end", "format": 1}
        assert status == (400 if lines and lines[0]["type"] == "error" else 200), (status, text)
        return lines

    def talk(self, request):
        """What is answered to these bytes until the connection is closed."""
        with socket.create_connection(self.address(), 20 * PATIENCE) as talk:
            talk.sendall(request)
            return b"".join(iter(lambda: talk.recv(65536), b""))


@contextlib.contextmanager
def behind_nginx(port, address, directives):
    """nginx listens at `address`, and passes requests on to `port`."""
    with tempfile.TemporaryDirectory() as folder:
        pathlib.Path(folder, "conf").write_text(NGINX % (address, port, directives), encoding="ascii")
        pathlib.Path(folder, "users").write_text("outer:{PLAIN}door\n", encoding="ascii")
        with subprocess.Popen(["/usr/sbin/nginx", "-p", folder, "-c", os.path.join(folder, "conf"), "-e", "log"],
                              preexec_fn=die_with_parent) as process:
            try:
                wait_until(lambda: os.path.exists(os.path.join(folder, "nginx.pid")), 10, "nginx")
                yield
            finally:
                process.kill()


def add_http(node):
    """Gives a node that was not started yet the plugin http, for fetch()."""
    path = write(node, "token", TOKEN)
    node.settings["plugins"].append({"name": "http", "address": "127.0.0.1:0", "token_file": path})


def call(node, path, body=None, token=TOKEN, method=None, **fields):
    """Returns the status and the object of an answer of /api/v1. A dict is sent as JSON, another body as it is.

    A path that begins with / is another route.
    """
    connection = http.client.HTTPConnection(node.logged(r"http: .*http://([\d.]+:\d+)").group(1), timeout=60 * PATIENCE)
    try:
        connection.request(method or ("GET" if body is None else "POST"),
                           path if path.startswith("/") else "/api/v1/" + path,
                           json.dumps(body) if isinstance(body, dict) else body,
                           {"Authorization": "Bearer " + token, "Content-Type": "application/json", **fields})
        answer = connection.getresponse()
        assert answer.getheader("Content-Type") == "application/json", answer.read()
        return answer.status, json.load(answer)
    finally:
        connection.close()


def log_in(node, user, password=PASSWORD):
    """Returns the token."""
    status, answer = call(node, "/login", {"user": user, "password": password}, "")
    assert status == 200, answer
    return answer["token"]


def is_logged_in(node, token):
    status, answer = call(node, "commands", token=token)
    assert status in (200, 401), answer
    return status == 200


def fetch(node, path, method="GET"):
    """Returns the status and the text of an answer."""
    connection = http.client.HTTPConnection(node.logged(r"http: .*http://([\d.]+:\d+)").group(1), timeout=60 * PATIENCE)
    try:
        connection.request(method, path, headers={"Authorization": "Bearer " + TOKEN})
        answer = connection.getresponse()
        return answer.status, answer.read().decode()
    finally:
        connection.close()
