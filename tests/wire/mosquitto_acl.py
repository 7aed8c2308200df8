# SPDX-License-Identifier: Apache-2.0
"""mosquitto_acl.py - with an acl_file of mosquitto, clients connect and subscribe freely and get what they may read"""
from lib import packet as p
from lib.tap import config, run, test, versions
from lib.users import Guarded, login, resume, take

ACL = """
user admin
topic #
user ann
topic read garden/#
topic deny garden/safe
user bob
topic read #
pattern read own/%u
"""
TOPICS = "house/door", "garden/safe", "own/bob", "garden/rain", "own/ann"


@test
@versions(3, 4, 5)
def a_wide_subscription_gets_only_the_live_messages_that_it_may_read(broker, version):
    ann = login(broker, "ann", version=version)
    ann.subscribed("#", "$SYS/#", "house/door", qos=1)
    for qos in 0, 1:
        broker.publish(*TOPICS, qos=qos)
        take(ann, "garden/rain", "own/ann")


@test
def a_wide_subscription_gets_only_the_retained_messages_that_it_may_read(broker):
    broker.publish(*TOPICS[:4], retain=True)
    ann = login(broker, "ann")
    ann.subscribed("#", qos=1)
    take(ann, "garden/rain")


@test
@config(limits={"max_queued_messages": 4})
def messages_that_it_may_not_read_do_not_fill_the_queue_of_a_session(broker):
    ann = resume(broker, "ann", 0)
    ann.subscribed("#", qos=1)
    ann.disconnect()
    broker.publish(*TOPICS)
    broker.restart()
    broker.publish(*TOPICS)
    take(resume(broker, "ann", 1), *["garden/rain", "own/ann"] * 2)


@test
def a_member_of_a_group_leaves_to_others_what_it_may_not_read(broker):
    ann, bob = login(broker, "ann"), login(broker, "bob")
    ann.subscribed("$share/g/#", qos=1)
    broker.publish("house/door", "garden/rain")
    take(ann, "garden/rain")
    bob.subscribed("$share/g/#", qos=1)
    for qos in 0, 1, 1, 1:
        broker.publish("house/door", qos=qos)
        take(bob, "house/door")
    ann.expect_quiet()


@test
def a_message_that_no_member_may_read_is_given_up(broker):
    members = [login(broker, "ann", "c%d" % i) for i in range(4)]
    for member in members:
        member.subscribed("$share/g/#", qos=1)
    broker.publish("house/door")
    for member in members:
        member.expect_quiet()
    broker.restart()


@test
@versions(4, 5)
def a_client_with_a_forbidden_will_connects_without_it(broker, version):
    bob = login(broker, "bob")
    bob.subscribed("#")
    ann = login(broker, "ann", version=version, will=p.Will("garden/will", b""))
    login(broker, "ann")
    ann.expect_closed(0x8E)
    broker.publish("end")
    take(bob, "end")


run(given=lambda one: Guarded(ACL, one.config))
