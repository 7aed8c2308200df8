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

from lib.daemon import BUILD
from lib.tap import run, test

TOP = pathlib.Path(os.environ["VMQ_TOP_SRCDIR"])
SHIPPED = (TOP / "etc/vibemqd.yaml").read_bytes()


def make(root, target):
    """Returns the path of the configuration. With -o, make does not renew the Makefile under other tests."""
    subprocess.run(["make", "-s", "-C", BUILD, "-o", "Makefile", "DESTDIR=" + root, "sysconfdir=/etc", target],
                   env=dict(os.environ, MAKEFLAGS=""), stdout=subprocess.DEVNULL, check=True)
    return pathlib.Path(root, "etc/vibemq/vibemqd.yaml")


@test
def an_unchanged_file_comes_and_goes(root):
    file = make(root, "install-data-local")
    assert file.read_bytes() == SHIPPED and file.stat().st_mode & 0o777 == 0o644
    for _ in range(2):
        assert not make(root, "uninstall-local").exists()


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
