# SPDX-License-Identifier: Apache-2.0
"""rights_edges.py - rights and messages that are on their way, and what a change of rights must not lose"""
from lib import packet as p
from lib.service import Service
from lib.tap import config, run, test
from lib.users import PASSWORD, Guarded, login, resume, roles, take, write_users

ALL = roles(admin=["#"], ann=["a/#"], bob=["a/#"])


@test
@config(workers=2)
def a_message_on_its_way_is_checked_after_the_client_has_unsubscribed(broker):
    broker.change_acl("user admin\ntopic #\nuser ann\ntopic read open\n")
    ann = login(broker, "ann")
    admins = [login(broker, "admin", name) for name in ("a0", "a1")]  # one at each worker
    flood = p.publish(5, "secret", b"x") * 3000
    for _ in range(60):
        ann.subscribed("#")
        for admin in admins:
            admin.send(flood)
        ann.unsubscribed("#")
        for admin in admins:
            admin.pinged()
    ann.expect_quiet()


@test
def the_only_member_of_a_group_keeps_its_messages_through_a_mistake(broker):
    ann = resume(broker, "ann", 0)
    ann.subscribed("$share/g/a/#", qos=1)
    ann.disconnect()
    broker.publish("a/before")
    broker.change_acl(roles(admin=["#"]))
    broker.publish("a/meanwhile")
    broker.change_users("admin")
    broker.publish("a/meanwhile")
    write_users(broker, "admin", "ann")
    broker.change_acl(ALL)
    take(resume(broker, "ann", 1), "a/before")


@test
def a_user_that_moves_to_another_source_keeps_its_session(broker):
    service = Service()
    write_users(broker, "admin", "bob", "200")
    broker.auth["sources"] = [{"users": broker.auth.pop("users")}, {"http": {"url": service.url, "timeout": "20s"}}]
    broker.change_acl(roles(admin=["#"], u200=["a/#"]).replace("u200", "'200'"))
    moved = resume(broker, "200", 0)
    moved.subscribed("a/#", qos=1)
    broker.change_users("admin", "bob")
    moved.expect_closed(0x87)
    broker.publish("a/meanwhile")
    thief = broker.open()
    thief.connect("200", username="bob", password=PASSWORD)
    thief.expect_refused(0x85, 2)
    take(resume(broker, "200", 1), "a/meanwhile")
    service.close()


@test
def a_restart_publishes_no_will_of_a_removed_user(broker):
    bob = resume(broker, "bob", 0)
    bob.subscribed("a/#", qos=1)
    bob.disconnect()
    clients = [resume(broker, "ann", 0, will=p.Will("a/will", b"a/will", qos=1)),
               login(broker, "ann", "brief", will=p.Will("a/will2", b"a/will2", qos=1)),
               login(broker, "admin", "stays", will=p.Will("a/stays", b"a/stays", qos=1))]
    clients[0].published("a/sync", b"a/sync", 1)
    broker.kill()
    write_users(broker, "admin", "bob")
    broker.start()
    take(resume(broker, "bob", 1), "a/sync", "a/stays")


run(given=lambda one: Guarded(ALL, one.config))
