#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""configurations.py - the configurations of the last release are accepted after the upgrade steps of NEWS"""
import os
import re
import socket
import subprocess

import yaml

from lib import cluster
from lib.daemon import Daemon, shadow
from lib.secure import Authority
from lib.tap import PATIENCE, Test, run, test, tests, within
from released.releases import LAST, SOURCE, for_releases, path
from released.settings import (FILES, each_variant, fill_in, make_files, read, read_upgraded, unpack_upgraded, variants,
                               write)
from released.steps import EDITS, STEPS, assert_listed

CHECK = ["--check-config", *(["--user", "root"] if os.getuid() == 0 else [])]
NOBODY = cluster.peer_address(2)    # the address of other servers; a check does not connect


def find_steps(news):
    """The titles of the bullets below "Before you upgrade" in the first section: "  * Title. Explanation"."""
    section = re.split(r"(?m)^vibemq \d.*", news)[1]
    steps = section.partition("\n  Before you upgrade\n")[2]
    # A heading, such as "  Changed behaviour", is a short line after an empty one; see contrib/manual/build.
    steps = re.split(r"(?m)\n\n  [A-Z].{,60}[^.:\n]$", steps)[0]
    return re.findall(r"(?m)^  \* (.*?)(?:\. |\.?$)", steps.replace("\n    ", " "))


@test
def the_list_has_exactly_the_upgrade_steps_of_news(_):
    sample = ("vibemq 2.0, today\n\n  Before you upgrade\n  * Set a.b. Then c.\n\n  Some text:\n  * A long\n"
              "    title.\n\n  New\n  * No step.\n\nvibemq 1.0, earlier\n\n  Before you upgrade\n  * Old.\n")
    assert find_steps(sample) == ["Set a.b", "A long title"]
    titles = find_steps(read(os.path.join(SOURCE, "NEWS")))
    assert sorted(titles) == sorted(STEPS), "NEWS and upgrade-steps.yaml differ in %s" % (set(titles) ^ set(STEPS))


@for_releases("options.yaml")
def the_broker_runs_with_every_option(authority, release):
    make_files(authority, release)
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))       # it does not listen
        text = read_upgraded(release, "options.yaml")
        if shadow() > 1:    # the thread sanitizer crashes in the C11 threads of librdkafka
            text = re.sub(r".*- \{kafka: .*\n", "", text)
        each_variant(authority, text, "%s:%d" % closed.getsockname())


def check(authority, file):
    """Returns the error if --check-config refuses the file, and otherwise an empty text."""
    done = subprocess.run([Daemon.binary, *CHECK, "-c", file],
                          env=dict(os.environ, VMQ_PLUGIN_DIR=Daemon.plugin_dir, STATE_DIRECTORY=authority.dir,
                                   VIBEMQ_ALLOW_ANONYMOUS="true"),      # the image does not start without it
                          capture_output=True, text=True, timeout=60 * PATIENCE, check=False)
    assert done.returncode in (0, os.EX_CONFIG), (read(file), done.stderr)
    return done.stderr if done.returncode != 0 else ""


def check_shipped(authority, release, name, without=None):
    """Checks a file of source.tar.xz, with the files of the Debian packages in conf.d."""
    for one in unpack_upgraded(authority, release, without):
        if one.startswith("contrib/debian/"):
            write(authority.path("etc/conf.d/" + os.path.basename(one)), read(authority.path("source/" + one)))
    file = authority.path("source/" + name)
    is_acl = name.endswith("acl.yaml")
    text = "plugins: [{name: auth, users: /etc/vibemq/passwd, acl: '%s'}]\n" % file if is_acl else read(file)
    # Files, seeds and ports become those of this test. 0.0.0.0 stays, as the broker demands more of such an address.
    text = re.sub(r"/etc/vibemq|/run/secrets/vibemq", authority.dir, text)
    text = re.sub(r"\bnode\d:7946", cluster.gossip_address(1), text)
    text = re.sub(r"\b0\.0\.0\.0:\d+", lambda _: "0.0.0.0:%d" % cluster.free_port(socket.SOCK_STREAM), text)
    return check(authority, write(authority.path("etc/vibemqd.yaml"), text))


@for_releases("source.tar.xz")
def the_configurations_that_came_with_it_are_valid(authority, release):
    make_files(authority, release)
    names = unpack_upgraded(authority, release)
    errors = {name: check_shipped(authority, release, name) for name in names}
    assert len(names) >= 4 and not any(errors.values()), errors


def check_coordinators(authority, release, without=None):
    errors = ""
    text = fill_in(authority, read_upgraded(release, "coordinators.yaml", without), NOBODY)
    for name, section in yaml.safe_load(text).items():
        node = cluster.Node(1, secret_file=authority.path("cluster.secret"), coordinator=name, **{name: section})
        try:
            errors += check(authority, node.write_settings())
        finally:
            node.close()
    return errors


@for_releases("coordinators.yaml")
def the_options_of_each_coordinator_are_valid(authority, release):
    make_files(authority, release)
    errors = check_coordinators(authority, release)
    assert not errors, errors


def check_any(authority, name, without=None):
    if "/" in name:
        return check_shipped(authority, LAST, name, without)
    if name == "coordinators.yaml":
        return check_coordinators(authority, LAST, without)
    text = fill_in(authority, read_upgraded(LAST, name, without), NOBODY)
    return "".join(check(authority, write(authority.path("variant.yaml"), one)) for one in variants(text))


@within(90)
def a_configuration_is_refused_without_the_edit(authority, edit):
    make_files(authority, LAST)
    for name, text in FILES.items():
        write(authority.path(name), text)
    errors = check_any(authority, edit.file)
    assert not errors, errors
    assert check_any(authority, edit.file, without=edit), "the configuration needs no %s" % (edit,)


tests.extend(Test(a_configuration_is_refused_without_the_edit, (edit,), " %d (%s: %s)" % (i, edit.file, edit.title))
             for i, edit in enumerate(EDITS, 1))


def typed_keys(values, above=""):
    for key, value in values.items():
        yield above + key, type(value)
        if isinstance(value, dict):
            yield from typed_keys(value, above + key + ".")


@for_releases("values.yaml")
def the_chart_has_every_value_with_the_same_type(_, release):
    then, now = (set(typed_keys(yaml.safe_load(read(name)))) for name in (
        path(release, "values.yaml"), os.path.join(SOURCE, "contrib", "helm", "vibemq", "values.yaml")))
    assert then
    assert_listed("values.yaml", {key for key, _ in then - now})


run(given=lambda _: Authority())
