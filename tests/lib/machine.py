# SPDX-License-Identifier: Apache-2.0
"""machine.py - what some machines do not allow, such as an unprivileged container

Each function tries the thing itself: being root, or having a kernel with IPv6, does not say that it works.
The runner accepts a skip with one of these reasons, except in CI.
"""
import functools
import os
import socket
import subprocess

from lib.tap import skip

NO_IPV6 = "this machine has no IPv6 on its loopback interface"
NO_NAMESPACES = "this machine does not allow network and mount namespaces"
NO_FIXED_ADDRESSES = "this machine does not allow turning off address randomisation"
NO_SCHEDULER = "this machine does not allow choosing a scheduler"
REASONS = (NO_IPV6, NO_NAMESPACES, NO_FIXED_ADDRESSES, NO_SCHEDULER)


def has_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


def need_ipv6():
    if not has_ipv6():
        skip(NO_IPV6)


def unshare(*options):
    """The words that run a command in new namespaces, where it is root."""
    return ["unshare", *options] + ([] if os.geteuid() == 0 else ["--map-root-user"])


@functools.cache
def has_namespaces():
    """AppArmor may allow a namespace, and then forbid every change in it."""
    probe = unshare("--mount", "--net") + ["sh", "-c", "ip link set lo up && mount -t tmpfs none /tmp"]
    try:
        return subprocess.run(probe, capture_output=True, check=False).returncode == 0
    except OSError:
        return False


def need_namespaces():
    if not has_namespaces():
        skip(NO_NAMESPACES)
