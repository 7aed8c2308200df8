# SPDX-License-Identifier: Apache-2.0
"""nodes.py - clients return at any node of the recommended cluster, while nodes drain, stop, hang and are killed

README.md describes the scripts. One that fails is printed with its seed, up to the step that has failed.

    VMQ_SEED=n       plays only the script of that seed; a soak begins with it
    VMQ_SCRIPT=FILE  plays only that script
    --soak MINUTES   plays new seeds for so long, whatever fails; `./dev soak` calls it
"""
import os
import pathlib
import sys
import time

from lib import tap
from lib.wait import TooLate
from model.cluster_generate import ClusterGenerator
from model.cluster_play import ClusterPlay, make_nodes
from model.excuses import Excuse
from model.script import Script, parse

HERE = pathlib.Path(__file__).resolve().parent
SEEDS = (2, 6, 7)       # together they have each fault of a node, a rolling restart, and one and two workers
N_STEPS = 300
N_REPETITIONS = 3

replayed = set()        # the scripts that were played again because a node was too slow


def play_once(script):
    nodes = make_nodes(script)
    play = ClusterPlay(nodes)
    try:
        with nodes:
            play.run(script.steps)
    except (Exception, tap.TimedOut):
        tap.diagnose("this script fails:\n\n%s\n" % Script(script.settings, script.steps[:play.n_played], script.title))
        raise


@tap.within(600)
def the_cluster_keeps_its_promises(script):
    for _ in range(N_REPETITIONS):
        try:
            return play_once(script)
        except TooLate as late:
            replayed.add(script)
            tap.diagnose("a node was too slow, so the script is played again: %s" % late)
    return play_once(script)


def the_manual_has_the_sentence_of_each_excuse():
    for excuse in Excuse:
        text = (HERE.parents[1] / excuse.path).read_text(encoding="utf-8")
        assert excuse.sentence in " ".join(text.replace("**", "").split()), excuse


def seeded(seed):
    script = ClusterGenerator(seed).script(N_STEPS)
    script.title = "VMQ_SEED=%d tests/model/nodes.py" % seed
    return tap.Test(the_cluster_keeps_its_promises, (script,), " with seed %d" % seed)


def stored(path):
    script = parse(path.read_text(encoding="utf-8"))
    return tap.Test(the_cluster_keeps_its_promises, (script,), ": " + path.stem.replace("-", " "))


def soak(minutes):
    end, n_failed = time.monotonic() + 60 * minutes, 0
    first = seed = int(os.environ.get("VMQ_SEED", time.time_ns() // 1000 % 10**9))
    while time.monotonic() < end:
        n_failed += not tap.attempt(seeded(seed), tap.nothing)[0]
        print("clusters with the seeds %d to %d: %d scripts failed, %d were replayed because a node was too slow"
              % (first, seed, n_failed, len(replayed)), flush=True)
        seed += 1
    sys.exit(n_failed > 0)


if "--soak" in sys.argv:
    soak(float(sys.argv[-1]))
elif "VMQ_SCRIPT" in os.environ:
    tap.tests.append(stored(pathlib.Path(os.environ["VMQ_SCRIPT"])))
elif "VMQ_SEED" in os.environ:
    tap.tests.append(seeded(int(os.environ["VMQ_SEED"])))
else:
    tap.tests.extend([*map(seeded, SEEDS), *map(stored, sorted(HERE.glob("cluster_scripts/*.script")))])
    tap.test(the_manual_has_the_sentence_of_each_excuse)
tap.run()
