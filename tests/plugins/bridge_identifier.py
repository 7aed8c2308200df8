# SPDX-License-Identifier: Apache-2.0
"""bridge_identifier.py - a bridge needs client_id, and the error names the value that earlier versions have used"""
import contextlib
import json
import os
import socket
import subprocess

from lib.bridges import Site
from lib.control import vibemqctl
from lib.tap import PATIENCE, run, test

EX_CONFIG = 78
TOPIC = {"in": "commands/#"}


def refusal(site, *arguments):
    done = subprocess.run([site.binary, "-c", site.write_settings(), *arguments], capture_output=True, text=True,
                          env=dict(os.environ, VMQ_PLUGIN_DIR=site.plugin_dir), timeout=60 * PATIENCE, check=False)
    assert done.returncode == EX_CONFIG, done.stderr
    return done.stderr.splitlines()[-1]


@test
def the_check_and_the_start_name_the_former_default():
    for options, first in ({}, socket.gethostname()), ({"username": "anna"}, "anna"):
        with contextlib.closing(Site(1, TOPIC, **options)) as site:
            del site.remote["client_id"]
            for arguments in ["--check-config"], []:
                assert 'client_id: "%s.far"' % first in refusal(site, *arguments)


@test
def a_reload_needs_it_too():
    with Site(1, TOPIC) as site:
        del site.remote["client_id"]
        site.write_settings()
        assert "needs a client_id" in vibemqctl(site, "reload", status=1)


@test
def a_new_container_is_told_the_host_name_in_its_journal():
    lines = [{"type": "message", "message": 1, "topic": "$bridge/host/far", "payload": "8c33bb8253af"},
             {"type": "retained", "message": 1, "stamp": 1}]
    with contextlib.closing(Site(1, TOPIC)) as site:
        journal = os.path.join(site.dir, "data")
        os.mkdir(journal, 0o700)
        subprocess.run([os.path.join(os.environ["VMQ_TOP_BUILDDIR"], "vibemq-journal"), "load", journal], check=True,
                       input="".join(json.dumps(line) + "\n" for line in lines), text=True)
        site.settings["plugins"].append({"name": "persist", "path": journal, "file_size": "64KiB"})
        del site.remote["client_id"]
        for _ in range(2):
            assert 'client_id: "8c33bb8253af.far"' in refusal(site)


run()
