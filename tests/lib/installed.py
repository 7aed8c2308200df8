# SPDX-License-Identifier: Apache-2.0
"""installed.py - installs the broker into a folder of the test's own; the vibemq.pc there is told where that is"""
import os
import re
import shutil
import subprocess
import tempfile

from lib.daemon import BUILD, Daemon
from lib.tap import skip

SOURCE = os.environ.get("VMQ_TOP_SRCDIR", os.path.join(os.path.dirname(__file__), "..", ".."))


def make_variable(name):
    """A variable of the Makefile with which the broker was built."""
    with open(os.path.join(BUILD, "Makefile"), encoding="utf-8") as file:
        return re.search(r"^%s *= *(.*)$" % name, file.read(), re.M).group(1)


def call(*arguments, **environment):
    """Runs a program without the variables of the make that runs this test."""
    clean = {k: v for k, v in os.environ.items() if k not in ("MAKEFLAGS", "MAKELEVEL", "MFLAGS")}
    done = subprocess.run(arguments, env=dict(clean, **environment), text=True, check=False,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert done.returncode == 0, "%s\n%s" % (" ".join(arguments), done.stdout)
    return done.stdout


class Installed:
    """The broker in a folder of its own, and examples that are built and installed beside it."""

    def __enter__(self):
        for tool in ("make", "nm", "pkg-config"):
            if not shutil.which(tool):
                skip("there is no " + tool)
        self.dir = tempfile.mkdtemp(prefix="vibemq-")
        try:
            self.install()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        shutil.rmtree(self.dir, ignore_errors=True)

    def install(self):
        call("make", "-s", "-C", BUILD, "install", "DESTDIR=" + self.dir)
        self.vibemqd, config = self.find("vibemqd"), self.find("vibemq.pc")
        with open(config, encoding="utf-8") as file:
            moved = re.sub(r"^(\w+)=/", r"\1=%s/" % self.dir, file.read(), flags=re.M)
        with open(config, "w", encoding="utf-8") as file:
            file.write(moved)
        self.pkg_config_path = os.path.dirname(config)
        self.plugin_dir = self.tool("pkg-config", "--variable=plugindir", "vibemq").strip()

    def find(self, name):
        (found,) = [os.path.join(folder, name) for folder, _, files in os.walk(self.dir) if name in files]
        return found

    def tool(self, *arguments):
        path = os.pathsep.join(filter(None, [self.pkg_config_path, os.environ.get("PKG_CONFIG_PATH")]))
        return call(*arguments, PKG_CONFIG_PATH=path)

    def make(self, *goals, example="hello"):
        source = shutil.copytree(os.path.join(SOURCE, "contrib", example), os.path.join(self.dir, example))
        os.chmod(source, 0o755)    # it may be read-only in a tarball
        return self.tool("make", "-C", source, "CC=" + make_variable("CC"),
                         "SANITIZE=" + make_variable("SANITIZE"), "CFLAGS=-g -O2 -Werror", *goals)

    def daemon(self, **options):
        return self.equip(Daemon({"plugins": [dict({"name": "hello"}, **options)]}))

    def equip(self, broker):
        broker.binary, broker.plugin_dir = self.vibemqd, self.plugin_dir
        return broker
