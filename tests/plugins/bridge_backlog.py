#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""bridge_backlog.py - a bridge keeps the messages of a long outage on the disk"""
from lib.backlogs import backend, leave, pile_up
from lib.paired import paired, vibemqd
from lib.shelves import await_empty_shelf, counter, take_all, with_shelf
from lib.tap import run, test, within
from lib.wait import wait_until

N = 3000    # more than a queue in memory takes by default


@test
@within(240)
def with_default_settings_a_bridge_outlasts_an_outage_and_a_crash():
    with paired(with_shelf(vibemqd())) as pair:
        site = pair.site
        site.stop()
        with_shelf(site).start().await_bridge(retained_synced=True)
        leave(backend(pair.far, filters=["far/t/out/jobs"]))
        with pair.outage():
            pair.retain(site, {"out/a": b"old", "out/b": b"old"}, 1)
            pile_up(site, range(N), topic="t/out/jobs", size=2500)
            wait_until(lambda: counter(site, "persist_segments") >= 2, 60)
            site.kill()
            site.start().await_bridge(backlog=N + 2)
            pair.retain(site, {"out/a": b"new", "out/b": b""})
        assert take_all(pair.far, N) == list(range(N))
        site.await_bridge(backlog=0)
        pair.agree_on({"out/a": b"new"})
        await_empty_shelf(site)


run()
