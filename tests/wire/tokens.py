# SPDX-License-Identifier: Apache-2.0
"""tokens.py - clients that log in with a signed token (auth plugin)"""
import base64
import contextlib
import hashlib
import hmac
import json
import os
import time

from lib import packet as p
from lib.accounts import try_login
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.foreign_services import ForeignService
from lib.tap import reason_codes, run, test, versions, within
from lib.users import LASTING

SECRET = b"a secret of more than thirty-two bytes"
LEEWAY_S = 30       # the broker accepts a token for so long after it has expired
ADMIN = b"admin:$5$2CHTgOkPsyg4Pb6M$RljiTPcDMDWoJc57Cz3qfTOmuLBx7jaP84Kq4DJgbz1\n"    # password "correct horse"


def encode(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=")


def make_token(seconds=600, secret=SECRET, **claims):
    """A token that is valid for so long, with the leeway."""
    claims = dict({"sub": "alice", "exp": time.time() + seconds - LEEWAY_S}, **claims)
    text = encode(b'{"alg":"HS256","typ":"JWT"}') + b"." + encode(json.dumps(claims).encode())
    return text + b"." + encode(hmac.new(secret, text, hashlib.sha256).digest())


class Guarded(Daemon):
    """A daemon with one user in a password file, which comes before the tokens."""

    def __init__(self):
        super().__init__()
        users, secret = self.write_secret("passwd", ADMIN), self.write_secret("secret", SECRET)
        self.settings["plugins"] = [{"name": "auth", "sources": [
            {"users": users}, {"jwt": {"secret": secret, "acl_claim": "acl"}}]}]

    def write_secret(self, name, data):
        path = os.path.join(self.dir, name)
        with open(path, "wb", opener=lambda path, flags: os.open(path, flags, 0o600)) as file:
            file.write(data)
        return path


@test
@versions(3, 4, 5)
def the_password_can_be_a_token(broker, version):
    broker.client("c", version, username="alice", password=make_token()).pinged()
    for username, token in (("bob", make_token()), ("alice", make_token() + b"A"), ("alice", b"secret")):
        conversation = broker.open(version)
        conversation.connect("c", username=username, password=token)
        conversation.expect_refused(0x86, 4)


@test
@versions(3, 4, 5)
def a_token_cannot_have_the_name_of_a_user_of_an_earlier_source(broker, version):
    """In MQTT 3 a client with a password must have a user name."""
    broker.client("c", version, username="admin", password="correct horse").pinged()
    for names in ({"username": "admin"},) + (({},) if version == 5 else ()):
        conversation = broker.open(version)
        conversation.connect("c", password=make_token(sub="admin"), **names)
        conversation.expect_refused(0x86, 4)


def try_names(broker, username, sub):
    conversation = broker.open(5)
    conversation.connect("c", username=username, password=make_token(sub=sub))
    return conversation.expect(p.CONNACK).reason


@test
@versions(4, 5)
def with_an_option_the_claim_replaces_another_user_name(broker, version):
    set_jwt(broker, allow_other_username=True)
    acl = {"publish": ["own/%u"], "subscribe": ["own/#"]}
    client = broker.client("c", version, username="bob", password=make_token(acl=acl))
    client.subscribed("own/#")
    client.publish("own/bob", b"forged")
    client.publish("own/alice", b"own")
    client.expect_publish("own/alice", b"own")
    assert ask(broker, "client", client="c")[0]["user"] == "alice"


@test
def another_user_name_evades_no_guard(broker):
    set_jwt(broker, allow_other_username=True)
    ask(broker, "ban", user="eve")
    assert try_names(broker, "any", "alice") == 0
    assert try_names(broker, "any", "eve") == 0x8A
    assert try_names(broker, "any", "admin") == try_names(broker, "admin", "alice") == 0x86
    broker.reload(limits={"max_name_size": 100})
    assert try_names(broker, "any", "x" * 101) == 0x86


@test
def another_user_name_chooses_no_mount_point_or_client_identifier(_):
    for option in {"mount_point": "%u/"}, {"username_as_client_id": True}:
        broker = with_control(Guarded())
        broker.settings["listeners"][0].update(option)
        with broker:
            set_jwt(broker, allow_other_username=True)
            assert try_names(broker, "alice", "alice") == 0
            if "mount_point" in option:
                client = broker.client("d", username="bob", password=make_token(acl={"publish": ["#"]}))
                client.published("a", b"1", 1, retain=True)
                assert [line["topic"] for line in ask(broker, "retained", filter="#") if "topic" in line] == ["alice/a"]
                assert try_names(broker, "bob", "bob/x") != 0
            else:
                assert try_names(broker, "bob", "alice") == 0x86


@test
def a_token_can_limit_the_rights_of_its_client(broker):
    acl = {"publish": ["own/%u/#"], "subscribe": ["own/%u/#"], "deny": ["own/alice/secret"]}
    client = broker.client("c", username="alice", password=make_token(acl=acl))
    client.subscribed("own/alice/+/1")
    client.publish("own/alice/a/1", b"x")
    client.taken("own/alice/a/1", b"x")
    for topic in ("own/bob", "own/alice/secret"):
        client.publish(topic, b"x", 1)
        client.expect(p.PUBACK, reason=0x87)


@test
@within(120)
def a_client_is_disconnected_when_its_token_expires(broker):
    """On a slow machine a token may expire before its client connects. Then another one lasts longer."""
    lasting = broker.client("lasting", username="alice", password=make_token())
    for seconds in 2, 8, 32:
        short = broker.open()
        short.connect("short", username="alice", password=make_token(seconds))
        if short.expect(p.CONNACK).reason == 0:
            break
        assert broker.logged("expired"), broker.log()
    short.expect_closed(0xA0, timeout=seconds + 20)
    lasting.pinged()


RULES = """
roles: [{name: reader, subscribe: ["#"]}, {name: writer, %s}]
users: [{name: admin, roles: [reader]}, {name: alice, roles: [writer]}]
"""


def has_retained(broker, topic):
    reader = broker.client("reader", username="admin", password="correct horse")
    reader.subscribed(topic)
    reader.send(p.PINGREQ_BYTES)
    found = reader.receive().type == p.PUBLISH
    reader.drop()
    return found


@test
def the_acl_is_applied_again_to_retained_messages_of_clients_with_tokens(broker):
    """The rights in a token are forgotten when its client has gone. So of the acl only denials count then."""
    path = os.path.join(broker.dir, "acl.yaml")
    plugin = broker.settings["plugins"][0]
    jwt = plugin["sources"][1]["jwt"]

    def set_rules(rules):
        with open(path, "w", encoding="utf-8") as file:
            file.write(RULES % rules)
        broker.reload(plugins=[dict(plugin, acl=path)])
    for denial, permission in (("deny: [a]", "publish: [b]"), ("publish: [b]", "publish: [a, b]")):
        set_rules("publish: [a]")
        writer = broker.client("writer", password=make_token(acl={"publish": ["a"]}))
        writer.published("a", b"x", 1, retain=True)
        writer.disconnect()
        set_rules(denial)
        assert not has_retained(broker, "a")
        set_rules(permission)
        assert has_retained(broker, "a")
        jwt.pop("acl_claim", None)      # in the second round the acl decides alone


def set_jwt(broker, **options):
    broker.settings["plugins"][0]["sources"][1]["jwt"].update(options)
    broker.reload()


def try_token(broker, client_id="c", **claims):
    """The reason in CONNACK."""
    conversation = broker.open(5)
    conversation.connect(client_id, password=make_token(**claims))
    return conversation.expect(p.CONNACK).reason


def rule(permission, action, topic, **more):
    return {"permission": permission, "action": action, "topic": topic, **more}


@test
def a_token_can_be_bound_to_a_client_identifier(broker):
    assert try_token(broker, "other", cid="7") == 0
    set_jwt(broker, clientid_claim="cid")
    assert try_token(broker, "7", cid="7") == 0
    for client_id, claims in (("77", {"cid": "7"}), ("", {"cid": "7"}), ("7", {}), ("", {"cid": ""}), ("7", {"cid": 7}),
                              ("7", {"cid": ["7"]}), ("7", {"cid": None})):
        assert try_token(broker, client_id, **claims) == 0x86, (client_id, claims)


@test
def only_a_new_option_admits_tokens_with_the_rules_of_emqx(broker):
    for options, reason in (({}, 0x86), ({"clientid_claim": "cid"}, 0), ({"allow_emqx_acl": False}, 0x86),
                            ({"allow_emqx_acl": True}, 0)):
        set_jwt(broker, **options)
        for acl in [rule("allow", "all", "#")], [], {"pub": ["#"]}:
            assert try_token(broker, cid="c", acl=acl) == reason, (options, acl)


@test
def the_rules_of_emqx_grant_and_deny_for_their_action(broker):
    set_jwt(broker, allow_emqx_acl=True)
    topics = ["a/p", "a/s", "a/both", "a/free", "up/c", "down/alice", "up/d"]
    rules = [rule("deny", "publish", "a/p"), rule("deny", "subscribe", "a/s"), rule("deny", "all", "a/both"),
             rule("allow", "all", "a/#"), rule("allow", "publish", "up/${clientid}"),
             rule("allow", "subscribe", "down/${username}")]
    for acl, written, read in ((rules, ["a/s", "a/free", "up/c"], ["a/p", "a/free", "down/alice"]), ([], [], []),
                               ({"pub": ["up/+"], "all": ["a/p"]}, ["a/p", "up/c", "up/d"], ["a/p"])):
        client = broker.client("c", password=make_token(acl=acl))
        assert [t for t in topics if client.expect(p.PUBACK, id=client.publish(t, b"", 1)).reason < 0x80] == written
        assert [t for t in topics if client.expect(p.SUBACK, id=client.subscribe(t)).reasons == [0]] == read
        client.disconnect()


@test
def a_rule_of_emqx_that_cannot_be_applied_refuses_the_token(broker):
    set_jwt(broker, allow_emqx_acl=True)
    for acl in ([rule("allow", "all", "a", qos=[0])], [rule("allow", "publish", "a", retain=False)],
                [rule("allow", "subscribe", "eq a/#")], [rule("allow", "all", "a/#"), rule("deny", "all", "a/b")],
                [rule("allow", "all", "a", ipaddr="::1")], [rule("allow", "all", "${cert_subject}")], ["#"], "#", None,
                {"pub": ["a"], "deny": ["b"]}):
        assert try_token(broker, acl=acl) == 0x86, acl


def rules(*texts):
    """A rule is written as "allow publish a/b"."""
    return [rule(*text.split()) for text in texts]


def find_rights(broker, acl, *topics):
    """Those of the topics to which a client with these rules may publish, and those to which it may subscribe."""
    client = broker.client("c", password=make_token(acl=acl))
    written = [topic for topic in topics if client.expect(p.PUBACK, id=client.publish(topic, b"", 1)).reason < 0x80]
    read = [topic for topic in topics if client.expect(p.SUBACK, id=client.subscribe(topic)).reasons == [0]]
    client.disconnect()
    return " ".join(written), " ".join(read)


@test
def final_denials_also_hold_against_the_acl_file(broker):
    broker.settings["plugins"][0]["acl"] = broker.write_secret(
        "acl", b"{roles: [{name: r, publish: [role, $role], subscribe: [role, $role]}], authenticated: [r]}")
    set_jwt(broker, allow_emqx_acl=True)
    for texts, written, read in (
            (["allow all own"], "own role $role", "own role $role"),
            (["allow all own", "deny all #"], "own", "own"),
            (["allow all own", "deny publish #", "deny subscribe +/#"], "own", "own"),
            (["allow all own", "deny all own", "deny all #", "deny all $SYS/#"], "own", "own"),
            (["deny publish own", "allow all own", "deny all #"], "", "own"),
            (["allow all own", "deny publish #"], "own", "own role $role"),
            (["allow subscribe own", "deny publish #"], "", "own role $role"),
            (["allow subscribe own", "deny publish role"], "$role", "own role $role"),
            (["deny publish #", "allow subscribe own"], "$role", "own role $role")):
        assert find_rights(broker, rules(*texts), "own", "role", "$role", "other") == (written, read), texts


@test
def denials_whose_meaning_cannot_be_kept_refuse_the_token(broker):
    set_jwt(broker, allow_emqx_acl=True)
    for acl in (rules("allow publish a/#", "deny all a/b"), rules("allow all a/#", "deny all a/b", "deny publish #"),
                rules("allow all a", "deny all #", "allow all b"), rules("allow all a", "deny all +"),
                rules("allow subscribe a", "deny publish #", "allow publish $b"),
                rules("allow all a") + [rule("deny", "all", "#", qos=1)],
                rules("allow all a") + [rule("deny", "all", "eq #")]):
        assert try_token(broker, acl=acl) == 0x86, acl


@contextlib.contextmanager
def mounted(combination=None):
    """A broker with the mount point north/. With a value for combine_rights, it has a service that grants all."""
    with ForeignService(lambda *_: (200, {"result": "allow"})) as service:
        broker = Guarded()
        auth = broker.settings["plugins"][0]
        auth["sources"][1]["jwt"]["allow_emqx_acl"] = True
        if combination:
            auth["sources"].append({"http": {"url": service.url + "/login", "rights_url": service.url + "/rights"}})
            auth["combine_rights"] = combination
        broker.settings["listeners"] = [{"address": "127.0.0.1:0", "mount_point": "north/"}]
        broker.settings["plugins"].append({"name": "persist", "path": broker.dir + "/journal", "file_size": "64KiB"})
        with broker:
            yield broker


@test
def a_service_grants_nothing_after_final_denials(_):
    for combination, of_open_list in (None, "own"), ("both", "own"), ("either", "own other"):
        with mounted(combination) as broker:
            assert find_rights(broker, rules("allow all north/own"), "own", "other") == (of_open_list, of_open_list)
            closed = rules("allow all north/own", "deny all #")
            assert find_rights(broker, closed, "own", "other", "north/own") == ("own", "own")
            reader = tenant(broker, "reader")
            reader.subscribed("#", qos=1)
            broker.client("c", password=make_token(acl=closed), will=p.Will("own", b"1", 1)).drop()
            reader.taken("own", b"1")
            conversation = broker.open(5)
            conversation.connect("c", password=make_token(acl=closed), will=p.Will("other", b"1"))
            conversation.expect_refused(0x87, 5)


@test
@reason_codes
def a_service_for_topics_admits_nobody_if_its_url_refuses(_):
    """With the address of the topics as url, its yes admits a client without a token."""
    answers = {"/rights": (200, {"result": "allow"}), "/403": (403, ""), "/404": (404, "")}
    with ForeignService(lambda path, *_: answers[path]) as service:
        for form, path, reason in (("emqx", "/rights", 0), ("emqx", "/404", 0x86), ("vibemq", "/403", 0x86),
                                   ("vibemq", "/404", 0x88)):
            broker = Guarded()
            broker.settings["plugins"][0]["sources"].append(
                {"http": {"form": form, "url": service.url + path, "rights_url": service.url + "/rights",
                          "check_passwordless": True}})
            with broker:
                assert try_login(broker, "eve") == reason
                assert find_rights(broker, {"publish": ["a"]}, "a") == ("a", "")
                assert service.questions[-1][1]["topic"] == "a"


def tenant(broker, client_id, *denied, allowed="north/#", **how):
    acl = [rule("deny", "all", topic) for topic in denied] + [rule("allow", "all", allowed)]
    return broker.client(client_id, password=make_token(acl=acl), **how)


def publish_each(broker, *topics, **how):
    writer = tenant(broker, "writer")
    for topic in topics:
        writer.published(topic, b"1", 1, **how)
    writer.disconnect()


def take_only(client, *topics):
    for topic in topics:
        client.taken(topic, b"1")
    client.expect_quiet()


@test
def at_a_mount_point_a_deny_rule_refuses_a_leading_wildcard_only_with_the_mount_point(_):
    filters = "+/config", "+/+", "#", "+", "config", "lamp/#", "lamp/+", "south/+", "$share/g/+/+", "$share/g/lamp/#"
    for combination in None, "both", "either":
        with mounted(combination) as broker:
            for denied, refused in (("north/config", ["#", "+", "config"]), ("south/#", ["south/+"]),
                                    ("lamp/key", ["lamp/#", "lamp/+", "$share/g/lamp/#"])):
                client = tenant(broker, "c", denied)
                reasons = client.expect(p.SUBACK, id=client.subscribe(*filters)).reasons
                assert [one for one, reason in zip(filters, reasons) if reason] == refused, (combination, denied)
                client.disconnect()
            client = tenant(broker, "c", "south/#", allowed="north/lamp/#")
            client.expect(p.SUBACK, id=client.subscribe("#"), reasons=[0 if combination == "either" else 0x87])


@test
def such_a_subscription_gets_no_denied_message_whether_new_retained_or_shared(_):
    for combination in None, "both", "either":
        with mounted(combination) as broker:
            publish_each(broker, "lamp/key", "south/a", "lamp/state", retain=True)
            for topic_filter in "#", "+/+", "$share/g/#":
                client = tenant(broker, "c", "lamp/key", "south/#")
                client.subscribed(topic_filter, qos=1)
                take_only(client, *([] if "$share" in topic_filter else ["lamp/state"]))
                publish_each(broker, "lamp/key", "south/b", "lamp/a")
                take_only(client, "lamp/a")
                broker.reload()
                publish_each(broker, "south/c", "lamp/b")
                take_only(client, "lamp/b")
                client.disconnect()


@test
def a_denied_message_of_a_group_goes_to_a_member_that_may_read_it(_):
    with mounted() as broker:
        narrow, wide = tenant(broker, "narrow", "lamp/key"), tenant(broker, "wide")
        for member in narrow, wide:
            member.subscribed("$share/g/+/key", qos=1)
        publish_each(broker, *["lamp/key"] * 6)
        take_only(wide, *["lamp/key"] * 6)
        take_only(narrow)


@test
@within(90)
def a_stored_session_with_such_a_subscription_gets_no_denied_message(_):
    def resume(is_present, *denied):
        return tenant(broker, "c", *denied, clean=False, properties=LASTING, session_present=is_present)

    for topic_filter in "+/+", "$share/g/+/+":
        with mounted() as broker:
            client = resume(0, "lamp/key")
            client.subscribed(topic_filter, qos=1)
            for restarts in False, True:
                client.disconnect()
                publish_each(broker, "lamp/key", "lamp/a")
                if restarts:
                    broker.stop()
                    broker.start()
                publish_each(broker, "lamp/key", "lamp/b")
                client = resume(1, "lamp/key")
                take_only(client, "lamp/a", "lamp/b")
            publish_each(broker, "door/key")
            client.expect_publish("door/key", b"1")     # it is not acknowledged, and the next token denies it
            client.drop()
            client = resume(1, "lamp/key", "door/key")
            publish_each(broker, "door/key", "lamp/c")
            take_only(client, "lamp/c")


def expect_of_two_sources(broker, first, second, *tries):
    """Each try has the number of the source whose secret signs, the claims, and the reason in CONNACK."""
    secrets = [SECRET, SECRET[::-1]]
    sources = [{"jwt": {"secret": broker.write_secret("secret%d" % i, secrets[i]), **options}}
               for i, options in enumerate((first, second))]
    broker.reload(plugins=[{"name": "auth", "allow_anonymous": True, "sources": sources}])
    for signer, claims, reason in tries:
        conversation = broker.open(5)
        conversation.connect("", password=make_token(secret=secrets[signer], **claims))
        assert conversation.expect(p.CONNACK).reason == reason, (first, second, signer, claims)


@test
def each_issuer_has_its_own_source_and_cannot_sign_for_another(broker):
    a, b = {"iss": "a"}, {"iss": "b"}
    expect_of_two_sources(broker, {"issuer": "a"}, {"issuer": "b"},
                          (0, a, 0), (1, b, 0), (0, b, 0x86), (1, a, 0x86), (0, {"iss": "c"}, 0x86), (0, {}, 0x86))
    expect_of_two_sources(broker, {"issuer": "a"}, {}, (1, b, 0), (1, a, 0x86))


@test
def sources_of_one_issuer_may_differ_in_keys_or_audience(broker):
    expect_of_two_sources(broker, {}, {}, (0, {}, 0), (1, {}, 0), (0, {"seconds": -60}, 0x86))
    x, y = {"iss": "a", "aud": "x"}, {"iss": "a", "aud": "y"}
    expect_of_two_sources(broker, {"issuer": "a", "audience": "x"}, {"issuer": "a", "audience": "y"},
                          (0, x, 0), (1, y, 0), (0, y, 0x86), (1, x, 0x86))


@test
def a_client_is_disconnected_when_no_source_has_the_secret_of_its_token(broker):
    sources, other = broker.settings["plugins"][0]["sources"], b"another " + SECRET
    old = broker.client("old", password=make_token())
    broker.write_secret("secret", SECRET + b"\n")
    sources.insert(1, {"jwt": {"secret": broker.write_secret("other", other)}})
    broker.reload()
    new = broker.client("new", password=make_token(secret=other))
    old.expect_quiet()
    broker.write_secret("secret", b"a third " + SECRET)
    broker.reload()
    old.expect_closed(0x87)
    new.expect_quiet()


@test
def a_service_without_url_decides_only_on_topics(broker):
    def answer(_, members, __):
        return 200, {"result": "deny" if members.get("topic") == "no" else "allow"}
    with ForeignService(answer) as service:
        sources = broker.settings["plugins"][0]["sources"]
        del sources[1]["jwt"]["acl_claim"]
        sources.append({"http": {"form": "emqx", "rights_url": service.url, "timeout": "30s"}})
        broker.reload()
        alice = broker.client("c", password=make_token())
        assert [alice.expect(p.PUBACK, id=alice.publish(topic, b"", 1)).reason for topic in ("yes", "no")] == [
            0x10, 0x87]
        assert [try_login(broker, user) for user in ("alice", None)] == [0x86, 0x87]
        assert len(service.questions) == 2 and not broker.logged("check_passwordless")


@test
def the_option_users_is_the_first_source(broker):
    auth = broker.settings["plugins"][0]
    auth.update(auth["sources"].pop(0))
    broker.stop()
    broker.start()
    broker.client("a", username="admin", password="correct horse").pinged()
    assert [try_names(broker, name, name) for name in ("alice", "admin")] == [0, 0x86]


run(given=lambda _: with_control(Guarded()))
