# SPDX-License-Identifier: Apache-2.0
"""emqx.py - requests for the routes of EMQX's REST API"""
import base64
import contextlib
import http.client
import json

from lib import packet as p
from lib.tap import PATIENCE
from lib.users import PASSWORD, login, write

USERS = "authentication/password_based:built_in_database/users"
RULES = "authorization/sources/built_in_database/rules/users"
RIGHTS = {"admin": {"rights": ["change"]}, "reader": {}, "shop": {"rights": ["publish"], "topics": ["orders/#"]}}


def token(name):
    return "the/token+of:%s,which-is-long-enough" % name


def basic(name, secret=None):
    return "Basic " + base64.b64encode(("%s:%s" % (name, secret or token(name))).encode()).decode()


def add_api(node, **auth):
    """Gives a node that was not started yet the plugins auth and http."""
    tokens = [{"name": name, "file": write(node, name, token(name)), **more} for name, more in RIGHTS.items()]
    node.settings.setdefault("plugins", []).extend([
        {"name": "auth", "all_topics": True, **auth},
        {"name": "http", "address": "127.0.0.1:0", "tokens": tokens,
         "emqx_api": {"default_roles": ["open"], "superuser_roles": ["super"]}}])
    return node


def connect(node):
    address = node.logged(r"http: .*http://([\d.]+:\d+)").group(1)
    return http.client.HTTPConnection(address, timeout=60 * PATIENCE)


def send(connection, method, path, body=None, credentials=basic("admin")):
    """A path without a slash at its start is below /api/v5."""
    connection.request(method, path if path.startswith("/") else "/api/v5/" + path,
                       None if body is None else json.dumps(body),
                       {"Authorization": credentials, "Content-Type": "application/json"})
    return connection


def request(node, *arguments, **more):
    """Takes the arguments of send(). Returns the status, and the answer's JSON or else its bytes."""
    with contextlib.closing(send(connect(node), *arguments, **more)) as connection:
        answer = connection.getresponse()
        body, is_json = answer.read(), answer.getheader("Content-Type") == "application/json"
        return answer.status, json.loads(body) if is_json and body else body


def gives(status, node, *arguments, **more):
    got, answer = request(node, *arguments, **more)
    assert got == status and (status < 400 or set(answer) == {"code", "message"}), (arguments, got, answer)
    return answer


def add_user(node, name, status=201, **more):
    return gives(status, node, "POST", USERS, {"user_id": name, "password": PASSWORD, **more})


def rules(name, *texts, **more):
    """A rule is written as "allow publish a/b"."""
    return {"username": name,
            "rules": [dict(zip(("permission", "action", "topic"), text.split(" ", 2)), **more) for text in texts]}


def granted(node, user, *filters):
    """Those of the filters to which the user may subscribe."""
    client = login(node, user)
    reasons = client.expect(p.SUBACK, id=client.subscribe(*filters)).reasons
    client.drop()
    return [one for one, reason in zip(filters, reasons) if reason < 0x80]
