# SPDX-License-Identifier: Apache-2.0
"""ipv6.py - one configuration for pods of both families"""
import ctypes
import errno
import os
import re
import socket

from lib.cluster import Node, await_interest, await_mesh, await_settled, free_port
from lib.daemon import Daemon, die_with_parent
from lib.machine import need_ipv6
from lib.mqtt import Conversation
from lib.tap import run, test


def pod(i, seeds):
    gossip, peer = free_port(socket.SOCK_DGRAM), free_port(socket.SOCK_STREAM)
    return Node(i, seeds, gossip_addr="0.0.0.0:%d" % gossip, gossip_advertise_addr="${POD_IP}:%d" % gossip,
                peer_addr="0.0.0.0:%d" % peer, peer_advertise_addr="${POD_IP}:%d" % peer)


@test
def nodes_that_advertise_an_ipv6_address_from_a_variable_form_a_cluster():
    need_ipv6()
    os.environ["POD_IP"] = "::1"
    with pod(1, ()) as first, pod(2, [first.options["gossip_advertise_addr"]]) as second:
        await_mesh([first, second])
        await_settled(second)
        reader = first.client("reader")
        reader.subscribed("a")
        await_interest(second.client("writer"), "a", b"over IPv6")
        reader.expect_publish("a", b"over IPv6")


def forbid_ipv6():
    """From now on socket(AF_INET6) fails as with a kernel that was started with ipv6.disable=1."""
    allow, fail, is_equal = 0x7FFF0000, 0x00050000, 4
    seccomp = ctypes.CDLL("libseccomp.so.2")
    seccomp.seccomp_init.restype = ctypes.c_void_p
    rules = ctypes.c_void_p(seccomp.seccomp_init(allow))
    first_argument = (ctypes.c_uint64 * 3)(is_equal << 32, socket.AF_INET6, 0)
    assert seccomp.seccomp_rule_add_array(rules, fail | errno.EAFNOSUPPORT,
                                          seccomp.seccomp_syscall_resolve_name(b"socket"), 1, first_argument) == 0
    assert seccomp.seccomp_load(rules) == 0
    die_with_parent()


@test
def without_ipv6_in_the_kernel_all_addresses_are_those_of_ipv4():
    broker = Daemon({"listeners": [{"address": "[::]:0", "allow_anonymous": True}]})
    try:
        broker.spawn(prepare=forbid_ipv6).await_ready()
        port = re.search(r"listening on 0\.0\.0\.0:(\d+)", broker.log())[1]
        Conversation(("127.0.0.1", int(port))).connected("c").drop()
        broker.stop()
    finally:
        broker.close()


run()
