#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""growth.py - no operation of micro.c takes many more instructions than recorded.txt says"""
from lib.tap import figure, run, skip, test, within
from perf import instructions

MOST_GROWTH = 5     # percent


@test
@within(900)
def no_operation_exceeds_its_record():
    recorded, here = instructions.read_record()[0], instructions.environment()
    if recorded != here:
        skip("the instructions were recorded with %s, but this is %s" % (recorded, here))
    faults = []
    for row in instructions.count_all():
        text = "%s: %.0f instructions, %s" % (row.micro.name, row.now, instructions.show_change(row))
        figure(text)
        if row.recorded is None or instructions.change_of(row) > MOST_GROWTH:
            faults.append(text)
    assert not faults, ("%s\nRemove the new work. If it is needed, run ./dev bench --record NAME, and give the reason "
                        "in the commit." % "\n".join(faults))


run()
