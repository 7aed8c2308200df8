#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""console.py - each page of the console in Chromium, with names, topics and payloads that are HTML

All tests of a process share one browser. With VMQ_SCREENSHOTS=FOLDER they save what they see.
"""
import json
import os
import re
import socket

from lib import packet as p
from lib.accounts import add, add_operator, change
from lib.browser import DESK
from lib.cluster import await_map, free_port
from lib.console import get_browser, given, look, open_page, paste, press_copy
from lib.control import ask
from lib.daemon import Daemon
from lib.exports import Hook
from lib.history import events
from lib.tap import config, run, test, within
from lib.users import LASTING, PASSWORD, login, write_users
from lib.wait import wait_until
from lib.web import AUTH_BASIC, behind_nginx, call, is_logged_in, log_in

HTML = "<img src=x onerror=alert(1)>\"'&amp;"

# The new token comes only after a poll with the old one was refused.
LATE_PASSWORD = """{
const real = fetch;
let on_refusal;
window.fetch = async (path, options) => {
    const response = await real(path, options);
    if (!response.ok)
        setTimeout(() => on_refusal?.());
    else if (path === 'password')
        await new Promise((resolve) => (on_refusal = resolve, document.dispatchEvent(new Event('visibilitychange'))));
    return response;
};
}"""


def leave_session(broker, name, topic):
    client = broker.client(name, clean=False, properties=LASTING)
    client.subscribed(topic, qos=1)
    client.disconnect()
    broker.await_idle()


def restart_with(broker, plugin):
    broker.stop()
    broker.settings["plugins"].append(plugin)
    broker.start()


@test
@within(240)
def a_token_is_asked_for_and_decides_what_is_offered(broker):
    broker.client("c").published("a", b"secret", 1, retain=True)
    browser = open_page(broker, "Overview")
    assert "token" not in browser.evaluate("location.href")
    browser.click("#account button", "Sign out")
    browser.submit(".by-token", token="wrong")
    browser.sees(".login", "not valid")
    look(browser, "login")
    browser.submit(".by-token", token=broker.reader)
    browser.sees("#account", "may only read, no payloads")
    browser.click("nav a", "Topics")
    browser.click(".pick", "6 B")
    assert "need the right" in browser.sees(".topic", "Retained") and not browser.texts("main", "secret")
    assert browser.texts(".topic footer > *") == ["Trace", "Delivery check"]
    browser.click("nav a", "Publish")
    browser.sees("main", "needs the right")


@test
@within(240)
def a_user_is_given_rights_and_logs_in_until_they_are_taken_away(broker):
    restart_with(broker, {"name": "auth"})
    add(broker, HTML, roles="")
    browser = open_page(broker, "Users")
    browser.click(".people button", "Console")
    browser.click("dialog [name=change]")
    look(browser, "user-rights")
    browser.submit("dialog")
    browser.sees(".people .pill", "change")
    browser.click("#account button", "Sign out")
    browser.submit(".by-password", user=HTML, password="wrong")
    browser.sees(".login", "password is wrong")
    look(browser, "login-refused")
    browser.submit(".by-password", password=PASSWORD)
    assert HTML in browser.sees("#account", "may change, no payloads")
    browser.sees(".people .pill", "change")
    look(browser, "logged-in")
    change(broker, "user-console", user=HTML, rights="")
    browser.evaluate("document.dispatchEvent(new Event('visibilitychange'))")
    browser.sees(".login", "Your login has ended")
    assert browser.evaluate("Object.keys(localStorage) + document.cookie") == "vibemq proofs"


@test
@within(240)
def a_user_changes_its_password_and_stays_signed_in(broker):
    restart_with(broker, {"name": "auth"})
    add_operator(broker, "anna")
    browser = open_page(broker, "Overview")
    browser.lists("#account button", ["Sign out"])
    browser.leave()
    open_page(broker, "Overview", log_in(broker, "anna")).click("#account button", "Password")
    browser.submit("dialog", old_password="wrong", password="new", again="other")
    browser.sees("dialog", "differ")
    browser.submit("dialog", again="new")
    browser.sees("dialog", "old password is wrong")
    look(browser, "password")
    browser.evaluate(LATE_PASSWORD)
    browser.submit("dialog", old_password=PASSWORD)
    browser.sees(".toast", "password was changed")
    browser.click("nav a", "History")
    browser.sees(".events tr", "user-own-password: done")
    assert log_in(broker, "anna", "new")


# Whether each entry of the menu can be clicked where it is, or once it was scrolled to.
IS_REACHABLE = """[...document.querySelectorAll('aside :is(a, button)')].every((e) => {
    %s;
    const box = e.getBoundingClientRect();
    const found = document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2);
    return box.bottom <= innerHeight + 1 && e.contains(found);
})"""


@test
@within(240)
def the_menu_fits_a_laptop_and_is_reachable_in_smaller_windows(broker):
    restart_with(broker, {"name": "auth"})
    add_operator(broker, "somebody.with.a.long.name@example.org")
    browser = open_page(broker, "Overview", log_in(broker, "somebody.with.a.long.name@example.org"))
    for size, scrolls in ((1366, 768), False), ((1365, 650), False), ((700, 500), False), ((1000, 300), True):
        browser.resize(size)
        if "VMQ_SCREENSHOTS" in os.environ:
            browser.screenshot(os.path.join(os.environ["VMQ_SCREENSHOTS"], "menu-%d.png" % size[1]))
        assert browser.evaluate(IS_REACHABLE % ("e.scrollIntoView({block: 'nearest'})" if scrolls else "")), size
    browser.resize(DESK)


@test
@within(240)
def the_console_works_behind_a_proxy_that_asks_for_a_password(broker):
    restart_with(broker, {"name": "auth"})
    add_operator(broker, "anna", "change")
    browser, address, client = get_browser(), "127.0.0.1:%d" % free_port(socket.SOCK_STREAM), login(broker, "anna", "c")
    with behind_nginx(broker.address()[1], address, AUTH_BASIC):
        browser.open("http://outer:door@%s/" % address)
        browser.submit(".by-token", token="wrong")
        browser.sees(".login", "not valid")
        browser.leave()
        browser.open("http://%s/" % address)        # no refusal has made the browser forget the proxy's password
        browser.submit(".by-token", token=broker.token)
        browser.click("#account button", "Sign out")
        browser.submit(".by-password", user="anna", password="wrong")
        browser.sees(".login", "password is wrong")
        browser.submit(".by-password", password=PASSWORD)
        browser.sees("#account", "anna")
        browser.open("http://%s/#/trace?client=c" % address)
        browser.until(lambda: (client.published("traced", b"", 1), browser.texts("td", "traced"))[1], "a trace")
        browser.click("nav a", "Users")
        browser.click(".people button", "Console")
        browser.submit("dialog")
        browser.sees(".login", "Your login has ended")
        browser.submit(".by-password", user="anna", password=PASSWORD)
        browser.click("#account button", "Sign out")
        browser.sees(".login")
        assert broker.logged("user:anna at .*: logout: done")


@test
@within(240)
def a_browser_with_a_proof_signs_in_while_strangers_wait(broker):
    broker.options["failed_login_delay"] = "1h"
    restart_with(broker, {"name": "auth"})
    for user in "anna", "bob":
        add_operator(broker, user)
    browser = open_page(broker, "Overview")
    browser.click("#account button", "Sign out")
    browser.submit(".by-password", user="anna", password=PASSWORD)
    browser.click("#account button", "Sign out")
    browser.sees(".login")
    for _ in range(5):
        assert call(broker, "/login", {"user": "anna", "password": "wrong"}, "")[0] == 401
    proof = call(broker, "/login", {"user": "bob", "password": PASSWORD}, broker.token)[1]["proof"]
    browser.leave()
    browser.open("http://%s:%d/#proof=%s" % (*broker.address(), proof))
    for user in "anna", "bob":
        browser.submit(".by-password", user=user, password=PASSWORD)
        browser.sees("#account", user)
        browser.click("nav a", "History")
        browser.sees(".events tr", "Failed login")
        browser.click("#account button", "Sign out")
        browser.sees(".login")


@test
@within(240)
def without_tokens_the_login_page_says_how_to_get_a_user(broker):
    del broker.options["tokens"]
    restart_with(broker, {"name": "auth"})
    browser = get_browser()
    browser.open("http://%s:%d/" % broker.address())
    browser.sees(".login", "vibemqctl user console NAME --rights read")
    look(browser, "login-without-tokens")
    add_operator(broker, "anna")
    browser.submit(".by-password", user="anna", password=PASSWORD)
    browser.sees("#account", "may only read")
    browser.click("#account button", "Sign out")
    browser.sees(".login")


@test
@within(240)
def where_this_machine_may_read_a_user_signs_in_to_change_and_signs_out(broker):
    del broker.options["tokens"]
    broker.options["trust_proxies"] = True
    restart_with(broker, {"name": "auth"})
    add_operator(broker, "anna", "change")
    browser = open_page(broker, "Users")
    browser.click("#account button", "Sign in")
    browser.submit(".by-password", user="anna", password=PASSWORD)
    browser.sees("#account", "may change")
    token = browser.evaluate("localStorage.getItem('vibemq token')")
    browser.click("#account button", "Sign out")
    browser.sees("#account", "may only read")
    assert not is_logged_in(broker, token)


@test
@within(240)
@config(limits={"max_queued_messages": 2})
def the_overview_shows_queues_drops_holds_and_a_broker_that_has_gone(broker):
    leave_session(broker, HTML, "a")
    publisher = broker.client("publisher")
    for _ in range(5):
        publisher.published("a", b"", 1)
    browser = open_page(broker, "Overview")
    browser.sees(".verdict", "1 client · 1 subscription")
    assert browser.sees(".queues tbody tr", HTML).endswith("\t2")
    assert browser.sees(".drops tbody tr", "the queue of their client was full").endswith("\t3")
    browser.evaluate("window.status_has = " + json.dumps({"hold": "replica", "hold_text": HTML}))
    browser.evaluate("document.dispatchEvent(new Event('visibilitychange'))")
    assert HTML in browser.sees(".alarm", "is on hold")
    browser.sees(".verdict", "attention")
    look(browser, "overview")
    broker.stop()
    browser.evaluate("document.dispatchEvent(new Event('visibilitychange'))")
    browser.sees(".alarm", "The broker does not answer")


@test
@within(240)
@config(is_cluster=True)
def the_cluster_page_shows_each_node_and_one_that_has_died(cluster):
    browser = open_page(cluster.nodes[0], "Cluster")
    browser.lists(".node h3", ["node1", "node2", "node3"])
    browser.lists(".node .pill.good", ["ready"] * 3)
    browser.sees(".verdict", "survives the loss of any one node")
    browser.lists(".members .pill", ["up"] * 3)
    browser.lists(".journals td.main", ["node1", "node2", "node3"])
    look(browser, "cluster")
    cluster.nodes[2].kill()
    browser.sees(".node:has(.pill.bad) h3", "node3")
    browser.sees(".verdict", "may not survive")
    await_map(cluster[1], lambda map: map.is_served_by(cluster.nodes[:2]))
    browser.sees(".node .pill.bad", "dead; failed over")
    look(browser, "cluster-degraded")
    browser.evaluate("location.hash = '#/overview'")
    browser.sees(".loads:has(.figures) .verdict h1", "Degraded")
    browser.sees(".verdict", "node3 is down. Start or reconnect node3")
    look(browser, "overview-degraded")


@test
@within(240)
@config(is_cluster=True)
def the_chart_of_clients_keeps_the_past_share_of_a_dead_node(cluster):
    for i in range(60):
        cluster[3].client("c%d" % i)
    wait_until(lambda: sum(line.get("clients") == 60 for line in ask(cluster[3], "history")) >= 3, 60, "samples")
    cluster[3].kill()
    await_map(cluster[1], lambda map: map.is_served_by(cluster.nodes[:2]))
    browser = open_page(cluster[1], "Overview")
    browser.sees(".figure strong")
    assert browser.texts(".figure:last-child :is(strong, .y-axis span)") == ["0", "60", "30", "0"]
    assert 0 < max(line.get("clients", 0) for line in ask(cluster[1], "charts", since="1h")) <= 60
    assert not any(line.get("clients") for line in ask(cluster[1], "charts", since="1h", node="node1"))
    look(browser, "overview-after-death")


@test
@within(240)
def clients_are_searched_sorted_paged_and_disconnected(broker):
    names = ["sensor%d" % i for i in range(60)]
    for name in names:
        broker.client(name)
    odd = broker.client(HTML, username=HTML + "u")
    odd.subscribed(HTML + "/#")
    browser = open_page(broker, "Clients")
    browser.lists("td a", [HTML] + names[:49])
    look(browser, "clients")
    browser.click(".pager button", "Next")
    browser.lists("td a", names[49:])
    browser.fill("[aria-label=Order]", "subscriptions")     # this page has no such column
    browser.lists("td a", [HTML] + names[:49])
    for expected in [HTML] + names[:49], names[:9:-1]:
        browser.click("th button", "Client")
        browser.lists("td a", expected)
    browser.fill("input[type=search]", "SOR5")
    browser.lists("td a", names[:49:-1] + ["sensor5"])
    browser.fill("input[type=search]", "&amp;u")
    browser.click("td a", HTML)
    browser.sees("h1", HTML)
    browser.sees("td", HTML + "/#")
    browser.click("button", "Disconnect")
    look(browser, "client")
    browser.submit("dialog")
    odd.expect(p.DISCONNECT, timeout=60, reason=0x98)
    browser.sees("main", "not connected, and has no session")
    assert broker.logged(r"audit: anna at \S+ kick")


@test
@within(240)
def the_tree_loads_open_branches_and_shows_live_values(broker):
    publisher = broker.client("p")
    publisher.send(b"".join(p.publish(5, "many/%d" % i, b"x", retain=True) for i in range(500)))
    publisher.published(HTML + "/kept", HTML.encode(), 1, retain=True)
    browser = open_page(broker, "Topics")
    browser.sees(".pick", "500")
    assert not any("branch=" in path for path in browser.evaluate("asked"))
    browser.click(".pick", "many")
    browser.lists("ul ul .name", [str(i) for i in range(50)])
    browser.click(".pager button", "Next")
    browser.lists("ul ul .name", [str(i) for i in range(50, 100)])
    browser.click(".toggle[aria-expanded=true]")
    publisher.published(HTML + "/live", b'{"%s":"<img>","id":12345678901234567890,"t":1}' % b"<img src=x>", 1)
    browser.click(".pick", HTML)
    browser.click(".pick", "live")
    assert browser.sees(".payload") == '{\n  "<img src=x>": "<img>",\n  "id": 12345678901234567890,\n  "t": 1\n}'
    publisher.published(HTML + "/live", b'{"t":2.5}', 1)
    browser.sees(".series", "from 1 to 2.5")
    look(browser, "topics")
    publisher.published(HTML + "/live", b"\0\xff", 1)
    browser.sees(".payload", "00 ff")
    browser.fill("input[type=search]", "KEPT")
    browser.click(".pick", HTML + "/kept")
    browser.sees(".payload", HTML)
    browser.click(".topic button", "Clear retained")
    browser.submit("dialog")
    browser.sees(".toast", "1 retained message cleared")
    wait_until(lambda: len(ask(broker, "retained", filter="#")) == 500, 20, "the other 500 messages")


@test
@within(240)
def a_message_is_published_and_mistakes_are_named(broker):
    reader = broker.client("reader")
    reader.subscribed("#", qos=1)
    browser = open_page(broker, "Publish")
    browser.submit("form", topic="a/#")
    browser.sees("form .note", "not a topic name")
    browser.submit("form", topic=HTML, payload=HTML + " + ä\n%41", qos="1")
    browser.sees("tr", "has subscribers")
    reader.expect_publish(HTML, (HTML + " + ä\n%41").encode(), qos=1)
    look(browser, "publish")


@test
@within(240)
def why_explains_each_step_and_a_session_is_ended(broker):
    leave_session(broker, HTML, HTML)
    browser = open_page(broker, "Delivery check")
    browser.submit("form", topic=HTML, to=HTML)
    assert HTML + ", with QoS 1" in browser.sees(".result", "It depends")
    look(browser, "why")
    browser.submit("form", qos="0")
    browser.sees(".result", "would not get it")
    browser.submit("form", to="nobody")
    browser.sees(".note", "nobody is not connected")
    browser.click("nav a", "Clients")
    browser.click("td a", HTML)
    browser.click("button", "End session")
    browser.submit("dialog")
    browser.sees("main", "has no session")


@test
@within(240)
def a_trace_shows_events_and_keeps_only_the_last(broker):
    publisher = broker.client(HTML)
    browser = open_page(broker, "Trace")
    browser.submit("form")
    browser.sees(".note", "needs a client, a topic")
    browser.sees("form button", "Start")
    browser.submit("form", topic="#")
    browser.until(lambda: publisher.published(HTML + "/t", b"", 1) and browser.texts("td", HTML + "/t"), "an event")
    look(browser, "trace")
    publisher.send(b"".join(p.publish(5, "n/%d" % i, b"") for i in range(300)))
    browser.sees("tbody tr", "n/299")
    assert len(browser.texts("tbody tr")) == 200
    browser.click("form button", "Stop")
    browser.sees("form button", "Start")


@test
@within(240)
def roles_and_users_are_added_changed_and_removed(broker):
    restart_with(broker, {"name": "auth", "users": write_users(broker, "admin"), "all_topics": True})
    browser, name = open_page(broker, "Roles"), "<img/src=x>&amp;"
    browser.click("button", "Add a role")
    browser.submit("dialog", role="sensors", publish="<img>/#\nb", subscribe="c")
    browser.lists(".rights code", ["<img>/#", "b", "c"])
    look(browser, "roles")
    browser.click("nav a", "Users")
    browser.click("button", "Add a user")
    browser.submit("dialog", user=name, password="hunter2", roles="sensors")
    browser.sees(".people tr:has(.pill)", name)
    browser.click(".people button", "Password")
    look(browser, "users")
    browser.submit("dialog", password=PASSWORD)
    browser.sees(".toast", "has a new password")
    client = login(broker, name, "c")
    client.published("<img>/x", b"", 1)
    assert not broker.logged("hunter2|" + PASSWORD) and not any(PASSWORD in path for path in browser.evaluate("asked"))
    assert broker.logged(r'audit: anna at \S+ role-set --role "sensors" --publish "<img>/#,b"')
    browser.click("nav a", "Roles")
    browser.click(".rights button", "Edit")
    browser.submit("dialog", subscribe="")
    browser.lists(".rights code", ["<img>/#", "b"])
    browser.click(".rights button", "Remove")
    browser.submit("dialog")
    browser.sees("dialog .note", name)
    browser.click("dialog button", "Cancel")
    browser.click("nav a", "Users")
    browser.click(".people button", "Remove")
    browser.submit("dialog")
    browser.sees(".people", "No user")
    client.expect(p.DISCONNECT, timeout=60)


@test
@within(240)
def a_client_is_banned_and_let_in_again(broker):
    client = broker.client(HTML)
    browser = open_page(broker, "Clients")
    browser.click("td a", HTML)
    browser.click("button", "Ban")
    browser.fill("dialog [name=kind]", "address")
    assert browser.evaluate("document.querySelector('[name=who]').value") == "127.0.0.1"
    browser.submit("dialog", kind="client", reason=HTML + "!")
    client.expect(p.DISCONNECT, timeout=60)
    browser.sees(".toast", "is banned")
    browser.click("nav a", "Bans")
    browser.sees(".banned tr", HTML + "!")
    look(browser, "bans")
    browser.click("button", "Lift")
    browser.submit("dialog")
    browser.sees(".banned", "Nobody is banned")
    broker.client(HTML)


@test
@within(240)
def users_roles_and_bans_are_paged_and_searched(broker):
    restart_with(broker, {"name": "auth"})
    names = ["n%02d" % i for i in range(30)]
    for name in names:
        add(broker, name, roles="")
        change(broker, "role-set", role=name)
        change(broker, "ban", **{"client" if name < "n27" else "user": name})
    browser = open_page(broker, "Overview")
    for page, card, what in ("Users", ".people", "user"), ("Roles", ".rights", "role"), ("Bans", ".banned", "ban"):
        browser.click("nav a", page)
        browser.lists(card + " td .name", names[:25])
        browser.click(card + " .pager button", "Next")
        browser.lists(card + " td .name", names[25:])
        browser.fill("[placeholder='Find a %s']" % what, "7")
        browser.lists(card + " td .name", names[7::10])


@test
@within(240)
@config(limits={"flapping_count": 3, "flapping_window": "1h"})
def a_client_that_reconnects_again_and_again_is_named_on_the_first_page(broker):
    for _ in range(3):
        broker.client(HTML).disconnect()
    wait_until(lambda: ask(broker, "flapping"), 60)
    browser = open_page(broker, "Overview")
    browser.click(".problems a", HTML + " is flapping")
    browser.click(".flapping td a", HTML)
    browser.sees("td", "127.0.0.1:")


@test
@within(240)
def bridges_show_their_states_and_errors(broker):
    browser = open_page(broker, "Bridges")
    browser.sees("main", "There are no bridges")
    browser.leave()
    with Daemon() as far:
        restart_with(broker, {"name": "bridge", "remotes": [
            {"client_id": "site." + name,
             "name": name, "address": "mqtt://127.0.0.1:%d" % port, "topics": [{"out": name}]}
            for name, port in (("far", far.addresses[0][1]), ("gone", free_port(socket.SOCK_STREAM)))]})
        open_page(broker, "Bridges")
        browser.sees("article:has(.pill.good)", "far")
        browser.sees("article:has(.note.bad)", "gone")
        look(browser, "bridges")
        broker.stop()


@test
@within(240)
@config(limits={"durable_groups": True})
def groups_show_their_shares_and_backlogs_as_the_metrics_do(broker):
    members = [broker.client(name) for name in ("a", HTML)]
    for member in members:
        member.subscribed("$share/g/t", qos=1)
    leave_session(broker, "away", "$share/late/t")
    for _ in range(4):
        broker.client().published("t", b"x", 1)
    wait_until(lambda: any(line.get("oldest_s") for line in ask(broker, "groups")))
    metrics = broker.ask("/metrics", token=broker.token)[1]
    for line in ('members{group="$share/g/t"} 2', 'backlog_messages{group="$share/late/t"} 4',
                 'member_sent_total{group="$share/g/t",client="a"} 2'):
        assert "vibemq_group_%s\n" % line in metrics, line
    browser = open_page(broker, "Shared subscriptions")
    assert "50 %" in browser.sees("tr", HTML)
    assert "Oldest" in browser.sees("article", "0 of 1 connected")
    look(browser, "groups")
    browser.click("button", "End group")
    browser.submit("dialog")
    browser.lists("article h2", ["$share/g/t"])


@test
@within(240)
def saving_unchanged_roles_takes_no_rights(broker):
    restart_with(broker, {"name": "auth"})
    add(broker, "eve")
    browser = open_page(broker, "Users")
    browser.click(".people button", "Roles")
    browser.submit("dialog")
    browser.sees(".toast", "unchanged")
    login(broker, "eve").subscribed("#")


@test
@within(240)
def a_new_user_gets_no_topic_unless_all_are_ticked(broker):
    def may_use_topics(user):
        client = login(broker, user)
        client.send(p.subscribe(5, client.fresh_id(), ("#", 0)))
        reasons = set(client.expect(p.SUBACK).reasons)
        client.publish("commands/stop", b"", 1)
        reasons.add(client.expect(p.PUBACK).reason)
        client.socket.close()
        return reasons != {0x87}

    restart_with(broker, {"name": "auth"})
    browser = open_page(broker, "Users")
    browser.click("button", "Add a user")
    browser.submit("dialog", user="colleague", password=PASSWORD)
    browser.sees(".people td", "colleague")
    for action, values in ("Console", {}), ("Roles", {}), ("Password", {"password": PASSWORD}):
        assert not may_use_topics("colleague")
        browser.click(".people button", action)
        browser.submit("dialog", **values)
        browser.lists("dialog", [])
    assert not may_use_topics("colleague")
    change(broker, "user-console", user="colleague", rights="read")
    change(broker, "role-set", role="any")      # now every topic needs the checkbox
    browser.click("button", "Add a user")
    browser.click("dialog [name=all_topics]")
    browser.submit("dialog", user="boss", password=PASSWORD, roles="some")
    browser.sees("dialog .note", "Roles limit the topics")
    look(browser, "user-add")
    browser.submit("dialog", roles="")
    assert "boss" in browser.sees(".people tr", "may use every topic")
    assert len(browser.texts(".people .pill.warn")) == 1
    look(browser, "users-unrestricted")
    login(broker, "boss").subscribed("#")
    browser.click(".people button", "Roles")
    browser.click("dialog [name=all_topics]")
    browser.submit("dialog")
    browser.lists(".people .pill.warn", [])
    assert not may_use_topics("boss")


@test
@within(240)
@config(listeners=[{"address": "127.0.0.1:0", "mount_point": "%u/"}])
def the_client_of_one_tenant_is_disconnected(broker):
    ann, bob = login(broker, "ann", "door"), login(broker, "bob", "door")
    browser = open_page(broker, "Clients")
    browser.click("td a", "door")
    browser.click("button", "Disconnect in bob/")
    browser.submit("dialog")
    bob.expect(p.DISCONNECT, timeout=60)
    ann.pinged()


@test
@within(240)
def a_search_finds_clients_that_were_refused(broker):
    for name in HTML, "other":
        change(broker, "ban", client=name)
        client = broker.open()
        client.connect(name)
        client.expect(p.CONNACK, reason=0x8A)
    browser = open_page(broker, "Clients")
    browser.fill("[aria-label=State]", "refused")
    browser.sees(".heading", "2 refusals")
    browser.fill("[aria-label=State]", "any")
    browser.fill("[type=search]", "IMG")
    browser.lists(".refused td.main", [HTML])
    browser.sees(".refused", "banned")
    look(browser, "refused")
    browser.click(".refused a")
    browser.sees("section", "Earlier connections")


@test
@within(240)
def a_topic_shows_its_subscribers_its_last_messages_and_axes(broker):
    for name, wanted in (HTML, "+"), ("member", "$share/g/t"), ("other", "t/+"):
        leave_session(broker, name, wanted)
    publisher = broker.client("publisher")
    publisher.published("t", b"20", 1, retain=True)
    browser = open_page(broker, "Topics")
    browser.click(".pick", "20")
    browser.lists(".subscribers a", [HTML, "member"])
    values = [str(n) for n in range(21, 33)] + [HTML, "37"]
    for value in values:
        publisher.published("t", value.encode(), 1)
    browser.lists(".recent .value", values[::-1][:10])
    browser.lists(".y-axis span", ["40", "30", "20"])
    browser.sees(".x-axis", " ago")
    look(browser, "topic-subscribers")
    for command in "recent", "subscriptions":
        assert "not a topic name" in ask(broker, command, topic="#")[0]["error"]
    assert not any("value" in line for line in ask(broker, "recent", topic="t"))


@test
@within(240)
@config(limits={"durable_groups": True, "max_queued_messages": 4})
def queues_are_listed_looked_into_and_purged(broker):
    for name, wanted in (HTML, "#"), ("backend", "t"), ("member", "$share/g/t"):
        leave_session(broker, name, wanted)
    for topic in HTML, "t", "t", "t":
        broker.client().published(topic, HTML.encode(), 1)
    browser = open_page(broker, "Queues")
    browser.lists("td.main", [HTML, "$share/g/t", "backend"])
    browser.sees(".heading", "10 messages")
    browser.lists(".pill.bad", ["full"])
    look(browser, "queues")
    browser.click("td a", HTML)
    browser.lists(".messages [data-title=Payload]", [HTML] * 4)
    browser.sees("button", "Purge")
    look(browser, "queue")
    browser.click("button", "Purge")
    browser.submit("dialog")
    browser.sees(".toast", "4 messages purged")
    browser.sees(".messages", "No messages wait")
    browser.leave()
    open_page(broker, "Queues", broker.reader).click("td a", "$share/g/t")
    browser.lists(".messages td.main", ["t"] * 3)
    browser.sees(".facts", "group")
    assert not browser.texts("button", "Purge") and not browser.texts("main", HTML)


@test
@within(240)
@config(limits={"max_inflight": 1})
def exports_show_their_states_and_errors_as_the_metrics_do(broker):
    browser = open_page(broker, "Rules and exports")
    browser.sees("main", "There are no exports")
    browser.leave()
    with Hook() as good, Hook() as bad:
        bad.always(503, HTML.encode())
        restart_with(broker, {"name": "export", "to": [
            {"name": name, "topics": ["t"], "webhook": hook.url, "batch_size": 1}
            for name, hook in (("good", good), ("bad", bad))]})
        wait_until(lambda: [line["state"] for line in ask(broker, "exports")] == ["running"] * 2, 60)
        broker.client().published("t", b"1", 1)
        for line in ('up{export="good"} 1', 'sent_total{export="good"} 1', 'failing{export="bad"} 1',
                     'backlog_messages{export="bad"} 1', 'lag_seconds{export="bad"} '):
            wait_until(lambda: "vibemq_export_" + line in broker.ask("/metrics", token=broker.token)[1], 60, line)
        open_page(broker, "Rules and exports")
        browser.sees("article:has(.pill.good)", "good")
        assert "Oldest" in browser.sees("article:has(.note.bad)", "503")
        look(browser, "exports")
        browser.evaluate("location.hash = '#/overview'")       # its only message is in flight
        browser.lists(".queues [data-title=Messages]", ["1"])
        look(browser, "overview-in-flight")
        browser.evaluate("Element.prototype.animate = function () { window.pointed_at = this.innerText; }")
        browser.click(".verdict a", "Rules and exports")
        browser.until(lambda: browser.evaluate("window.pointed_at?.startsWith('bad')"), "the card of the export")
        for _ in range(3):      # three batches are in flight
            broker.client().published("t", b"2", 1)
        browser.click("article:has(.note.bad) a", "Queue")
        browser.lists(".messages td.main", ["t"])
        assert [line["kind"] for line in ask(broker, "queue-purge", queue="$export/bad")] == ["export"]
        bad.always(200)
        browser.evaluate("location.hash = '#/exports'")
        assert "503" in browser.sees("article:has(.note.good)", "Recovered") and not browser.texts(".note.bad")
        look(browser, "exports-recovered")
        assert [event["text"] for event in events(broker, text="$export/")
                if event["kind"] == "health"] == ["the export bad has recovered, and delivers again"]
        broker.stop()


@test
@within(240)
def dead_letters_are_shown_sent_again_and_discarded(broker):
    with Hook() as hook:
        hook.always(422, HTML.encode())
        broker.settings["plugins"].append({"name": "persist", "path": os.path.join(broker.dir, "journal")})
        restart_with(broker, {"name": "export", "to": [
            {"name": name, "topics": ["#"], "webhook": hook.url} for name in ("billing", "history")]})
        for topic in (HTML, "plant/7/meter"):
            broker.client().published(topic, HTML.encode(), 1)
        wait_until(lambda: [line["letters"] for line in ask(broker, "dead-letters")] == [2, 2], 60)
        broker.stop()
        browser = open_page(broker.start(), "Rules and exports")
        assert re.search(r"Dead letters\s*2", browser.sees("article:has(a.button)", "billing"))
        look(browser, "exports-with-dead-letters")
        browser.click("nav a", "Overview")
        browser.sees(".problems a", "2 dead letters of $export/history wait. The first expires in 6 days.")
        for name in "billing", "history":
            browser.sees(".queues td.main", "Dead letters of $export/" + name)
        look(browser, "overview-with-dead-letters")
        browser.click(".problems a", "$export/billing")
        assert "422" in browser.sees(".messages tr", HTML)
        look(browser, "dead-letters")
        hook.always(200)
        for action, left in (("Send again", ["$export/history"]), ("Discard", [])):
            browser.click("article:has(.messages) button", action)
            browser.click("dialog button", action)
            browser.lists("article h2", left)
        wait_until(lambda: len(hook.events()) == 2, 60)
        broker.stop()


@test
def a_generated_password_is_shown_until_its_dialog_is_closed(broker):
    restart_with(broker, {"name": "auth"})
    browser = open_page(broker, "Users")
    for label, values in ("Add a user", {"user": "lamp"}), ("Password", {}):
        browser.click("main button", label)
        browser.click("dialog [name=generate]")
        browser.submit("dialog", **values)
        browser.lists("dialog h2", ["The password of lamp"])
        password, = browser.texts("dialog code")
        press_copy(browser, "dialog button", "Copy")
        browser.sees("dialog .note", "Copied")
        look(browser, "generated-password")
        broker.client("c", username="lamp", password=password).disconnect()
        browser.click("dialog button", "Done")
        wait_until(lambda: password not in browser.evaluate("document.body.textContent"), 60)
        assert password not in broker.log() and paste(browser, ".heading input") == password
        browser.fill(".heading input", "")
    change(broker, "user-console", user="lamp", rights="change")
    change(broker, "user-passwd", user="lamp", password=PASSWORD)
    browser.leave()
    open_page(broker, "Users", log_in(broker, "lamp")).click("main button", "Password")
    browser.lists("dialog label", ["Password"])


run(given)
