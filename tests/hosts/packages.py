# SPDX-License-Identifier: Apache-2.0
"""packages.py - installs the Debian packages on a host, as the README says, and asks their service"""
import os
import re
from pathlib import Path

from hosts.host import TOP, Host, call

README = (TOP / "README.md").read_text()
PACKAGES = {"build/deb": os.environ["VMQ_DEBS"], "old": os.environ.get("VMQ_OLD_DEBS")}


def from_readme(pattern):
    found = re.search(pattern, README)
    assert found, "README.md has nothing like " + pattern
    return found[1]


def host_with_packages(stack, name):
    """It has their files in the folders that PACKAGES names, and is not booted yet."""
    host = Host(stack, name)
    for folder, source in PACKAGES.items():
        if source:
            call("install", "-D", "-t", host.root / "root" / folder, *Path(source).glob("*.deb"))
    return host


def install_command(folder="build/deb"):
    """Over the same version, dpkg takes all the steps of an upgrade."""
    return from_readme(r"    (apt install .*)").replace("build/deb", folder) + " --yes --reinstall --allow-downgrades"


def install(host, folder="build/deb"):
    return host.run(install_command(folder))


def main_process(host):
    return host.run("systemctl -q is-active vibemqd; systemctl show --value -p MainPID vibemqd")


def await_sound(hosts):
    for host in hosts:
        host.await_success("systemctl is-active vibemqd; vibemqctl health; vibemqctl cluster | grep 'survives  *yes'")
