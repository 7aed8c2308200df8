#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""http_guessing.py - wrong passwords slow down the logins of unknown browsers, and lock nobody out

The delay is an hour, so whatever has to wait does so until a reload shortens it.
"""
import http.client
import json
import re
import select

from lib.accounts import add_operator, change
from lib.control import ask, vibemqctl, with_control
from lib.tap import PATIENCE, run, test
from lib.users import PASSWORD
from lib.wait import wait_until
from lib.web import TOKEN, Broker, call, is_logged_in

BURST, MAX_WAITING = 5, 25


def given(_):
    broker = with_control(Broker(has_token=True))
    broker.settings["plugins"].append({"name": "auth"})
    broker.options["failed_login_delay"] = "1h"
    return broker


def set_delay(broker, delay):
    broker.options["failed_login_delay"] = delay
    broker.reload()


def count(broker, name):
    return int(re.search(r"\nvibemq_%s_total (\d+)" % name, broker.ask("/metrics", token=TOKEN)[1]).group(1))


def begin(broker, user, password=PASSWORD, source="127.0.0.1", **fields):
    connection = http.client.HTTPConnection(*broker.address(), timeout=60 * PATIENCE, source_address=(source, 0))
    connection.request("POST", "/login", json.dumps({"user": user, "password": password}),
                       {"Content-Type": "application/json", **{k.replace("_", "-"): v for k, v in fields.items()}})
    return connection


def finish(connection, status=200):
    answer = connection.getresponse()
    body = json.load(answer)
    connection.close()
    assert answer.status == status, (answer.status, body)
    return body


def begin_waiting(broker, *arguments, **options):
    n_before = count(broker, "http_logins_delayed")
    connection = begin(broker, *arguments, **options)
    wait_until(lambda: count(broker, "http_logins_delayed") > n_before, 60)
    return connection


def use_up_burst(broker, user="nobody", **fields):
    for _ in range(BURST):
        finish(begin(broker, user, "wrong", **fields), 401)


def get_answered(connections):
    return [one for one in connections if select.select([one.sock], [], [], 0)[0]]


@test
def many_connections_names_and_addresses_get_no_more_guesses(broker):
    add_operator(broker, "anna")
    guesses = [begin(broker, "anna" if i % 2 else "user%d" % i, "wrong", "127.0.1.%d" % (i + 1),
                     X_Forwarded_For="192.0.2.%d" % i) for i in range(BURST + MAX_WAITING + 10)]
    wait_until(lambda: len(get_answered(guesses)) == BURST + 10, 60)
    answered = get_answered(guesses)
    assert sorted(one.getresponse().status for one in answered) == [401] * BURST + [429] * 10
    assert count(broker, "auth_connects_denied") == BURST and count(broker, "http_logins_crowded_out") == 10
    assert broker.logged("wait for failed_login_delay")
    set_delay(broker, "1ms")
    assert len({finish(one, 401)["error"] for one in guesses if one not in answered}) == 1


@test
def a_right_password_costs_nothing_but_waits_like_a_wrong_one(broker):
    add_operator(broker, "anna")
    for _ in range(2 * BURST):
        finish(begin(broker, "anna"))
    use_up_burst(broker)
    begin_waiting(broker, "anna").close()
    waiting = [begin_waiting(broker, *login) for login in (("anna",), ("anna", "wrong"), ("nobody",))]
    broker.await_idle()
    assert not get_answered(waiting)
    set_delay(broker, "0s")
    for connection, status in zip(waiting, (200, 401, 401)):
        finish(connection, status)


@test
def a_guess_counts_although_its_browser_leaves(broker):
    add_operator(broker, "anna")
    for _ in range(BURST):
        begin(broker, "anna", "wrong").close()
    wait_until(lambda: count(broker, "auth_connects_denied") + count(broker, "auth_abandoned") == BURST, 60)
    begin_waiting(broker, "anna")


@test
def a_known_browser_passes_strangers_also_after_a_logout_and_a_new_password(broker):
    add_operator(broker, "anna")
    add_operator(broker, "eve")
    first, of_eve = finish(begin(broker, "anna")), finish(begin(broker, "eve"))["proof"]
    assert not is_logged_in(broker, first["proof"])
    use_up_burst(broker, "anna")
    strangers = [begin_waiting(broker, "anna", "wrong") for _ in range(MAX_WAITING)]
    for proof in "", of_eve, first["proof"][:-1], first["token"], "," * 4000:
        assert "failed_login_delay" in finish(begin(broker, "anna", Vibemq_Proof=proof), 429)["error"]
    for _ in range(2):
        token = finish(begin(broker, "anna", Vibemq_Proof=of_eve + "," + first["proof"]))["token"]
        assert call(broker, "/logout", {}, token)[0] == 200 and not is_logged_in(broker, token)
    change(broker, "user-passwd", user="anna", password="another")
    finish(begin(broker, "anna", "another", Vibemq_Proof=first["proof"]))
    use_up_burst(broker, "anna", Vibemq_Proof=first["proof"])       # whoever steals a proof is slowed, too
    thief = begin_waiting(broker, "anna", "wrong", Vibemq_Proof=first["proof"])
    finish(begin(broker, "eve", Vibemq_Proof=of_eve))
    assert not get_answered([thief, *strangers])


@test
def an_operator_gets_the_proof_for_a_first_login(broker):
    add_operator(broker, "anna")
    reader = broker.add_token("reader", "read")
    broker.reload()
    use_up_burst(broker)
    begin_waiting(broker, "anna", Authorization="Bearer " + reader)
    finish(begin(broker, "anna", Vibemq_Proof=finish(begin(broker, "anna", Authorization="Bearer " + TOKEN))["proof"]))


@test
def a_first_login_gets_its_turn_if_address_forwarded_address_or_name_differ(broker):
    """The crowd has right passwords, too, so that the audit log shows the order."""
    for user in "anna", "u0", "u1", "u2":
        add_operator(broker, user)
    for crowd, own in (
            (lambda i: {"user": "u%d" % (i % 3), "X_Forwarded_For": "192.0.2.%d" % i}, {"source": "127.0.0.2"}),
            (lambda i: {"user": "u%d" % (i % 3), "X_Forwarded_For": "192.0.2.%d, 2001:db8::%d" % (i, i)},
             {"X_Forwarded_For": "2001:db8:1::1"}),
            (lambda i: {"user": "u0"}, {})):
        set_delay(broker, "1h")
        use_up_burst(broker)
        waiting = [begin_waiting(broker, **crowd(i)) for i in range(MAX_WAITING)]
        login = begin_waiting(broker, "anna", **own)
        finish(waiting.pop(), 429)
        finish(begin(broker, **crowd(99)), 429)
        set_delay(broker, "0s")
        for connection in login, *waiting:
            finish(connection)
        broker.await_idle()
        assert re.findall(r"user:(\w+) at \S+ login: done", broker.log())[-MAX_WAITING:].index("anna") < MAX_WAITING / 2


@test
def a_first_login_passes_more_addresses_than_can_wait_once_these_have_failed(broker):
    add_operator(broker, "anna")
    crowd = [{"X_Forwarded_For": "192.0.2.%d" % i} for i in range(MAX_WAITING + BURST)]
    set_delay(broker, "0s")
    for fields in crowd:
        finish(begin(broker, "anna", "wrong", **fields), 401)
    set_delay(broker, "1h")
    use_up_burst(broker, **crowd[-1])
    waiting = [begin_waiting(broker, "anna", "wrong", **fields) for fields in crowd[:MAX_WAITING]]
    login = begin_waiting(broker, "anna", X_Forwarded_For="198.51.100.1")
    finish(waiting.pop(), 429)
    finish(begin(broker, "anna", "wrong", **crowd[-2]), 429)
    set_delay(broker, "0s")
    finish(login)


@test
def many_right_passwords_at_once_are_no_guessing(broker):
    add_operator(broker, "anna")
    broker.freeze()     # so that they arrive together
    connections = [begin(broker, "anna") for _ in range(2 * MAX_WAITING)]
    broker.thaw()
    for connection in connections:
        finish(connection)
    assert not broker.logged("guessing")


@test
def a_forwarded_address_is_in_the_timeline_and_can_be_banned(broker):
    add_operator(broker, "anna")
    set_delay(broker, "0s")
    for field in "10.0.0.1, 192.0.2.7", "192.0.2.8:4711", "2001:DB8::1", "[2001:db8::2]:4711", "<b>":
        finish(begin(broker, "anna", "wrong", X_Forwarded_For=field), 401)
    shown = vibemqctl(broker, "timeline")
    assert re.findall(r"forwarded for (\S+)", shown) == ["192.0.2.7", "192.0.2.8", "[2001:db8::1]", "[2001:db8::2]"]
    for address in "192.0.2.7", "2001:db8::1":
        change(broker, "ban", address=address)
        finish(begin(broker, "anna", X_Forwarded_For=address), 403)
    finish(begin(broker, "anna", X_Forwarded_For="192.0.2.8"))


@test
def failed_logins_are_among_the_refusals_and_summed_up_in_the_timeline(broker):
    add_operator(broker, "anna")
    set_delay(broker, "0s")
    names = ["anna", 'a"\n\x1b[2J<b>', "ä" * 600] + ["user%d" % i for i in range(20)]
    for name in names:
        finish(begin(broker, name, "hunter2"), 401)
    refused = {line["user"]: line["why"] for line in ask(broker, "refused")}
    assert len(refused) == len(names) and refused["anna"] == "wrong password" and "no such user" in refused[names[1]]
    events = [line for line in ask(broker, "timeline", kind="login") if line["type"] == "event"]
    assert len(events) == 10 and sum(event["count"] for event in events) == len(names)
    shown = vibemqctl(broker, "refused") + vibemqctl(broker, "timeline")
    assert "(console) anna" in shown and "has failed: user:anna" in shown and "the last of 14 failed logins" in shown
    assert "\x1b" not in shown and "hunter2" not in shown
    assert "user1" not in vibemqctl(broker, "timeline"), "a name that nobody has may be a password"


@test
def wrong_old_passwords_are_slowed_and_a_change_that_waits_loses_to_an_administrator(broker):
    add_operator(broker, "anna", "change")
    token = finish(begin(broker, "anna"))["token"]
    for _ in range(BURST):
        assert call(broker, "/password", {"old_password": "wrong", "password": "new"}, token)[0] == 403
    waiting = http.client.HTTPConnection(*broker.address(), timeout=60 * PATIENCE)
    waiting.request("POST", "/password", json.dumps({"old_password": PASSWORD, "password": "new"}),
                    {"Content-Type": "application/json", "Authorization": "Bearer " + token})
    wait_until(lambda: count(broker, "http_logins_delayed") == 1, 60)
    change(broker, "user-console", user="anna", rights="read")
    set_delay(broker, "0s")
    assert "has ended" in finish(waiting, 401)["error"]
    assert call(broker, "/whoami", token=finish(begin(broker, "anna"))["token"])[1]["rights"] == ["read"]


run(given)
