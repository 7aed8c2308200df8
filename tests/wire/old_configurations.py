#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""old_configurations.py - reloads free the configurations that they replace, and nothing uses those any more"""
import os
import pathlib

from lib import packet as p
from lib.control import ask, with_control
from lib.daemon import Daemon, is_sanitized
from lib.secure import Authority
from lib.tap import run, test, within
from lib.users import Guarded, login, roles
from lib.web import add_http, call

os.environ["MALLOC_PERTURB_"] = "165"      # without a sanitizer, too, a freed text is another one
USE_ANOTHER_SERVER = 0x9C


def reload(broker, n):
    broker.write_settings()
    for _ in range(n):
        assert ask(broker, "reload")[0]["type"] == "reloaded"


@test
@within(240)
def memory_does_not_grow_with_the_number_of_reloads():
    """A hundred such configurations take over 20 MiB."""
    clients = [{"client_id": "%d-%s" % (i, "x" * 1000)} for i in range(150)]
    with with_control(Daemon({"limits": {"clients": clients}})) as broker:
        reload(broker, 10)
        before = broker.resident_kib()
        reload(broker, 10 if is_sanitized() else 100)
        growth = broker.resident_kib() - before
        assert is_sanitized() or growth < 8 * 1024, growth


@test
@within(240)
def what_an_early_reload_has_brought_still_works_after_later_ones():
    broker = with_control(Guarded(roles(ann=["#"])))
    add_http(broker)
    with Authority() as authority, broker:
        status, cert = pathlib.Path(broker.dir, "status"), authority.certificate("server")
        broker.settings.update(status_file=str(status), server_reference="elsewhere", response_information="to/%c",
                               limits={"clients": [{"user": "a*", "max_inflight": 7}], "groups": [{"name": "g*"}]})
        broker.settings["listeners"] += [{"address": "unix:" + broker.dir + "/a", "mount_point": "a/", "tls": cert,
                                          "websocket": {"path": "/mqtt", "origins": ["https://example.org"]}}]
        broker.settings["plugins"].append({"name": "export"})
        reload(broker, 1)
        ann = login(broker, "ann")
        ann.subscribed("$share/g/t", qos=1)
        reload(broker, 2)
        del broker.settings["plugins"][0]       # auth runs on, with the options of its last reload
        reload(broker, 5)

        other = login(broker, "ann", "other", properties={"request_response_information": 1})
        assert other.connack.properties["response_information"] == "to/other"
        other.published("t", b"job", 1)
        assert ann.expect(p.PUBLISH).payload == b"job"
        options = {line["option"]: line.get("value") for line in call(broker, "config")[1]["items"]}
        assert options["plugins.auth.acl"] == broker.auth["acl"], options
        assert status.read_text() == "ready\n"
        broker.stop()
        assert ann.expect(p.DISCONNECT).properties["server_reference"] == "elsewhere"
        assert not status.exists()


run()
