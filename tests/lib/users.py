# SPDX-License-Identifier: Apache-2.0
"""users.py - a daemon whose users and rights a test changes"""
import base64
import hashlib
import os

from lib.daemon import Daemon

PASSWORD = "secret"
LASTING = {"session_expiry_interval": 1000}
SALT = b"0123456789ab"
HASH = "$6$%s$%s" % (base64.b64encode(SALT).decode(),
                     base64.b64encode(hashlib.sha512(PASSWORD.encode() + SALT).digest()).decode())


def write(daemon, name, text):
    path = os.path.join(daemon.dir, name)
    with open(path, "w", encoding="utf-8", opener=lambda file, flags: os.open(file, flags, 0o600)) as file:
        file.write(text)
    return path


def write_users(daemon, *names):
    return write(daemon, "passwd", "".join("%s:%s\n" % (name, HASH) for name in names))


def roles(**filters):
    """A file of roles in which each user may publish and subscribe to its list of filters."""
    return "roles:\n%susers:\n%s" % (
        "".join("  - {name: %s, publish: %r, subscribe: %r}\n" % (user, own, own) for user, own in filters.items()),
        "".join("  - {name: %s, roles: [%s]}\n" % (user, user) for user in filters))


def login(daemon, user, client_id=None, version=5, **how):
    return daemon.client(user if client_id is None else client_id, version, username=user, password=PASSWORD, **how)


def resume(daemon, user, present, client_id=None, **how):
    """Connects with a session that outlives the connection."""
    return login(daemon, user, client_id, clean=False, properties=LASTING, session_present=present, **how)


class Guarded(Daemon):
    """Has the users admin, ann and bob, and a journal. `options` are those of the plugin auth."""

    def __init__(self, acl, settings=None, **options):
        super().__init__(settings)
        self.auth = {"name": "auth", "users": write_users(self, "admin", "ann", "bob"), "acl": write(self, "acl", acl),
                     **options}
        self.settings["plugins"] = [self.auth, {"name": "persist", "path": os.path.join(self.dir, "journal"),
                                                "file_size": "128KiB"}]

    def change_acl(self, acl):
        write(self, "acl", acl)
        self.reload()

    def change_users(self, *names):
        write_users(self, *names)
        self.reload()

    def restart(self):
        self.stop()
        self.start()

    def publish(self, *topics, qos=1, retain=False):
        """The user admin publishes each topic as its payload."""
        admin = login(self, "admin", "")
        for topic in topics:
            admin.published(topic, topic.encode(), qos, retain=retain)
        admin.disconnect()


def take(client, *topics):
    """The client gets these messages of Guarded.publish(), and nothing else."""
    packets = [client.expect_publish(topic, topic.encode()) for topic in topics]
    for packet in packets:
        client.acknowledged(packet)
    client.expect_quiet()
