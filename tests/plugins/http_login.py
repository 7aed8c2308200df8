#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""http_login.py - users log in at the plugin http with their passwords"""
import base64
import contextlib
import http.client
import json
import os
import re
import select

from lib.accounts import LET_IN, add, add_operator, change, refusal, try_login
from lib.control import ask, vibemqctl, with_control
from lib.service import Service
from lib.tap import reason_codes, run, test
from lib.users import HASH, PASSWORD, write, write_users
from lib.wait import wait_until
from lib.web import TOKEN, Broker, call, is_logged_in, log_in

REFUSED = (401, {"error": "the name or the password is wrong, or this user may not use the console"})
SERVER_BUSY = 0x89


def given(one):
    broker = with_control(Broker(has_token="without_tokens" not in one.function.__name__))
    broker.auth = {"name": "auth", "users": write_users(broker, "filed"), "allow_anonymous": True, "all_topics": True}
    broker.settings["plugins"].append(broker.auth)
    broker.options["failed_login_delay"] = "0s"
    return broker


def attempt(broker, user, password=PASSWORD, **fields):
    return call(broker, "/login", {"user": user, "password": password}, "", **fields)


def get_rights(broker):
    return {line["user"]: line.get("console") for line in ask(broker, "user-list")}


@test
def a_user_has_the_rights_that_it_was_given_and_tokens_keep_theirs(broker):
    for right in "read", "change", "payloads":
        add(broker, right)
        vibemqctl(broker, "user", "console", right, "--rights", right)
        token = log_in(broker, right)
        assert set(call(broker, "/whoami", token=token)[1]["rights"]) == {"read", right}
        assert call(broker, "kick", {"client": "x"}, token)[0] == (200 if right == "change" else 403)
        assert broker.ask("/api/publish?topic=a", "POST", token)[0] == (200 if right == "change" else 403)
        assert call(broker, "retained?values=true", token=token)[0] == (200 if right == "payloads" else 403)
    assert "only read, change and payloads" in refusal(broker, "user-console", user="read", rights="read,publish")
    assert "no such user" in refusal(broker, "user-console", user="nobody", rights="read")
    assert get_rights(broker) == {"read": "read", "change": "change", "payloads": "payloads"}
    assert call(broker, "/logout", {})[0] == 400 and is_logged_in(broker, TOKEN)


@test
def the_audit_names_the_user_and_no_secret(broker):
    name = 'jö.rg at "x"'
    add_operator(broker, name, "change")
    token = log_in(broker, name)
    assert call(broker, "/whoami", token=token)[1]["user"] == name
    assert call(broker, "kick", {"client": "x"}, token)[0] == call(broker, "/logout", {}, token)[0] == 200
    for what in "login", 'kick --client "x"', "logout":
        assert broker.logged(r"audit: user:jö\.rg%20at%20%22x%22 at 127\.0\.0\.1:\d+: " + what + ": done"), broker.log()
    assert broker.logged('--rights "change"') and not broker.logged(PASSWORD + "|vibemq-login")


@test
def all_refusals_look_the_same_and_no_other_source_of_users_is_asked(broker):
    add_operator(broker, "anna")
    add(broker, "device")
    with contextlib.closing(Service()) as service:
        broker.auth["sources"] = [{"users": broker.auth.pop("users")}, {"http": {"url": service.url, "timeout": "20s"}}]
        broker.reload()
        for user in "device", "filed", "200", None:
            assert try_login(broker, user) == LET_IN and attempt(broker, user or "") == REFUSED
        assert len(service.questions) == 1
    for password in "wrong", "", HASH, PASSWORD + "x" * 3000:
        assert attempt(broker, "anna", password) == REFUSED
    assert broker.logged(r"no console rights.* client=\S*console\S* user=device")
    assert "vibemq_auth_connects_denied_total 8\n" in broker.ask("/metrics", token=TOKEN)[1]
    assert "password files cannot log in" in refusal(broker, "user-console", user="filed", rights="read")


@test
def a_token_that_was_altered_is_refused(broker):
    add_operator(broker, "anna")
    add_operator(broker, "boss", "change")
    token = log_in(broker, "anna")
    prefix, until, signature, user = token.split(".")
    for parts in ((until, signature, "boss"), (str(int(until) + 1), signature, user), (until, "0" * 64, user),
                  (until, "", user), (until, signature, user + "%00"), (until, signature), ("",)):
        assert not is_logged_in(broker, ".".join((prefix, *parts))), parts
    assert is_logged_in(broker, token)


@test
def a_change_of_the_user_or_a_logout_ends_the_login_and_its_running_answers(broker):
    def shadow(user):
        write_users(broker, user)
        broker.reload()

    ends = {"stays": lambda user: None,
            "password": lambda user: change(broker, "user-passwd", user=user, password="another"),
            "fewer": lambda user: change(broker, "user-console", user=user, rights="read"),
            "none": lambda user: vibemqctl(broker, "user", "console", user, "--rights", ""),
            "removed": lambda user: change(broker, "user-remove", user=user),
            "banned": lambda user: change(broker, "ban", user=user),
            "shadowed": shadow,
            "out": lambda user: call(broker, "/logout", {}, log_in(broker, user))}
    tokens, traces, client = {}, {}, broker.client("c")
    for i, (user, end) in enumerate(ends.items()):
        add_operator(broker, user, "payloads")
        tokens[user], connection = log_in(broker, user), broker.connect()
        connection.request("GET", ("/api/", "/api/v1/")[i % 2] + "trace?client=c",
                           headers={"Authorization": "Bearer " + tokens[user]})
        while not select.select([connection.sock], [], [], 0.2)[0]:     # the answer begins with its first line
            client.published("before", b"", 1)
        traces[user] = connection.getresponse()
        assert traces[user].status == 200
        end(user)
        assert is_logged_in(broker, tokens[user]) == (user == "stays"), user
    for user in list(ends)[1:]:
        with contextlib.suppress(http.client.IncompleteRead):
            raise AssertionError("the answer was not cut off: %r" % traces[user].read())
    client.published("afterwards", b"", 1)
    assert any(b"afterwards" in line for line in traces["stays"])
    assert [user for user in ends if attempt(broker, user) != REFUSED] == ["stays", "fewer", "out"]
    log_in(broker, "password", "another")
    add(broker, "removed")
    assert attempt(broker, "removed") == REFUSED
    for user in "removed", "none":
        change(broker, "user-console", user=user, rights="payloads")
        assert not is_logged_in(broker, tokens[user])
    broker.auth["cluster_users"] = False
    broker.reload()
    assert not is_logged_in(broker, tokens["stays"])


@test
def the_key_that_signs_logins_is_random(broker):
    """The proof depends only on the key and the name, and this broker has no journal that would keep the key."""
    add_operator(broker, "anna")
    first = attempt(broker, "anna")[1]["proof"]
    assert attempt(broker, "anna")[1]["proof"] == first
    broker.stop()
    add_operator(broker.start(), "anna")
    assert attempt(broker, "anna")[1]["proof"] != first


@test
def a_login_expires(broker):
    add_operator(broker, "anna")
    lasting = log_in(broker, "anna")
    broker.options["login_lifetime"] = "1s"
    broker.reload()
    short = log_in(broker, "anna")
    wait_until(lambda: not is_logged_in(broker, short), 30)
    assert is_logged_in(broker, lasting)


@test
def the_right_change_does_not_lead_to_the_right_payloads(broker):
    add_operator(broker, "anna", "change")
    add_operator(broker, "boss", "change,payloads")
    add(broker, "new")
    for token in TOKEN, log_in(broker, "anna"):
        for command, body in (("user-console", {"user": "anna", "rights": ["payloads"]}),
                              ("user-passwd", {"user": "boss", "hash": HASH})):
            assert 'needs the right "payloads"' in call(broker, command, body, token)[1]["error"]
        assert call(broker, "user-console", {"user": "new", "rights": ["change"]}, token)[0] == 200
        for command, name, value in ("user-roles", "roles", ""), ("user-passwd", "hash", HASH):
            for wrong in {name: value + "\nconsole=payloads"}, {name: value, "rights": "payloads"}:
                assert broker.lines(command, "POST", token, user="new", **wrong)[0]["type"] == "error"
    assert call(broker, "user-console", {"user": "new", "rights": ["payloads"]}, log_in(broker, "boss"))[0] == 200
    assert get_rights(broker) == {"anna": "change", "boss": "change,payloads", "new": "payloads"}


@test
def other_sites_banned_addresses_and_wrong_requests_are_refused(broker):
    add_operator(broker, "anna")
    for kind in "text/plain", "application/x-www-form-urlencoded", "multipart/form-data":
        assert attempt(broker, "anna", **{"Content-Type": kind})[0] == 415
    for method, status in ("OPTIONS", 405), ("GET", 405), ("POST", 200):
        answer = begin_login(broker, "anna", method).getresponse()
        assert answer.status == status
        assert not [name for name in answer.headers if name.lower().startswith(("set-cookie", "access-control"))]
    for body in ("", "[]", "{", {"user": "anna"}, {"user": "anna", "password": None}, {"user": 1, "password": ""},
                 {"user": "anna", "password": PASSWORD + "\0"}, {"user": "anna", "password": PASSWORD, "x": 1}):
        assert call(broker, "/login", body)[0] == 400, body
    assert attempt(broker, "a" * 5000)[0] == 413
    change(broker, "ban", address="127.0.0.1")
    assert attempt(broker, "anna") == (403, {"error": "this address is banned"})
    broker.stop()
    broker.settings["plugins"].remove(broker.auth)
    broker.start()
    assert "lacks the plugin auth" in attempt(broker, "anna")[1]["error"]


def begin_login(broker, user, method="POST"):
    connection = broker.connect()
    connection.request(method, "/login", json.dumps({"user": user, "password": PASSWORD}),
                       {"Content-Type": "application/json"})
    return connection


def add_slow_user(broker):
    """From then on, each refusal takes as long as its hash."""
    change(broker, "user-add", user="slow", hash="$7$100000$%s$%s" % ("A" * 16, base64.b64encode(bytes(64)).decode()))


@test
@reason_codes
def logins_and_clients_share_the_limit_for_passwords_that_wait(broker):
    def makes_busy(is_busy):
        first = begin_login(broker, "nobody")
        try:
            return is_busy()
        finally:
            assert first.getresponse().status in (401, 503)

    broker.auth["max_pending"] = 1
    broker.reload()
    add_slow_user(broker)
    wait_until(lambda: makes_busy(lambda: try_login(broker, "nobody") == SERVER_BUSY), 60)
    wait_until(lambda: makes_busy(lambda: attempt(broker, "nobody")[0] == 503), 60)


@test
def a_password_that_was_right_before_is_not_answered_while_others_get_busy(broker):
    def is_busy():
        first = begin_login(broker, "nobody")
        try:
            return attempt(broker, "anna")[0] == 503
        finally:
            first.getresponse()

    add_operator(broker, "anna")
    broker.auth["max_pending"] = 1
    broker.reload()
    log_in(broker, "anna")
    add_slow_user(broker)
    wait_until(is_busy, 60)


@test
def a_browser_may_leave_and_the_broker_may_stop_while_passwords_are_checked(broker):
    add_slow_user(broker)
    connections = [begin_login(broker, "nobody") for _ in range(8)]
    assert broker.ask("/health/live")[0] == 200
    for connection in connections[::2]:
        connection.close()
    broker.process.terminate()
    assert broker.process.wait(60) == 0


@test
def without_tokens_a_login_also_works_through_a_proxy_and_require_login_closes_the_metrics(broker):
    add_operator(broker, "anna", "change")
    token, foreign = log_in(broker, "anna"), ({"Host": "mq.test"}, {"X-Forwarded-Proto": "https"})
    assert [call(broker, "kick", {"client": "x"}, one)[0] for one in ("", token, token + "x")] == [401, 200, 401]
    for fields in foreign:
        assert attempt(broker, "anna", **fields)[0] == call(broker, "status", token=token, **fields)[0] == 200
        assert call(broker, "status", token="", **fields)[0] == 401
    assert broker.ask("/metrics")[0] == 200
    for is_required in True, False:         # only a restart lets everybody read again
        broker.options["require_login"] = is_required
        broker.reload()
        assert broker.ask("/metrics")[0] == 401
        for fields in foreign:
            assert attempt(broker, "anna", **fields)[0] == call(broker, "status", token=token, **fields)[0] == 200


@test
def without_tokens_an_address_beyond_loopback_requires_a_login(broker):
    broker.stop()
    broker.options.update(address="0.0.0.0:0", trust_proxies=True)
    broker.address = lambda: ("127.0.0.1", int(broker.logged(r"http://0\.0\.0\.0:(\d+)").group(1)))
    add_operator(broker.start(), "anna", "change")
    for _ in range(2):
        assert broker.ask("/metrics")[0] == call(broker, "status", token="")[0] == 401
        assert call(broker, "status", token=log_in(broker, "anna"), Host="mq.test")[0] == 200
        assert [line["type"] for line in ask(broker, "reload")] == ["reloaded"]


@test
def without_tokens_only_health_checks_metrics_and_the_files_of_the_console_need_no_login(broker):
    for _ in range(2):
        for path in "/api/clients", "/api/v1/find", "/api/v1/user-list", "/api/v1/openapi.json", "/whoami":
            for token in None, TOKEN:
                status, text = broker.ask(path, token=token)
                assert status == 401 and "vibemqctl user console" in text, (path, status, text)
        for path in "/", "/console/login.js", "/health/live", "/health/ready", "/metrics":
            assert broker.ask(path)[0] == 200, path
        assert broker.ask("/metrics", Via="1.1 proxy")[0] == broker.ask("/metrics", Host="mq.test")[0] == 403
        assert broker.logged("the console and the API need a login")
        broker.stop()
        broker.settings["plugins"].reverse()
        broker.start()


@test
def without_tokens_show_payloads_and_trust_proxies_let_this_machine_read_without_a_login(broker):
    for option in "show_payloads", "trust_proxies":
        for is_set, status in (True, 200), (False, 401):
            broker.options[option] = is_set
            broker.reload()
            assert broker.ask("/api/v1/find")[0] == status, option
            assert call(broker, "kick", {"client": "x"}, "")[0] == (403 if is_set else 401)


@test
def a_node_that_can_store_nothing_lets_users_in(broker):
    add_operator(broker, "anna")
    broker.settings["limits"] = {"max_registry_entries": 1}
    broker.reload()
    token = log_in(broker, "anna")
    assert is_logged_in(broker, token) and broker.logged("valid only at this node")
    assert call(broker, "/logout", {}, token)[0] == 503


@test
def a_backup_has_the_rights_and_no_logins(broker):
    add_operator(broker, "anna", "change")
    token, path = log_in(broker, "anna"), os.path.join(broker.dir, "backup")
    vibemqctl(broker, "backup", path)
    with open(path, "rb") as file:
        content = file.read()
    assert b"user/anna" in content and b"login-key" not in content
    broker.stop()
    broker.start()
    vibemqctl(broker, "restore", path)
    assert is_logged_in(broker, log_in(broker, "anna")) and not is_logged_in(broker, token)


@test
def an_import_gives_no_rights_and_takes_them_from_a_user_whose_password_it_replaces(broker):
    add_operator(broker, "anna")
    path = write(broker, "users.csv", "user_id,password,is_superuser\nanna,other,true\nroot,other,true\n")
    vibemqctl(broker, "user", "import", path, "--replace")
    assert get_rights(broker) == {"anna": None, "root": None} and attempt(broker, "root", "other") == REFUSED


def set_password(broker, token, old=PASSWORD, new="new secret", **fields):
    return call(broker, "/password", {"old_password": old, "password": new}, token, **fields)


@test
def a_reader_changes_its_own_password_and_only_this_login_goes_on(broker):
    change(broker, "role-set", role="r", publish="a")
    add(broker, "anna", roles="r")
    change(broker, "user-console", user="anna", rights="payloads")
    other, first = log_in(broker, "anna"), attempt(broker, "anna")[1]
    assert set_password(broker, first["token"], "wrong secret") == (403, {"error": "the old password is wrong"})
    status, answer = set_password(broker, first["token"])
    assert status == 200 and answer["until_s"] == first["until_s"] and "only in memory" in answer["warnings"][0], answer
    assert [is_logged_in(broker, token) for token in (answer["token"], first["token"], other)] == [True, False, False]
    assert attempt(broker, "anna") == REFUSED and log_in(broker, "anna", "new secret")
    assert try_login(broker, "anna", "new secret") == LET_IN != try_login(broker, "anna")
    assert [(line["roles"], line["console"]) for line in ask(broker, "user-list")] == [("r", "payloads")]
    events = json.dumps(ask(broker, "timeline"))
    assert re.search(r"user:anna at \S+ user-own-password: done", events), events
    assert re.search(r"old password at the console from \S+ has failed: user:anna", events), events
    assert broker.logged(r"audit: user:anna at \S+ password: done")
    assert not re.search("(new|wrong) secret", events + broker.log())


@test
def a_password_is_changed_only_by_its_user_and_to_a_valid_one(broker):
    add_operator(broker, "anna", "change")
    token = log_in(broker, "anna")
    assert "token of /login" in set_password(broker, TOKEN)[1]["error"]
    assert set_password(broker, "")[0] == 401
    assert set_password(broker, token, **{"Content-Type": "text/plain"})[0] == 415
    assert call(broker, "/password", token=token)[0] == 405
    assert call(broker, "/password", {"old_password": PASSWORD, "password": "x", "user": "bob"}, token)[0] == 400
    for new, status in ("", 400), ("x" * 1000, 400), ("a\0b", 400), ("x" * 5000, 413):
        assert set_password(broker, token, new=new)[0] == status, new
    assert call(broker, "user-own-password", {"user": "anna", "version": "1", "password": "x"}, token)[0] == 404
    assert "changed meanwhile" in refusal(broker, "user-own-password", user="anna", version="1", password="x")
    assert is_logged_in(broker, token) and log_in(broker, "anna")


run(given)
