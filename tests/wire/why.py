#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""why.py - what the command why says is what happens to a message"""
from lib import packet as p
from lib.control import ask, vibemqctl, with_control
from lib.tap import config, run, test
from lib.users import Guarded, login, resume, roles

NO_LOCAL, NOT_AUTHORIZED = 4, 0x87


def given(one):
    return with_control(Guarded(roles(admin=["#", "$SYS/#"], ann=["a/#"], bob=["b/#"]), one.config))


def why(broker, topic, to, source=None, **more):
    """The result, and all that is said."""
    lines = ask(broker, "why", topic=topic, to=to, **more, **({"from": source} if source else {}))
    assert lines[-1]["check"] == "result", lines
    return lines[-1]["result"], "\n".join(line["detail"] for line in lines)


def expect(answer, result, text):
    assert answer[0] == result and text in answer[1], answer


@test
def the_rights_of_the_publisher_count(broker):
    reader, ann, bob = login(broker, "admin"), login(broker, "ann"), resume(broker, "bob", 0)
    reader.subscribed("#")
    expect(why(broker, "a/x", "admin", "ann"), "good", "sent at once")
    ann.published("a/x", b"", 1)
    reader.expect_publish("a/x")
    expect(why(broker, "a/x", "admin", "bob"), "bad", "may not publish to a/x")
    bob.publish("a/x", b"", 1)
    bob.expect(p.PUBACK, reason=NOT_AUTHORIZED)
    bob.disconnect()
    expect(why(broker, "a/x", "admin", "bob"), "bad", "may not publish to a/x")
    expect(why(broker, "b/x", "admin", "bob"), "good", "sent at once")
    expect(why(broker, "a/x", "admin", "gone"), "maybe", "--user")
    expect(why(broker, "a/x", "admin", "gone", user="ann"), "good", "sent at once")
    expect(why(broker, "a/x", "admin", "gone", user="bob"), "bad", "may not publish")
    assert "needs --from" in ask(broker, "why", topic="a", to="admin", user="ann")[0]["error"]
    assert [line["allowed"] for line in ask(broker, "may-publish", topic="b/x", client="ann")] == [False]


@test
def qos_0_is_not_kept_for_a_client_that_is_away(broker):
    ann = resume(broker, "ann", 0)
    ann.subscribed("a/#", qos=1)
    ann.disconnect()
    broker.await_idle()
    expect(why(broker, "a/x", "ann"), "maybe", "lost if it is published with QoS 0")
    expect(why(broker, "a/x", "ann", qos=0), "bad", "not kept")
    expect(why(broker, "a/x", "ann", qos=1), "good", "queued until the client connects")
    assert "not 0, 1 or 2" in ask(broker, "why", topic="a", to="ann", qos=3)[0]["error"]
    assert "not kept" in vibemqctl(broker, "why", "a/x", "--to", "ann", "--qos", "0")
    assert "would not get" in vibemqctl(broker, "why", "a/x", "--to", "ann", "--qos", "0", "--check", status=1)
    vibemqctl(broker, "why", "a/x", "--to", "ann", "--qos", "1", "--check")
    broker.reload(limits={"queue_qos0": True})
    expect(why(broker, "a/x", "ann"), "good", "queued until the client connects")


@test
def wildcards_leave_out_sys_and_no_local_leaves_out_own_messages(broker):
    admin = login(broker, "admin")
    admin.subscribed(("#", NO_LOCAL))
    expect(why(broker, "$SYS/broker/version", "admin"), "bad", "subscribe to $SYS/#")
    expect(why(broker, "x", "admin", "admin"), "bad", "No Local")
    admin.subscribed("$SYS/mine")
    expect(why(broker, "$SYS/mine", "admin"), "good", "sent at once")
    expect(why(broker, "$SYS/mine", "admin", "admin"), "bad", "only the broker publishes")


@test
@config(listeners=[{"address": "127.0.0.1:0"}, {"address": "127.0.0.1:0", "mount_point": "t/"}])
def mount_points_are_named(broker):
    inside, outside = login(broker, "admin", "inside", at=1), login(broker, "admin", "outside")
    inside.subscribed("#")
    expect(why(broker, "x", "inside"), "good", "this is t/x for publishers at other listeners")
    expect(why(broker, "$SYS/x", "inside"), "bad", "$SYS is not among them")
    expect(why(broker, "x", "inside", "outside"), "bad", "only sees topics below t/")
    expect(why(broker, "t/x", "inside", "outside"), "good", "sees t/x as x")
    outside.published("x", b"", 1)
    outside.published("t/x", b"1", 1)
    inside.expect_publish("x", b"1")
    outside.subscribed("x")
    expect(why(broker, "x", "outside", "inside"), "bad", "may publish to t/x")


@test
def members_of_a_group_take_turns_and_those_that_are_away_get_nothing(broker):
    first, second = resume(broker, "ann", 0, "first"), login(broker, "ann", "second")
    first.subscribed("$share/g/a/x", qos=1)
    expect(why(broker, "a/x", "first"), "good", "sent at once")
    second.subscribed("$share/g/a/x", qos=1)
    expect(why(broker, "a/x", "first"), "maybe", "in turn")
    first.disconnect()
    broker.await_idle()
    expect(why(broker, "a/x", "first"), "bad", "a member of the group that is connected")
    expect(why(broker, "a/x", "second"), "good", "sent at once")
    broker.publish("a/x", "a/x")
    assert [second.expect(p.PUBLISH).topic for _ in range(2)] == ["a/x"] * 2


run(given)
