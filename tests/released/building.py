#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""building.py - the broker builds and runs without the optional libraries"""
import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import tempfile

from lib.daemon import BUILD, Daemon
from lib.exports import Exporter, Hook
from lib.tap import run, test, within
from lib.users import login, write_users
from lib.wait import wait_until
from released.releases import SOURCE

# For each --with-NAME: the library, the feature that needs it, and an export that uses the feature.
OPTIONAL = {"postgresql": ("libpq", "the driver postgresql", {"postgresql": "127.0.0.1:1"}),
            "kafka": ("librdkafka", "the driver kafka", {"kafka": "127.0.0.1:1"}),
            "sqlite": ("SQLite", "the option select", {"webhook": "http://127.0.0.1:1/", "select": "SELECT 1 AS a"})}
PKG_CONFIG = """#!/bin/sh
for word; do
    case ${word%% *} in
    -* | [0-9]*) ;;
    glib-2.0 | yaml-0.1 | libzstd | libisal | json-glib-1.0 | libcrypto | libssl | libcurl | libcrypt | libargon2) ;;
    *) exit 1 ;;
    esac
done
exec pkg-config "$@"
"""


def call(folder, *words, status=0):
    done = subprocess.run(words, cwd=folder, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False,
                          env=dict(os.environ, MAKEFLAGS="", CONFIG_SHELL="/bin/sh"))
    assert done.returncode == status, done.stdout[-4000:]
    return done.stdout


def configure(folder, *words, status=0):
    werror = ["--enable-werror"] if " -Werror" in pathlib.Path(BUILD, "Makefile").read_text() else []
    return call(folder, "/bin/sh", "source/configure", "-q", "-C", *werror, "--disable-dependency-tracking",
                "CFLAGS=-O0", "PKG_CONFIG=%s/pkg-config" % folder, *words, status=status)


def check_auth_without_libpq(folder):
    assert "libpq" not in call(folder, "readelf", "-d", ".libs/auth.so")
    source = {"postgresql": {"url": "postgresql://127.0.0.1:1/a", "login_query": "SELECT 'a' AS password_hash"}}
    with contextlib.closing(Daemon({"plugins": [{"name": "auth", "sources": [source]}]})) as broker:
        broker.plugin_dir = os.path.join(folder, ".libs")
        assert broker.spawn().wait_exit() == os.EX_CONFIG
        assert broker.logged("lacks the source postgresql: install libpq 14"), broker.log()
    broker = Daemon()
    broker.settings["plugins"] = [{"name": "auth", "users": write_users(broker, "ann")}]
    broker.plugin_dir = os.path.join(folder, ".libs")
    with broker:
        login(broker, "ann")


@test
@within(600)
def features_without_their_library_are_left_out_unless_they_are_demanded(folder):
    for name, (library, _, _) in OPTIONAL.items():
        said = configure(folder, "--with-" + name, status=1)
        assert "error: --with-%s needs %s" % (name, library) in said, said
    said = configure(folder)
    call(folder, "make", "-s", "--assume-old=Makefile", "--assume-old=config.h", "export.la", "auth.la")
    plugin = os.path.join(folder, ".libs", "export.so")
    for name, (library, feature, options) in OPTIONAL.items():
        assert re.search("%s .* without %s" % (library, feature), said), said
        assert library.lower() not in call(folder, "readelf", "-d", plugin)
        with contextlib.closing(Exporter(**options)) as broker:
            broker.plugin_dir = os.path.dirname(plugin)
            assert broker.spawn().wait_exit() == os.EX_CONFIG
            assert broker.logged("(?i)%s.*--with-%s" % (library, name)), broker.log()
    with Hook() as hook:
        broker = Exporter(webhook=hook.url)
        broker.exports.append({"name": "copies", "topics": ["b"], "republish": "a"})
        broker.export["topics"] = ["a"]
        broker.plugin_dir = os.path.dirname(plugin)
        with broker:
            wait_until(lambda: broker.logged("broker: ready"), 25, broker.log)
            broker.send(b"text", topic="b")
            wait_until(lambda: hook.payloads() == ["text"], 25, broker.log)
    assert re.search("libpq 14 .* without the source postgresql", said), said
    check_auth_without_libpq(folder)


@contextlib.contextmanager
def with_sources(_):
    """They are copied, because configure refuses a source tree that is a build tree, too."""
    with tempfile.TemporaryDirectory(prefix="vibemq-") as folder:
        for name in "build-aux", "include", "plugins", "src":
            shutil.copytree(os.path.join(SOURCE, name), os.path.join(folder, "source", name),
                            ignore=shutil.ignore_patterns(".*", "*.o", "*.lo"))
        for name in "configure", "config.h.in", "Makefile.in", "vibemq.pc.in":
            shutil.copy(os.path.join(SOURCE, name), os.path.join(folder, "source"))
        pathlib.Path(folder, "pkg-config").write_text(PKG_CONFIG)
        pathlib.Path(folder, "pkg-config").chmod(0o755)
        yield folder


run(given=with_sources)
