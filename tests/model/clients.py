# SPDX-License-Identifier: Apache-2.0
"""clients.py - clients do everything in any order, and a model says what must come of it

The scripts in tests/model/scripts are played first, and then new ones that are made up from seeds; README.md there
says how to read and write them. A script that fails is printed, made as short as it can be.

    VMQ_STEPS=n     plays n steps instead of the usual number
    VMQ_SEED=n      begins with that seed
    --soak MINUTES  plays new seeds for so long, whatever fails; `./dev soak` calls it
"""
import glob
import os
import sys
import time
import traceback

from lib.tap import PATIENCE, Test, TimedOut, alarm, diagnose, figure, run, test, tests, within
from model.generate import Generator
from model.play import Failure, Play
from model.script import parse
from model.shrink import shrink

HERE = os.path.dirname(os.path.abspath(__file__))
STEPS_OF_A_SCRIPT = 300
SECONDS_OF_A_SEED = 600     # then a soak gives it up
N_STEPS = int(os.environ.get("VMQ_STEPS", "15000" if PATIENCE == 1 else "6000"))
FIRST_SEED = int(os.environ.get("VMQ_SEED", "1"))
N_REPETITIONS = 3

replayed = set()        # the scripts that were played again because a node was too slow


def play_in_time(script):
    """The model cannot follow a timer that runs out in the middle of a step. A script that then fails is repeated."""
    for _ in range(N_REPETITIONS):
        try:
            return Play(script).run()
        except Failure as failure:
            if not failure.was_slow:
                raise
            replayed.add(script)
            diagnose("a node was too slow, so the script is played again: %s" % failure)
    return Play(script).run()


def tell(failure, script, seed):
    """The shortest script that fails in the same way; if it does not fail again, all that is known."""
    diagnose("VMQ_SEED=%d fails, and its script is being made shorter: %s" % (seed, failure))
    shorter, again = shrink(script, failure)
    if shorter:
        diagnose("found with VMQ_SEED=%d, and as short as it could be made:\n\n%s\n%s" % (seed, shorter, again))
        return
    diagnose("found with VMQ_SEED=%d, and not again when the script was repeated:\n\n%s\n%s" % (seed, script, failure))
    for log in failure.logs:
        diagnose("\n-- a log, from its end\n" + log[-8000:])


def play_seed(seed):
    """The steps played, and whether all went well."""
    script = Generator(seed, STEPS_OF_A_SCRIPT).script()
    try:
        return play_in_time(script), True
    except Failure as failure:
        tell(failure, script, seed)
        return failure.n_steps, False


def replay(path):
    with open(path, encoding="utf-8") as file:
        play_in_time(parse(file.read()))


for one in sorted(glob.glob(os.path.join(HERE, "scripts", "*.script"))):
    tests.append(Test(replay, (one,), " " + os.path.basename(one)[:-len(".script")].replace("-", " ")))


@test
@within(600)
def clients_get_what_they_are_owed_whatever_they_do():
    started, n, seed = time.monotonic(), 0, FIRST_SEED
    while n < N_STEPS:
        played, is_good = play_seed(seed)
        assert is_good, "VMQ_SEED=%d fails" % seed
        n, seed = n + played, seed + 1
    figure("%d steps, %.0f a second" % (n, n / (time.monotonic() - started)))


def soak(minutes):
    started = told = time.monotonic()
    n, n_bad, seed = 0, 0, int(os.environ.get("VMQ_SEED", time.time_ns() // 1000 % 10**9))
    while time.monotonic() < started + 60 * minutes:
        try:
            with alarm(SECONDS_OF_A_SEED * PATIENCE):
                played, is_good = play_seed(seed)
        except (Exception, TimedOut):
            diagnose("VMQ_SEED=%d fails:\n%s" % (seed, traceback.format_exc()))
            played, is_good = 0, False
        n, n_bad, seed, now = n + played, n_bad + (not is_good), seed + 1, time.monotonic()
        if now > told + 60 or now > started + 60 * minutes:
            print("%d steps, %.0f a second, %d scripts failed, %d were replayed because a node was too slow"
                  % (n, n / (now - started), n_bad, len(replayed)), flush=True)
            told = now
    sys.exit(n_bad > 0)


if "--soak" in sys.argv:
    soak(float(sys.argv[-1]))
run()
