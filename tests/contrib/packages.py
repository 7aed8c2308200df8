#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""packages.py - the Debian packages leave the user's files and another broker's port alone"""
import os
import pathlib
import socket
import subprocess
import tempfile

from lib.tap import run, test
from released.releases import SOURCE, unpack

DEBIAN = pathlib.Path(SOURCE, "contrib", "debian")


@test
def the_conffiles_are_those_of_0_4_0(folder):
    """If a package changes a file that the user has edited, dpkg stops the upgrade with a question."""
    source = pathlib.Path(unpack("5979615", "source.tar.xz", folder))
    released = {"etc/vibemq/conf.d/" + file.name: file for file in source.glob("contrib/debian/*.yaml")}
    released["etc/vibemq/vibemqd.yaml"] = source / "etc/vibemqd.yaml"
    entries = [line.split() for file in DEBIAN.glob("*.install") for line in file.read_text().splitlines()]
    shipped = {os.path.join(entry[-1], os.path.basename(entry[0])): DEBIAN.parent / entry[0]
               for entry in entries if entry[-1].startswith("etc")}
    assert shipped.keys() == released.keys()
    for name, file in shipped.items():
        assert file.read_bytes() == released[name].read_bytes(), "%s must not change" % file
    assert "etc/vibemqd.yaml" in (DEBIAN / "vibemqd.examples").read_text().split()


def configure(folder, port, old_version=""):
    """Runs postinst for another port, with programs that only print their calls. Returns the output."""
    for name in "chgrp", "deb-systemd-helper":
        program = pathlib.Path(folder, name)
        program.write_text('#!/bin/sh\necho %s "$@" >&2\n' % name)
        program.chmod(0o755)
    script = (DEBIAN / "vibemqd.postinst").read_text().replace("port=1883", "port=%d" % port)
    return subprocess.check_output(
        ["sh", "-c", script.replace("#DEBHELPER#", "echo debhelper"), "postinst", "configure", old_version],
        env=dict(os.environ, PATH=folder + ":" + os.environ["PATH"]), stderr=subprocess.STDOUT, text=True)


@test
def only_a_first_installation_beside_a_listener_leaves_the_service_disabled(folder):
    with socket.socket() as other:
        other.bind(("127.0.0.1", 0))
        port = other.getsockname()[1]
        assert configure(folder, port).startswith("debhelper\n")
        other.listen()
        before, _ = configure(folder, port).split("debhelper\n")
        assert before.startswith("deb-systemd-helper update-state vibemqd.service\n"), before
        assert "port %d" % port in before and "systemctl enable --now vibemqd" in before, before
        assert configure(folder, port, "0.4.0-1") == "debhelper\n"
        with socket.create_connection(other.getsockname()), other.accept()[0]:
            other.close()
            assert configure(folder, port).startswith("debhelper\n")


run(given=lambda _: tempfile.TemporaryDirectory(prefix="vibemq-"))
