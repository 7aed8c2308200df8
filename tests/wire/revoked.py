# SPDX-License-Identifier: Apache-2.0
"""revoked.py - users and rights that a reload or a restart removes, and sessions that exist already"""
import contextlib
import socket

from lib import packet as p
from lib.cluster import free_port
from lib.control import ask, with_control
from lib.secure import Authority
from lib.service import Service
from lib.tap import config, run, test, versions
from lib.users import HASH, LASTING, PASSWORD, Guarded, login, resume, roles, take, write, write_users
from lib.wait import wait_until

ALL = roles(admin=["#"], ann=["a/#", "b/#"], bob=["a/#", "b/#"])
LESS = roles(admin=["#"], ann=["a/open", "b/#"], bob=["a/#", "b/#"])
NOT_AUTHORIZED, ID_NOT_VALID = 0x87, 0x85


def expect_locked_out(broker, client_id, **how):
    client = broker.open()
    client.connect(client_id, **how)
    client.expect_refused(ID_NOT_VALID, 2)


# ---- rights ----

@test
@versions(4, 5)
def a_subscription_delivers_only_what_its_client_may_read_now(broker, version):
    ann = login(broker, "ann", version=version)
    ann.subscribed("a/#", "b/#", qos=1)
    broker.change_acl(LESS)
    for qos in 0, 1, 2:
        broker.publish("a/secret", "a/open", "b/x", qos=qos)
        take(ann, "a/open", "b/x")
    broker.change_acl(ALL)
    broker.publish("a/secret")
    take(ann, "a/secret")


@test
def why_names_the_missing_right(broker):
    login(broker, "ann").subscribed("a/#")
    broker.change_acl(LESS)
    assert "not allowed to read" in str(ask(broker, "why", topic="a/secret", to="ann"))
    assert "sent at once" in str(ask(broker, "why", topic="a/open", to="ann"))


@test
@config(limits={"max_inflight": 2})
def messages_that_wait_or_are_in_flight_are_checked_again(broker):
    for apply in (broker.reload, broker.restart):
        broker.change_acl(ALL)
        ann = resume(broker, "ann", 0, apply.__name__)
        ann.subscribed("a/#", qos=2)
        broker.publish("a/1")
        broker.publish("a/2", qos=2)
        broker.publish("a/3", "a/open")
        ann.expect_publish("a/1", b"a/1")
        second = ann.expect_publish("a/2", b"a/2")
        ann.unsubscribed("a/#")
        ann.disconnect()
        write(broker, "acl", LESS)
        apply()
        ann = resume(broker, "ann", 1, apply.__name__)
        got = {packet.type: packet for packet in (ann.receive(), ann.receive())}
        assert (got[p.PUBREL].id, got[p.PUBLISH].topic) == (second.id, "a/open"), got
        ann.expect_quiet()


@test
@config(limits={"max_queued_messages": 2})
def an_absent_session_gets_nothing_that_it_may_not_read(broker):
    ann = resume(broker, "ann", 0)
    ann.subscribed("a/#", qos=1)
    ann.disconnect()
    write(broker, "acl", LESS)
    broker.restart()
    broker.publish("a/1", "a/2", "a/open")
    broker.change_acl(ALL)
    take(resume(broker, "ann", 1), "a/open")


@test
def a_member_that_loses_its_right_takes_no_messages_from_its_group(broker):
    ann, bob = resume(broker, "ann", 0), resume(broker, "bob", 0)
    ann.subscribed("$share/g/a/x/#", qos=1)
    ann.disconnect()
    broker.publish("a/x/waited")
    bob.subscribed("$share/g/a/x/#", qos=1)
    broker.change_acl(LESS)
    take(bob, "a/x/waited")
    ann = resume(broker, "ann", 1)
    bob.disconnect()
    broker.publish("a/x/1", "a/x/2")
    bob = resume(broker, "bob", 1)
    take(bob, "a/x/1", "a/x/2")
    ann.expect_quiet()
    bob.unsubscribed("$share/g/a/x/#")
    broker.change_acl(ALL)
    admin = login(broker, "admin")
    wait_until(lambda: admin.published("a/x/3", b"a/x/3", 1).reason == 0, what="the member's return")
    take(ann, "a/x/3")


@test
def a_will_needs_the_right_when_it_is_published(broker):
    bob = login(broker, "bob")
    bob.subscribed("a/#")
    ann = login(broker, "ann", will=p.Will("a/will", b""))
    broker.change_acl(LESS)
    login(broker, "ann")
    ann.expect_closed(0x8E)
    broker.publish("a/end")
    take(bob, "a/end")


@test
def a_session_with_many_subscriptions_is_reviewed_to_its_last(broker):
    ann = resume(broker, "ann", 0)
    ann.subscribed(*["$share/g/b/%d" % i for i in range(1500)], "$share/z/a/x", qos=1)
    ann.disconnect()
    broker.publish("a/x")
    bob = login(broker, "bob")
    bob.subscribed("$share/z/a/x", qos=1)
    broker.change_acl(LESS)
    take(bob, "a/x")


# ---- users ----

@test
@versions(4, 5)
def a_removed_user_is_disconnected_without_its_will(broker, version):
    bob = login(broker, "bob")
    bob.subscribed("a/#")
    clients = [login(broker, "ann", "c%d" % i, version, will=p.Will("a/will", b"")) for i in range(4)]
    broker.change_users("admin", "bob")
    for client in clients:
        client.expect_closed(NOT_AUTHORIZED)
    assert broker.logged("client=c. user=ann cannot log in any more"), broker.log()
    broker.publish("a/end")
    take(bob, "a/end")


@test
def the_session_of_a_removed_user_gets_nothing_and_loses_nothing(broker):
    ann = resume(broker, "ann", 0)
    ann.subscribed("a/#", qos=1)
    ann.disconnect()
    broker.publish("a/before")
    broker.change_users("admin")
    broker.publish("a/meanwhile")
    broker.restart()
    broker.publish("a/meanwhile")
    broker.change_users("admin", "ann")
    broker.publish("a/after")
    take(resume(broker, "ann", 1), "a/before", "a/after")


@test
def only_clients_whose_own_source_has_dropped_them_are_disconnected(broker):
    service = Service()
    broker.auth["sources"] = [{"users": broker.auth.pop("users")}, {"http": {"url": service.url, "timeout": "20s"}}]
    broker.auth["allow_anonymous"] = True
    broker.reload()
    ann, guest, served = login(broker, "ann"), broker.client("guest"), login(broker, "200")
    broker.change_users("admin")
    ann.expect_closed(NOT_AUTHORIZED)
    guest.pinged()
    broker.auth["allow_anonymous"] = False
    broker.reload()
    guest.expect_closed(NOT_AUTHORIZED)
    served.pinged()
    broker.auth["sources"].pop()
    broker.reload()
    served.expect_closed(NOT_AUTHORIZED)
    service.close()


@test
def a_name_that_tls_may_have_given_needs_no_line_in_the_password_file(broker):
    ann = resume(broker, "ann", 0)
    ann.subscribed("a/#", qos=1)
    ann.disconnect()
    plain = broker.settings["listeners"]
    with Authority() as authority:
        broker.reload(listeners=[dict(plain[0], tls=dict(authority.certificate("broker"), identity="cn",
                                                         client_ca=authority.path("ca.pem"))),
                                 {"address": "127.0.0.1:%d" % free_port(socket.SOCK_STREAM)}])
        write_users(broker, "admin", "bob")
        broker.restart()
        admin = login(broker, "admin", at=1)
        admin.published("a/x", b"a/x", 1)
        thief = broker.open(at=1)
        thief.connect("ann", username="bob", password=PASSWORD)
        thief.expect_refused(ID_NOT_VALID, 2)
        broker.change_users("ann")
        take(resume(broker, "ann", 1, at=1), "a/x")


# ---- files with which mosquitto starts ----

@test
def the_last_line_of_a_user_counts(broker):
    other = HASH[:-10] + "AAAAAAAA=="
    write(broker, "passwd", "ann:%s\nbob:%s\nann:%s\nbob:%s\n" % (other, HASH, HASH, other))
    broker.restart()
    login(broker, "ann")
    client = broker.open()
    client.connect("bob", username="bob", password=PASSWORD)
    client.expect_refused(0x86, 4)
    assert broker.logged('passwd:3: user "ann" is in line 1 already'), broker.log()


@test
def a_line_with_share_in_an_acl_file_neither_grants_nor_denies(broker):
    write(broker, "acl", "user admin\ntopic #\nuser ann\ntopic read $share/g/a/#\ntopic read b/#\n"
                         "topic deny $share/g/b/#\n")
    broker.restart()
    ann = login(broker, "ann")
    ann.subscribed("$share/g/a/#", "$share/g/b/#", qos=1)
    broker.publish("a/x", "b/x")
    take(ann, "b/x")


# ---- another user name ----

@test
def a_device_with_new_credentials_gets_a_new_session_once_the_old_user_is_gone(broker):
    for apply in (broker.reload, broker.restart):
        broker.change_users("admin", "ann", "bob")
        device = resume(broker, "ann", 0, apply.__name__)
        device.subscribed("a/#", qos=1)
        device.disconnect()
        broker.publish("a/for ann")
        expect_locked_out(broker, apply.__name__, username="bob", password=PASSWORD)
        write_users(broker, "admin", "bob")
        apply()
        device = resume(broker, "bob", 0, apply.__name__)
        broker.publish("a/for ann")
        device.expect_quiet()


@test
def an_anonymous_session_gives_way_unless_it_is_connected_and_only_some_listeners_allow_it(broker):
    broker.auth["allow_anonymous"] = True
    broker.reload()
    guest = broker.client("c", clean=False, properties=LASTING)
    resume(broker, "ann", 0, "c")
    guest.expect_closed(0x8E)
    expect_locked_out(broker, "c")
    guest = broker.client("d", clean=False, properties=LASTING)
    broker.auth["listeners"] = [{"address": "127.0.0.2:0", "allow_anonymous": False}]
    broker.reload(listeners=[{"address": "127.0.0.1:0"}, {"address": "127.0.0.2:0"}])
    expect_locked_out(broker, "d", username="ann", password=PASSWORD)
    guest.disconnect()
    resume(broker, "ann", 0, "d")


@test
def an_idle_session_of_a_user_that_only_a_service_can_know_gives_way_if_that_is_configured(broker):
    with contextlib.closing(Service()) as service:
        broker.auth.update(allow_anonymous=True, sources=[{"users": broker.auth.pop("users")},
                                                          {"http": {"url": service.url, "timeout": "20s"}}])
        broker.auth["replace_idle_sessions"] = True
        broker.change_acl("roles: [{name: all, publish: ['#'], subscribe: ['#']}]\nauthenticated: [all]\n")
        for i, successor in enumerate(("200 allow", "ann")):
            device = resume(broker, "200", 0, "c%d" % i)
            device.subscribed("a/#", qos=1)
            expect_locked_out(broker, "c%d" % i, username=successor, password=PASSWORD)
            device.disconnect()
            broker.publish("a/for the old user")
            expect_locked_out(broker, "c%d" % i)
            broker.auth["replace_idle_sessions"] = False
            broker.reload()
            expect_locked_out(broker, "c%d" % i, username=successor, password=PASSWORD)
            broker.auth["replace_idle_sessions"] = True
            broker.reload()
            device = resume(broker, successor, 0, "c%d" % i)
            broker.publish("a/for the old user")
            device.expect_quiet()
            device.disconnect()
        expect_locked_out(broker, "c1", username="200", password=PASSWORD)      # the file shows that ann exists
        assert broker.logged("belongs to another user name.*replace_idle_sessions"), broker.log()


run(given=lambda one: with_control(Guarded(ALL, one.config)))
