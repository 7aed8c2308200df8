# SPDX-License-Identifier: Apache-2.0
"""clock.py - a daemon whose wall clock the test sets"""
import os

from lib.daemon import BUILD, Daemon


def with_clock(broker):
    """Before its start. Its stand-ins have the same clock."""
    broker.binary = os.path.join(broker.dir, "with-clock")
    with open(broker.binary, "w", encoding="utf-8") as file:
        file.write('#!/bin/sh\nASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 VMQ_CLOCK_OFFSET=%s/offset '
                   'LD_PRELOAD=%s/tests/fake/.libs/clock_set.so exec %s "$@"\n' % (broker.dir, BUILD, Daemon.binary))
    os.chmod(broker.binary, 0o755)
    return broker


def set_clock(broker, offset):
    """To so many seconds ahead of the real time."""
    os.symlink(str(offset), os.path.join(broker.dir, "next"))
    os.replace(os.path.join(broker.dir, "next"), os.path.join(broker.dir, "offset"))
