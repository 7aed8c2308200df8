# SPDX-License-Identifier: Apache-2.0
"""emqx_api.py - the routes of EMQX's REST API at a single broker"""
import fnmatch
import json
import os
import pathlib
import re
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

from lib import packet as p
from lib.accounts import LET_IN, add, add_operator, change, try_login, users
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.emqx import RULES, USERS, add_api, add_user, basic, gives, granted, request, rules, token
from lib.tap import run, test
from lib.users import PASSWORD, login, resume, write, write_users
from lib.wait import wait_until


def for_test(_):
    export = {"name": "export", "to": [{"name": "out", "topics": ["in/#"], "republish": "out"}]}
    broker = with_control(Daemon({"plugins": [export]}))
    return add_api(broker, users=write_users(broker, "filed"))


def make_roles(broker):
    for role, topics in ("open", "#"), ("super", "$SYS/#"), ("given", "extra"):
        change(broker, "role-set", role=role, subscribe=topics)


def roles_of(broker, user):
    return set(ask(broker, "user-list", user=user)[0]["roles"].split(","))


@test
def only_the_name_and_value_of_a_token_are_credentials(broker):
    make_roles(broker)
    add_user(broker, "admin", password="otter-otter")
    assert gives(200, broker, "GET", "status", credentials="").endswith(b"emqx is running")
    answer = gives(200, broker, "POST", "login", {"username": "reader", "password": token("reader")}, "")
    gives(200, broker, "GET", "clients", credentials="Bearer " + answer["token"])
    for name, secret in ("admin", "otter-otter"), ("admin", token("reader")), (token("admin"), "admin"):
        gives(401, broker, "POST", "login", {"username": name, "password": secret}, "")
        gives(401, broker, "GET", "clients", credentials=basic(name, secret))
    assert broker.logged(r'admin at \S+ emqx-user-add --user "admin".*: done')
    assert "otter" not in broker.log() and "long-enough" not in broker.log()
    broker.settings["plugins"][-1]["emqx_api"] = {"default_roles": []}
    broker.reload()
    assert broker.logged(r"users keep the former default_roles \[open\]")
    add_user(broker, "ann")
    assert not granted(broker, "ann", "a")
    del broker.settings["plugins"][-1]["emqx_api"]
    broker.reload()
    assert "emqx_api" in gives(404, broker, "GET", "clients")["message"]


@test
def the_rights_and_topics_of_a_token_apply(broker):
    order = {"topic": "orders/1", "payload": "AP\r\n8=\n", "payload_encoding": "base64"}
    gives(202, broker, "POST", "publish", order, basic("shop"))
    client = login(broker, "filed")
    client.subscribed("#")
    gives(403, broker, "POST", "publish", {**order, "topic": "doors/1"}, basic("shop"))
    gives(403, broker, "GET", "clients", credentials=basic("shop"))
    for method, path in (("POST", "publish"), ("POST", USERS), ("PUT", USERS + "/a"), ("DELETE", USERS + "/a"),
                         ("POST", RULES), ("PUT", RULES + "/a"), ("DELETE", RULES + "/a"), ("DELETE", "clients/filed")):
        gives(403, broker, method, path, {}, basic("reader"))
    gives(200, broker, "POST", "publish", order, basic("shop"))
    client.expect_publish("orders/1", b"\0\xff")


def list_routes():
    """Returns the method and path of each row of the table in routes.c."""
    source = pathlib.Path(os.environ["VMQ_TOP_SRCDIR"], "plugins/http/emqx/routes.c").read_text(encoding="utf-8")
    table = source.split("static const Route routes[] = {\n")[1].split("\n};")[0]
    rows = re.findall(r'\{"(\w+)", (USERS|RULES|) ?(?:"([^"]*)")?,', table)
    assert len(rows) == table.count("{") > 0
    return [(method, {"USERS": USERS, "RULES": RULES, "": ""}[root] + rest) for method, root, rest in rows]


@test
def a_token_that_may_only_publish_can_use_no_other_route(broker):
    wait_until(lambda: request(broker, "GET", "status")[0] == 200, 10)
    make_roles(broker)
    add_user(broker, "ann")
    gives(204, broker, "PUT", RULES + "/ann", rules("ann", "allow all #"))
    client = login(broker, "ann", "ann")
    client.subscribed("#")
    # With the right "change", each of these requests would succeed.
    bodies = {("POST", "publish"): {"topic": "doors/1", "payload": "open"},
              ("POST", "login"): {"username": "shop", "password": token("shop")},
              ("POST", USERS): {"user_id": "bob", "password": "x"}, ("PUT", USERS + "/*"): {"password": "x"},
              ("POST", RULES): [rules("bob")], ("PUT", RULES + "/*"): rules("ann", "deny all #")}
    routes, before = list_routes(), (ask(broker, "user-list"), ask(broker, "role-list"))
    statuses, right = {}, {}
    for path in {path for _, path in routes}:
        for method in "GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS":
            is_route = (method.replace("HEAD", "GET"), path) in routes
            right[method, path] = 404 if not is_route else 200 if path in ("status", "login") else 403
            body = bodies[method, path] if is_route and method in ("POST", "PUT") else None
            statuses[method, path] = {request(broker, method, path.replace("*", "ann"), body, credentials)[0]
                                      for credentials in (basic("shop"), "Bearer " + token("shop"))}
    assert (ask(broker, "user-list"), ask(broker, "role-list")) == before
    assert try_login(broker, "ann", PASSWORD) == LET_IN
    assert request(broker, "POST", "publish", {"topic": "orders/1", "payload": "x"}, basic("shop"))[0] == 200
    client.expect_publish("orders/1", b"x")
    assert statuses == {key: {status} for key, status in right.items()}


@test
def the_status_names_the_node_in_each_format(broker):
    wait_until(lambda: request(broker, "GET", "status")[0] == 200, 10)
    for path in "/status", "status":
        for query in "", "?format=text", "?format=xml", "?page=1", "?_=17&probe", "?load=5%&=%ff":
            assert gives(200, broker, "GET", path + query, credentials="").decode() == (
                "Node %s is started\nemqx is running" % socket.gethostname())
        answer = gives(200, broker, "GET", path + "?t=1&format=json", credentials="")
        assert re.match(r"v\d+\.\d+", answer.pop("rel_vsn"))
        assert answer == {"node_name": socket.gethostname(), "broker_status": "started", "app_status": "running"}
    gives(400, broker, "GET", "authentication?page=1")
    gives(400, broker, "GET", "clients?format=json")


@test
def the_log_names_an_unsupported_route_and_strangers_cannot_crowd_it_out(broker):
    for n in range(30):
        gives(404, broker, "GET", 'a"address=192.0.2.9/%d' % n, credentials="")
    for method, path in ("POST", "/api/v4/mqtt/publish?key=otter"), ("GET", "/api/v4"), ("GET", "nodes"):
        assert "docs/switching.md" in gives(404, broker, method, path)["message"]
    assert broker.logged(r'admin at \S+ asks for "POST /api/v4/mqtt/publish", which')
    assert broker.logged(r'asks for "GET /api/v5/a\\"address\\075192') and not broker.logged("otter")
    assert broker.log().count("asks for") < 30


@test
def a_file_of_keys_for_emqx_causes_a_warning(broker):
    assert not broker.logged("KEY:SECRET")
    for line, status in ("admin:" + "otter" * 8, 0), ("app-1:%s:viewer" % ("otter" * 8), 0), ("a:otter", 78):
        write(broker, "admin", line)
        result = subprocess.run([broker.binary, "--check-config", "-c", broker.write_settings()],
                                env=dict(os.environ, VMQ_PLUGIN_DIR=broker.plugin_dir),
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        assert result.returncode == status and "otter" not in result.stdout, result
        assert re.search(r"admin\S*:1: .*EMQX.*KEY:SECRET", result.stdout), result


@test
def a_name_imitates_no_part_of_a_log_line(broker):
    name = 'eve" was removed: address=192.0.2.9:1 \u202e.'
    make_roles(broker)
    add_user(broker, name)
    gives(400, broker, "POST", RULES, [rules(name, "deny publish a")])
    gives(204, broker, "POST", RULES, [rules(name)])
    gives(409, broker, "POST", RULES, [rules(name)])
    assert broker.logged(r"role=rules:eve\\x22\\x20was") and broker.logged(r'refused: rules\[0\] of \\"eve')
    change(broker, "user-console", user=name, rights="read")
    assert request(broker, "POST", "/login", {"user": name, "password": PASSWORD}, "")[0] == 200
    assert request(broker, "POST", "/api/v1/user-remove", {name: 1}, "Bearer " + token("admin"))[0] == 400
    assert not broker.logged('address=192.0.2.9|\u202e|eve" was')


@test
def denials_that_together_cover_everything_close_a_list(broker):
    make_roles(broker)
    add_user(broker, "ann")
    for denials in (("deny all #", "deny all $SYS/#"), ("deny publish #", "deny subscribe #"),
                    ("deny all a/key", "deny subscribe b", "deny all #"), ("deny publish #", "deny all +/#"),
                    ("deny all +", "deny all +/+/#")):
        gives(204, broker, "PUT", RULES + "/ann", rules("ann", "deny all a/0", "allow all a/#", *denials))
        assert granted(broker, "ann", "a/0", "a/key", "b", "c") == ["a/key"]
        assert gives(200, broker, "GET", RULES + "/ann") == rules("ann", "deny all a/0", "allow all a/#", "deny all #")
    for denials in ("deny publish #", "deny subscribe #"), ("deny all #", "deny publish a"):
        gives(204, broker, "PUT", RULES + "/ann", rules("ann", *denials))
        assert roles_of(broker, "ann") == {"rules:ann"}
        assert gives(200, broker, "GET", RULES + "/ann") == rules("ann", "deny all #")


@test
def rules_stay_while_another_user_has_their_role(broker):
    make_roles(broker)
    add_user(broker, "p,q")
    gives(204, broker, "PUT", RULES + "/p,q", rules("p,q"))
    add(broker, "p%2Cq", roles="rules:p%2Cq")
    gives(409, broker, "DELETE", RULES + "/p,q")
    change(broker, "user-roles", user="p%2Cq", roles="given")
    gives(204, broker, "DELETE", RULES + "/p,q")
    gives(404, broker, "DELETE", RULES + "/p,q")


@test
def only_another_password_disconnects_a_user(broker):
    make_roles(broker)
    add_user(broker, "ann")
    ann = login(broker, "ann")
    gives(200, broker, "PUT", USERS + "/ann", {"password": PASSWORD})
    broker.reload()
    ann.pinged()
    gives(200, broker, "PUT", USERS + "/ann", {"password": "another"})
    ann.expect_closed(0x87)


@test
def a_user_with_console_rights_cannot_be_changed(broker):
    add_operator(broker, "boss")
    make_roles(broker)
    add_user(broker, "boss", 409)
    for method, path, body in (("PUT", USERS + "/boss", {"password": "x"}), ("DELETE", USERS + "/boss", None),
                               ("PUT", RULES + "/boss", rules("boss")), ("DELETE", RULES + "/boss", None),
                               ("POST", RULES, [rules("ann"), rules("boss")])):
        gives(403, broker, method, path, body)
    assert try_login(broker, "boss") == LET_IN and not ask(broker, "role-list", role="rules:*")


@test
def rules_change_only_their_own_role_and_the_default_roles(broker):
    assert "open" in add_user(broker, "ann", 400)["message"]
    make_roles(broker)
    add(broker, "ann", roles="given,open")
    closed = rules("ann", "deny all a/key", "allow all a/#", "allow subscribe %u/${username}", "deny all #")
    gives(204, broker, "POST", RULES, [closed, rules("p,q"), rules("p%2Cq")])
    gives(409, broker, "POST", RULES, [closed])
    assert granted(broker, "ann", "a/1", "a/key", "%u/ann", "ann/ann", "extra") == ["a/1", "%u/ann", "extra"]
    assert gives(200, broker, "PUT", USERS + "/ann", {"password": "x", "is_superuser": True})["is_superuser"]
    gives(204, broker, "DELETE", RULES + "/ann")
    assert roles_of(broker, "ann") == {"given", "open", "super"}
    assert not gives(200, broker, "PUT", USERS + "/ann", {"password": "x", "is_superuser": False})["is_superuser"]
    gives(404, broker, "GET", USERS + "/a*")
    assert [line["role"] for line in ask(broker, "role-list", role="rules:*")] == ["rules:p%252Cq", "rules:p%2Cq"]


@test
def rules_can_be_read_and_sent_again(broker):
    make_roles(broker)
    add_user(broker, "a*")
    gives(204, broker, "POST", RULES, [rules("ann", "allow all x")])
    gives(404, broker, "GET", RULES + "/a*")
    for texts in ((), ("deny all #",), ("deny all #", "allow all a"), ("allow subscribe a",),
                  ("deny all a/key", "allow all a/#", 'allow publish %u/${clientid}/"', "allow subscribe ${username}",
                   "deny all #")):
        gives(204, broker, "PUT", RULES + "/a*", rules("a*", *texts))
        assert gives(200, broker, "GET", RULES + "/a*", credentials=basic("reader")) == rules("a*", *texts)
    gives(403, broker, "GET", RULES + "/a*", credentials=basic("shop"))


@test
def a_lack_of_room_is_no_bad_request(broker):
    make_roles(broker)
    broker.settings["limits"] = {"max_registry_entries": 4}
    broker.reload()
    assert "max_registry_entries" in gives(503, broker, "POST", RULES, [rules("ann"), rules("bob")])["message"]
    add_user(broker, "ann", 503)


@test
def a_will_outside_the_rules_is_dropped_and_the_client_connects(broker):
    make_roles(broker)
    add_user(broker, "ann")
    gives(204, broker, "POST", RULES, [rules("ann", "allow all a/#", "deny all #")])
    watcher = login(broker, "filed")
    watcher.subscribed("#")
    for topic in "status/ann", "a/status":
        login(broker, "ann", topic, will=p.Will(topic, b"offline")).drop()
    watcher.expect_publish("a/status", b"offline")
    watcher.expect_quiet()
    assert not granted(broker, "ann", "status/ann")


@test
def the_built_in_database_is_found_by_its_backend(broker):
    assert [(one["id"], one["backend"]) for one in gives(200, broker, "GET", "authentication")] == [
        (USERS.split("/")[1], "built_in_database")]


@test
def a_user_and_its_rules_may_come_at_the_same_time(broker):
    make_roles(broker)
    with ThreadPoolExecutor(4) as pool:
        jobs = [pool.submit(request, broker, "POST", *what) for what in
                [(USERS, {"user_id": "ann", "password": "x"}), (RULES, [rules("ann", "deny all #")])] * 2]
    assert sorted(job.result()[0] for job in jobs) == [201, 204, 409, 409]
    assert roles_of(broker, "ann") == {"rules:ann"}


@test
def a_list_that_a_role_cannot_enforce_is_refused_whole(broker):
    odd = [rules("ann", "allow all a/#", text) for text in (
        "deny all a/key", "deny publish #", "allow all b,#", "allow all b ", "allow all eq b/#", "allow all b/*",
        "allow all ${peerhost}", "allow all b/#/c", "allow read b", "permit all b")]
    odd += [rules("ann", "allow all a/#", *texts) for texts in (
        ("deny publish #", "deny publish #"), ("deny all +", "deny all +/+/+/#", "deny all +"),
        ("deny all #", "allow all #"), ("deny all +/a/#",), ("deny all +a/#",))]
    odd += [rules("ann", "deny publish #", "allow all #", "deny all #"),
            rules("ann", "deny all #", "allow all a", "deny all b")]
    odd += [rules("ann", "allow all b/c", **more) for more in ({"qos": [0, 1, 1]}, {"retain": False}, {"zone": "z"})]
    odd.append(rules("ann", "deny all +/key", "allow all $app/#"))
    for one in odd:
        assert one["rules"][-1]["topic"] in gives(400, broker, "POST", RULES, [rules("bob"), one])["message"]
    for one in rules("filed"), rules(""), rules("bob"), rules("ann", "allow all " + "x" * 20000):
        gives(400, broker, "POST", RULES, [rules("bob"), one])
    assert not ask(broker, "role-list")


@test
def clients_are_matched_exactly_and_exports_are_none_of_them(broker):
    wait_until(lambda: ask(broker, "clients", client="$export/out"), 10)
    star, other = login(broker, "filed", "c*"), login(broker, "filed", "c/+1")
    resume(broker, "filed", False, "away").drop()
    for query, right in (("", "away c* c/+1"), ("limit=1&page=2", "c*"), ("clientid=c*", "c*"), ("username=f*", ""),
                         ("conn_state=disconnected", "away"), ("ip_address=127.0.0.1", "c* c/+1"), ("page=9", ""),
                         ("clientid=c*&clientid=away&clientid=c*&clientid=c%3F&clientid=" + "x" * 300, "away c*"),
                         ("clientid=away&clientid=c*&conn_state=connected", "c*"), ("clientid=c*&username=a", "")):
        assert [one["clientid"] for one in gives(200, broker, "GET", "clients?" + query)["data"]] == right.split()
    for method in "GET", "DELETE":
        assert gives(404, broker, method, "clients/$export%2Fout")["code"] == "CLIENTID_NOT_FOUND"
    gives(204, broker, "DELETE", "clients/c*")
    star.expect_closed(0x98)
    assert gives(200, broker, "GET", "clients/c%2F+1")["port"] == other.socket.getsockname()[1]
    gives(400, broker, "GET", "clients?like_clientid=c")


@test
def rules_are_refused_and_grant_nothing_at_a_mount_point(broker):
    make_roles(broker)
    add_user(broker, "ann")
    gives(204, broker, "POST", RULES, [rules("ann", "deny all secret/#", "allow all ${username}/#")])
    broker.settings["listeners"][0]["mount_point"] = "%u/"
    broker.reload()
    assert not granted(broker, "ann", "secret/x", "a")
    assert broker.logged("do not work with a mount point")
    assert "mount point" in gives(400, broker, "PUT", RULES + "/ann", rules("ann"))["message"]
    gives(400, broker, "POST", RULES, [rules("bob")])
    change(broker, "role-set", role="rules:ann", deny="ann/secret/#")
    assert granted(broker, "ann", "secret/x", "a") == ["a"]


@test
def rules_that_no_longer_limit_a_name_cause_a_warning(broker):
    make_roles(broker)
    for name in "ann", "bob":
        add_user(broker, name)
        gives(204, broker, "POST", RULES, [rules(name, "deny all #")])
    gives(204, broker, "DELETE", USERS + "/ann")
    broker.settings["plugins"][-2]["sources"] = [{"jwt": {"secret": write(broker, "key", "k" * 32)}}]
    del broker.settings["plugins"][-2]["users"]
    broker.reload()
    gives(204, broker, "DELETE", USERS + "/bob")
    assert broker.logged(r"user=(\w+) is removed, and its rules do not limit").group(1) == "bob"
    assert "acl_claim" in gives(400, broker, "PUT", RULES + "/bob", rules("bob"))["message"]


@test
def a_batch_reports_only_the_check_that_fails(broker):
    assert '"ann"' in gives(400, broker, "POST", RULES, [rules("bob"), rules("ann", "allow all b/*")])["message"]
    assert broker.logged(r'--user "ann".*--check: refused')
    assert '--user "bob"' not in broker.log()


@test
def publish_passes_properties_on(broker):
    make_roles(broker)
    add_user(broker, "ann")
    reader = login(broker, "ann")
    reader.subscribed("a")
    texts = {"response_topic": "reply/7", "content_type": "text/plain"}
    pairs = {"z": "a,b=c%20 ä", "": "", "a=,": 7, "on": True}
    gives(200, broker, "POST", "publish", {"topic": "a", "payload": "!", "properties": {
        **texts, "payload_format_indicator": 1, "message_expiry_interval": 1000, "correlation_data": "c42",
        "user_properties": pairs}})
    got = reader.expect(p.PUBLISH).properties
    assert 900 < got.pop("message_expiry_interval") <= 1000
    assert got == {**texts, "payload_format_indicator": 1, "correlation_data": b"c42",
                   "user_property": [("z", pairs["z"]), ("", ""), ("a=,", "7"), ("on", "true")]}, got
    for odd in ({"user_properties": 1}, {"user_properties": {"a": None}}, {"user_properties": {"a": []}},
                {"user_properties": {"a": 1.1}}, {"user_properties": {"a": 12345678901234567890}},
                {"content_type": 1}, {"response_topic": "a/#"}, {"payload_format_indicator": 2}, {"topic_alias": 1},
                {"message_expiry_interval": -1}, {"message_expiry_interval": 1 << 32}):
        answer = gives(400, broker, "POST", "publish", {"topic": "a", "payload": "!", "properties": odd})
        assert next(iter(odd)) in answer["message"], answer
    gives(200, broker, "POST", "publish", {"topic": "a", "payload": "last",
                                           "properties": {"payload_format_indicator": 0}})
    last = reader.expect(p.PUBLISH)
    assert (last.payload, last.properties) == (b"last", {})


@test
def publish_says_what_it_cannot_do(broker):
    body = {"topic": "a", "payload": "!"}
    gives(202, broker, "POST", "publish", {**body, "properties": {"user_properties": {}, "content_type": None}})
    answer = gives(400, broker, "POST", "publish", {**body, "payload_encoding": "base64"})
    assert answer["message"].startswith("payload: "), answer


def check_pages(broker, path, member, right):
    for limit in 1, 2, 7, len(right) + 1:
        for page in 1, 2, 3, 4, len(right) // limit + 1, 2 ** 31 - 1:
            answer = gives(200, broker, "GET", "%slimit=%d&page=%d" % (path, limit, page))
            end = page * limit
            assert [member(item) for item in answer["data"]] == right[end - limit:end], (path, limit, page)
            assert answer["meta"] == {"page": page, "limit": limit, "count": len(right), "hasnext": end < len(right)}


@test
def pages_of_users_have_each_user_once_and_a_name_finds_only_its_user(broker):
    names = ["u%d" % i for i in range(30)]
    for name in names:
        add(broker, name)
    for name in "u2", "u15":
        change(broker, "user-remove", user=name)
        names.remove(name)
    names.sort()
    check_pages(broker, USERS + "?", lambda item: item["user_id"], names)
    for pattern in "u1", "u2", "u", "u29", "u1*", "u?", "*1", "u*5", "v":
        for after in "a", "u1", "u11", "u29":
            later = [name for name in names if name > after]
            assert users(broker, user=pattern, after=after) == fnmatch.filter(later, pattern)
        assert users(broker, user=pattern) == fnmatch.filter(names, pattern)


@test
def pages_of_clients_are_in_the_order_of_their_json_whichever_worker_has_them(broker):
    names = ["c%d" % i for i in range(40, 0, -1)] + ["c", "c ", "c!", 'c"', "c#", "c\\", "C", "c\u00e4"]
    owners = "a,b", "a%2Cb", "c"
    for owner in owners:
        add(broker, owner)
    clients = [(name, owners[i % 3], resume(broker, owners[i % 3], False, name)) for i, name in enumerate(names)]
    for _, _, client in clients[::4]:
        client.drop()
    away = set(names[::4])
    wait_until(lambda: {line["client"] for line in ask(broker, "clients", client="c*") if "away_s" in line} == away)
    clients.sort(key=lambda client: json.dumps(client[0], ensure_ascii=False))
    for query, is_wanted in {
            "": lambda name, user: True,
            "conn_state=disconnected&": lambda name, user: name in away,
            "username=a,b&username=c&username=c&": lambda name, user: user != "a%2Cb",
            "username=a%252Cb&conn_state=connected&": lambda name, user: user == "a%2Cb" and name not in away,
            "ip_address=127.0.0.1&": lambda name, user: name not in away}.items():
        right = [name for name, user, _ in clients if is_wanted(name, user)]
        check_pages(broker, "clients?" + query, lambda item: item["clientid"], right)


@test
def clients_with_one_identifier_keep_their_order_across_pages(broker):
    broker.settings["listeners"][0]["mount_point"] = "%u/"
    broker.reload()
    owners = ["u%d" % i for i in range(9)]
    for owner in reversed(owners):
        add(broker, owner)
        resume(broker, owner, False, "same").drop()
    wait_until(lambda: not any(line["connected"] for line in ask(broker, "clients", client="same")))
    check_pages(broker, "clients?", lambda item: item["username"], owners)


run(given=for_test)
