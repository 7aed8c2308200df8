# SPDX-License-Identifier: Apache-2.0
"""bridge_identifier.py - a bridge warns if its client identifier will be another one in the next container"""
import pathlib

from lib.bridges import Site
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.machine import need_namespaces, unshare
from lib.tap import run, test

MADE_UP = "8c33bb8253af"


def connect(centre, host_name, **options):
    """Returns the identifier of a bridge on a host with this name, and its warnings about client_id."""
    need_namespaces()
    site = Site(centre.addresses[0][1], {"in": "commands/#"}, **options)
    script = pathlib.Path(site.dir, "on-host")
    script.write_text("""#!/bin/sh\nexec %s sh -c 'hostname %s && exec "$@"' - %s "$@"\n"""
                      % (" ".join(unshare("--uts")), host_name, site.binary))
    script.chmod(0o755)
    site.binary = str(script)
    before = clients_of(centre)
    with site:
        site.await_bridge()
        (identifier,) = clients_of(centre) - before
        return identifier, [line for line in site.log().splitlines() if " warn " in line and "client_id" in line]


def clients_of(centre):
    return {line["client"] for line in ask(centre, "clients") if "client" in line}


@test
def a_host_name_from_docker_gets_one_warning_with_the_identifier_to_keep(centre):
    identifier, warnings = connect(centre, MADE_UP)
    assert identifier == MADE_UP + ".far"
    assert len(warnings) == 1 and "client_id: " + identifier in warnings[0], warnings


@test
def other_host_names_get_no_warning(centre):
    for name in "site", MADE_UP[1:], MADE_UP + "0", MADE_UP + "-a", "raspberrypi4":
        assert connect(centre, name) == (name + ".far", [])


@test
def there_is_no_warning_if_no_session_depends_on_the_host_name(centre):
    assert connect(centre, MADE_UP, client_id="site") == ("site", [])
    assert connect(centre, MADE_UP, username="anna") == ("anna.far", [])
    assert connect(centre, MADE_UP, clean_session=True) == (MADE_UP + ".far", [])


run(given=lambda _: with_control(Daemon()))
