#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""combined_rights.py - with combine_rights: either, the ACL file or the service may grant a topic"""
import base64
import contextlib
import hmac
import json
import os
import time

from lib import emqx, packet as p
from lib.accounts import add, change
from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.deciding import Deciding
from lib.foreign_services import ForeignService
from lib.tap import config, reason_codes, run, test
from lib.users import login, resume, take, write, write_users
from lib.wait import wait_until

NOT_AUTHORIZED = 0x87
SECRET = b"a secret of more than thirty-two bytes"

# The first level of a topic is what the ACL file says, and the second what the service says.
ROLES = """
roles: [{name: ours, publish: ["grant/#", "deny/#"], subscribe: ["grant/#", "deny/#", "part/no/x"], deny: ["deny/#"]}]
users: [{name: ann, roles: [%s]}]
"""
ACL, NO_ROLE = ROLES % "ours", ROLES % ""
TABLE = {"deny/yes": False, "deny/no": False, "grant/yes": True, "grant/no": True, "none/yes": True, "none/no": False}
ALLOWED = [topic for topic, is_allowed in TABLE.items() if is_allowed]
ASKED = ["none/yes", "none/no"]


@contextlib.contextmanager
def started(one):
    """The user admin is a superuser. The user "filed" is in a password file."""
    options = dict(one.config)
    broker = with_control(Daemon({"workers": 2, **options.pop("settings", {})}))
    with contextlib.closing(Deciding()) as service:
        broker.service, service.logins["admin"] = service, {"is_superuser": True}
        jwt = {"secret": write(broker, "secret", SECRET.decode()), "acl_claim": "acl"}
        broker.auth = {"name": "auth", "combine_rights": "either", "acl": write(broker, "acl", options.pop("acl", ACL)),
                       "sources": [{"users": write_users(broker, "filed")}, {"jwt": jwt}, service.source()]}
        broker.settings["plugins"] = [
            broker.auth, {"name": "persist", "path": os.path.join(broker.dir, "journal"), "file_size": "128KiB"}]
        with broker:
            yield broker


def make_token(**claims):
    def encode(data):
        return base64.urlsafe_b64encode(data).rstrip(b"=")
    text = encode(b'{"alg":"HS256"}') + b"." + encode(json.dumps(dict(claims, exp=time.time() + 600)).encode())
    return text + b"." + encode(hmac.digest(SECRET, text, "sha256"))


def publish(broker, *topics, **how):
    admin = login(broker, "admin", "")
    for topic in topics:
        admin.published(topic, topic.encode(), 1, **how)
    admin.disconnect()


def publishes(client, *topics, **how):
    return [one for one in topics if client.expect(p.PUBACK, id=client.publish(one, b"x", 1, **how)).reason < 0x80]


def subscribes(client, *filters):
    return [one for one in filters if client.expect(p.SUBACK, id=client.subscribe(one, qos=1)).reasons == [1]]


def watcher(broker):
    client = login(broker, "admin", "watcher")
    client.subscribed("#", qos=1)
    return client


def change_acl(broker, acl):
    write(broker, "acl", acl)
    broker.reload()


def await_no(broker, client_id, topic):
    """The first no of the service stops the deliveries."""
    wait_until(lambda: topic in broker.service.topics(client_id), 10, broker.log)


# -- each row of the table

@test
def publishing_follows_the_table_and_only_what_the_file_does_not_name_is_asked(broker):
    assert publishes(login(broker, "ann"), *TABLE) == ALLOWED
    assert broker.service.topics("ann") == ASKED


@test
def subscriptions_and_deliveries_follow_the_table(broker):
    for client_id, group in ("ann", ""), ("member", "$share/g/"):
        ann = login(broker, "ann", client_id)
        assert subscribes(ann, *[group + topic for topic in TABLE]) == [group + topic for topic in ALLOWED]
        assert broker.service.topics(client_id) == ASKED
        for topic, is_allowed in TABLE.items():
            publish(broker, topic)
            take(ann, *[topic] * is_allowed)
        ann.disconnect()


@test
def wills_follow_the_table(broker):
    admin = watcher(broker)
    for topic, is_allowed in TABLE.items():
        ann = broker.open(5)
        ann.connect("ann", username="ann", password="x", will=p.Will(topic, topic.encode()))
        assert ann.expect(p.CONNACK).reason == (0 if is_allowed else NOT_AUTHORIZED), topic
        ann.drop()
        take(admin, *[topic] * is_allowed)


@test
@config(settings={"limits": {"check_retain_source": True}})
def retained_messages_follow_the_table_and_a_later_denial_hides_them(broker):
    def retained(user, *filters):
        reader, found = login(broker, user, ""), []
        for one in filters:
            if subscribes(reader, one):
                reader.send(p.PINGREQ_BYTES)
                while reader.receive().type == p.PUBLISH:
                    found.append(one)
        return found
    publishes(login(broker, "ann"), *TABLE, retain=True)
    assert retained("admin", *TABLE) == ALLOWED
    change_acl(broker, ACL.replace('deny: ["deny/#"]', 'deny: ["grant/#"]'))
    assert retained("admin", *TABLE) == ["none/yes"]
    change_acl(broker, ACL)
    publish(broker, *TABLE, retain=True)
    assert retained("ann", *TABLE) == ALLOWED


@test
def the_queue_of_an_offline_session_follows_the_table(broker):
    change_acl(broker, ACL.replace("deny: [\"deny/#\"]", "deny: []").replace("part/no/x", "none/#"))
    ann = resume(broker, "ann", 0)
    assert subscribes(ann, *TABLE) == list(TABLE)
    ann.disconnect()
    change_acl(broker, ACL)
    publish(broker, *TABLE)
    broker.stop()
    broker.start()
    take(resume(broker, "ann", 1), *ALLOWED)


@test
@reason_codes
def a_failing_service_holds_up_only_what_it_decides(broker):
    broker.service.is_down = True
    ann = login(broker, "ann", will=p.Will("grant/will", b""))
    assert [ann.expect(p.PUBACK, id=ann.publish(topic, b"", 1)).reason for topic in ("grant/a", "deny/a", "none/a")] \
        == [0x10, NOT_AUTHORIZED, 0x80]
    assert subscribes(ann, "grant/#", "none/#") == ["grant/#"]
    broker.reload()
    publish(broker, "grant/a")
    take(ann, "grant/a")


@test
def by_default_both_must_grant_and_a_missing_file_grants_nothing(broker):
    del broker.auth["combine_rights"]
    broker.reload()
    assert publishes(login(broker, "ann"), *TABLE) == ["grant/yes"]
    broker.auth["combine_rights"] = "either"
    del broker.auth["acl"]
    broker.reload()
    assert add(broker, "made") == [], "it cannot use every topic"
    for user in "bob", "filed", "made":
        assert publishes(login(broker, user), "a/yes", "a/no") == ["a/yes"]


@test
def the_commands_follow_the_table_for_connected_offline_and_unknown_clients(broker):
    resume(broker, "ann", 0, "away").disconnect()
    login(broker, "ann").pinged()
    for topic, is_allowed in TABLE.items():
        expected = (True, True) if topic in ASKED else (is_allowed, False)
        for who in {"client": "ann"}, {"client": "away"}, {"client": "new", "user": "ann"}:
            for line in (ask(broker, "may-publish", topic=topic, **who)[0],
                         ask(broker, "may-subscribe", filter="$share/g/" + topic, **who)[0]):
                assert (line["allowed"], line.get("service_decides", False)) == expected, (who, line)
        for words in ("--from", "ann"), ("--from", "new", "--user", "ann"):
            text = vibemqctl(broker, "why", topic, "--to", "away", *words)
            assert ("may not publish" not in text, "service decides" in text) == expected, text


# -- filters, and other kinds of rights

@test
def the_service_decides_on_a_whole_filter_that_a_grant_covers_in_part(broker):
    ann = login(broker, "ann")
    assert subscribes(ann, "part/no/#", "part/#", "#", "+/yes") == ["part/#"]
    assert broker.service.topics("ann") == ["part/no/#", "part/#"]
    publish(broker, "part/y")
    take(ann, "part/y")


@test
def a_new_denial_takes_its_topics_out_of_subscriptions(broker):
    ann = login(broker, "ann")
    ann.subscribed("grant/no/#", "none/#", qos=1)
    change_acl(broker, ACL.replace('deny: ["deny/#"]', 'deny: ["grant/no/key", "none/key"]'))
    publish(broker, "grant/no/key", "none/key", "grant/no/a", "none/a")
    take(ann, "grant/no/a", "none/a")


@test
@config(acl="pattern deny key/#\npattern no/%u/#\npattern no/all\nuser ann\ntopic key/ann\ntopic no/a/#\n"
            "topic deny no/a/key\n")
def the_denials_of_a_file_of_mosquitto_are_final_too(broker):
    topics = ["key/ann", "key/x", "no/ann/x", "no/all", "no/a/x", "no/a/key", "other"]
    assert publishes(login(broker, "ann", "a+"), *topics) == ["key/ann", "no/a/x", "other"]
    ann = login(broker, "ann")
    assert publishes(ann, *topics) == ["key/ann", "no/ann/x", "no/all", "no/a/x", "other"]
    assert subscribes(ann, "no/#", "no/a/#") == ["no/a/#"]
    publish(broker, "no/a/key", "no/a/x")
    take(ann, "no/a/x")


@test
def denials_hold_for_superusers_and_those_of_a_token_or_a_login_are_final(broker):
    broker.service.logins["ann"] = {"is_superuser": True}
    assert publishes(login(broker, "ann", "super"), *TABLE) == [*ALLOWED, "none/no"]
    broker.service.logins["ann"] = {"acl": [{"permission": "deny", "action": "all", "topic": "grant/yes"},
                                            {"permission": "allow", "action": "all", "topic": "+/no"}]}
    assert publishes(login(broker, "ann", "ruled"), *TABLE) == ["grant/no", "none/yes", "none/no"]
    token = make_token(sub="tok", acl={"publish": ["grant/#"], "deny": ["deny/#"]})
    assert publishes(broker.client("tok", password=token), *TABLE) == ALLOWED
    assert broker.service.topics("tok") == ASKED


@test
@config(settings={"listeners": [{"address": "127.0.0.1:0", "mount_point": "grant/"}]})
def the_file_names_topics_with_their_mount_point(broker):
    ann = login(broker, "ann")
    assert publishes(ann, "no", "deny/no") == ["no", "deny/no"] and subscribes(ann, "$share/g/no/#")
    assert publishes(login(broker, "bob"), "no", "yes") == ["yes"]


@test
def a_listener_inherits_the_option_only_with_a_service_and_may_override_it(broker):
    own = {"address": broker.settings["listeners"][0]["address"]}
    for options, allowed in (({"users": write_users(broker, "ann")}, ["grant/yes", "grant/no"]),
                             ({"combine_rights": "both"}, ["grant/yes"]),
                             ({"acl": write(broker, "own", NO_ROLE)}, ["deny/yes", "grant/yes", "none/yes"])):
        broker.auth.update(listeners=[{**own, **options}], sources=[broker.service.source()])
        broker.reload()
        client = login(broker, "ann")
        assert publishes(client, *TABLE) == allowed, options
        client.disconnect()


@test
def the_option_is_refused_without_a_service(broker):
    own = {"address": broker.settings["listeners"][0]["address"], "users": write_users(broker, "filed")}
    for n, options in enumerate(({"listeners": [dict(own, combine_rights="either")]},
                                 {"listeners": [], "sources": [{"http": {"url": broker.service.url}}]})):
        broker.auth.update(options)
        broker.write_settings()
        assert "needs a source with rights_url" in str(ask(broker, "reload")), n


# -- roles that come and go

def make_role(broker, subscribe="no/#"):
    change(broker, "role-set", role="r", publish="no/#", subscribe=subscribe)


def expect_end_of_role(broker, user, prefix, remove):
    """The service denies the topics of the role. It grants "kept"."""
    topic, admin = prefix + "/a", watcher(broker)
    client, member = login(broker, user, will=p.Will(topic, b"will")), login(broker, user, "member")
    away = resume(broker, user, 0, "away")
    for one, group in (client, ""), (member, "$share/g/"), (away, ""):
        one.subscribed(group + topic, "kept", qos=1)
    away.disconnect()
    remove()
    await_no(broker, user, topic)
    await_no(broker, "member", topic)
    publish(broker, topic, "kept")
    for one in client, member, resume(broker, user, 1, "away"):
        take(one, "kept")
    assert publishes(client, topic) == []
    client.drop()
    take(admin, topic, "kept")


@test
def a_reload_that_removes_a_role_ends_its_deliveries_and_its_will(broker):
    expect_end_of_role(broker, "ann", "grant/no", lambda: change_acl(broker, NO_ROLE))


@test
def so_does_a_command_that_takes_the_role_from_the_user(broker):
    make_role(broker)
    add(broker, "made", roles="r")
    expect_end_of_role(broker, "made", "no", lambda: change(broker, "user-roles", user="made", roles=""))


@test
def so_does_a_command_that_changes_the_role(broker):
    make_role(broker)
    add(broker, "made", roles="r")
    expect_end_of_role(broker, "made", "no", lambda: change(broker, "role-set", role="r", subscribe="other"))


@test
def a_role_that_ends_during_a_subscribe_grants_none_of_its_filters(broker):
    make_role(broker)
    add(broker, "made", roles="r")
    client = login(broker, "made")
    with broker.service.hanging("slow"):
        id = client.subscribe("no/a", "slow", qos=1)
        broker.service.await_topics("made", "slow")
        change(broker, "user-roles", user="made", roles="")
        broker.await_idle()
    client.expect(p.SUBACK, id=id)
    publish(broker, "no/a", "slow")
    take(client, "slow")


@test
def a_new_role_overrules_a_cached_no_and_commands_leave_other_users_alone(broker):
    make_role(broker)
    add(broker, "made", roles="")
    client, bob = login(broker, "made"), login(broker, "bob")
    assert subscribes(bob, "a") and publishes(bob, "b") and not publishes(client, "no/a")
    broker.service.is_down = True
    change(broker, "user-roles", user="made", roles="r")
    assert publishes(client, "no/a") and publishes(bob, "b")
    publish(broker, "a")
    take(bob, "a")
    assert broker.service.topics("bob") == ["a", "b"]


@test
def a_client_of_the_service_does_not_gain_the_grants_of_a_new_local_user(broker):
    make_role(broker)
    made, ann, bob = (login(broker, user) for user in ("made", "ann", "bob"))
    add(broker, "made", roles="r")
    made.publish("no/a", b"x", 0, retain=True)
    made.expect_closed(NOT_AUTHORIZED)
    assert publishes(login(broker, "made"), "no/b") == ["no/b"]
    take(watcher(broker))
    write_users(broker, "filed", "ann")
    broker.reload()
    ann.expect_closed(NOT_AUTHORIZED)
    broker.auth["combine_rights"] = "both"
    write_users(broker, "filed", "bob")
    broker.reload()
    broker.await_idle()
    bob.pinged()


@test
def the_service_can_grant_a_topic_after_a_closed_list_of_the_rest_api(_):
    with ForeignService(lambda *_: (200, {"result": "allow"})) as service:
        sources = [{"http": {"url": service.url, "rights_url": service.url, "timeout": "30s"}}]
        for combination, expected in ("both", ["own"]), ("either", ["own", "other"]):
            with emqx.add_api(with_control(Daemon()), sources=sources, combine_rights=combination) as broker:
                change(broker, "role-set", role="open", subscribe="#")
                emqx.add_user(broker, "ann")
                emqx.gives(204, broker, "PUT", emqx.RULES + "/ann", emqx.rules("ann", "allow all own", "deny all #"))
                assert emqx.granted(broker, "ann", "own", "other") == expected


run(started)
