#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""installing.py - `make install` and `make uninstall` leave the operator's configuration alone

The test runs only the rules of etc/local.mk, because a whole installation would link the programs again.
"""
import os
import pathlib
import re
import subprocess
import tempfile

from lib.daemon import BUILD, Daemon
from lib.tap import run, test

TOP = pathlib.Path(os.environ["VMQ_TOP_SRCDIR"])
SHIPPED = (TOP / "etc/vibemqd.yaml").read_bytes()
PERSIST = "conf.d/persist.yaml"


def make(root, target, *variables):
    """Returns the path of the configuration. With -o, make does not renew the Makefile under other tests."""
    subprocess.run(["make", "-s", "-C", BUILD, "-o", "Makefile", "DESTDIR=" + root, "sysconfdir=/etc", *variables,
                    target],
                   env=dict(os.environ, MAKEFLAGS=""), stdout=subprocess.DEVNULL, check=True)
    return pathlib.Path(root, "etc/vibemq/vibemqd.yaml")


@test
def an_unchanged_file_comes_and_goes(root):
    file = make(root, "install-data-local")
    assert file.read_bytes() == SHIPPED and file.stat().st_mode & 0o777 == 0o644
    for _ in range(2):
        assert not os.listdir(make(root, "uninstall-local").parent)


@test
def a_first_installation_keeps_messages_over_a_restart(root):
    make(root, "install-data-local", "DESTDIR=", "sysconfdir=" + root + "/etc", "localstatedir=" + root + "/var",
         "systemdsystemunitdir=")
    file = pathlib.Path(root, "etc/vibemq/vibemqd.yaml")
    file.write_text("listeners: [{address: '127.0.0.1:0'}]\n")
    broker = Daemon()
    broker.write_settings = lambda: str(file)
    with broker:
        broker.client("writer").published("lamp", b"on", 1, retain=True)
        broker.stop()
        reader = broker.start().client("reader")
        reader.subscribed("lamp")
        reader.expect_publish("lamp", b"on")
    assert os.listdir(root + "/var/lib/vibemq")


@test
def with_the_unit_the_data_is_in_the_folder_that_systemd_makes(root):
    persist = make(root, "install-data-local", "systemdsystemunitdir=/lib/systemd/system").parent / PERSIST
    assert persist.read_bytes() == (TOP / "contrib/debian/persist.yaml").read_bytes()
    assert persist.stat().st_mode & 0o777 == 0o644 and os.listdir(root) == ["etc"]


@test
def an_existing_configuration_neither_gains_nor_loses_persist(root):
    file = make(root, "install-data-local")
    persist, own = file.parent / PERSIST, file.parent / "conf.d/own.yaml"
    own.write_text("workers: 3\n")
    assert not make(root, "uninstall-local").exists() and persist.exists()
    persist.unlink()
    assert make(root, "install-data-local").exists() and not persist.exists()
    own.unlink()
    assert make(root, "install-data-local").exists() and not persist.exists()


@test
def the_images_and_the_packages_leave_that_file_out(_):
    assert "rm -r etc/vibemq/conf.d" in (TOP / "contrib/docker/Dockerfile").read_text()
    assert "etc/vibemq/" + PERSIST in (TOP / "contrib/debian/not-installed").read_text().split()


@test
def an_edited_or_empty_file_stays_with_its_mode(root):
    file = make(root, "install-data-local")
    file.chmod(0o600)
    for content in SHIPPED + b"workers: 3\n", b"":
        file.write_bytes(content)
        for target in "install-data-local", "uninstall-local":
            assert make(root, target).read_bytes() == content and file.stat().st_mode & 0o777 == 0o600


@test
def a_link_stays_even_if_its_file_is_missing(root):
    link, file = make(root, "installdirs-local"), pathlib.Path(root, "elsewhere")
    link.symlink_to(file)
    assert make(root, "install-data-local").is_symlink() and not file.exists()
    file.write_bytes(SHIPPED)
    assert make(root, "uninstall-local").is_symlink()


@test
def no_other_rule_installs_into_the_folder_of_the_configuration(_):
    makefile = pathlib.Path(BUILD, "Makefile").read_text(encoding="utf-8")
    folders = re.findall(r"(?m)^(\w+)dir = \$[({](?:sys)?confdir[)}]", makefile) + ["sysconf"]
    assert "conf" in folders
    assert not re.findall(r"(?m)^(?:dist_|nodist_|nobase_)*(?:%s)_[A-Z]+ =.*" % "|".join(folders), makefile)


run(given=lambda _: tempfile.TemporaryDirectory(prefix="vibemq- "))
