# SPDX-License-Identifier: Apache-2.0
"""acl.py - an ACL file for the auth plugin, with one role for all clients; a test chooses what they may publish"""
import os

TEXT = """roles:
  - name: everybody
    publish: ["%s"]
    subscribe: ["%s", "$$SYS/#", "$$sparkplug/#"]
anonymous: [everybody]
"""


def plugin(daemon, subscribe="#"):
    """The section of `plugins:` for a daemon. Clients may publish everything at first."""
    write(daemon, "#", subscribe)
    return {"name": "auth", "allow_anonymous": True, "acl": path(daemon)}


def path(daemon):
    return os.path.join(daemon.dir, "acl.yaml")


def write(daemon, publish, subscribe="#"):
    with open(path(daemon), "w", encoding="utf-8") as file:
        file.write(TEXT % (publish, subscribe))


def allow(daemon, publish):
    """Allows publishing to topics that match this filter, and to no others."""
    write(daemon, publish)
    daemon.reload()
