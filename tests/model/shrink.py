# SPDX-License-Identifier: Apache-2.0
"""shrink.py - makes a script that fails as short as it can be (delta debugging)"""
import re
import time

from model.play import Failure, Play
from model.script import Script, Step

MOST_SECONDS = 240      # no attempt begins later


def kind(failure):
    """What it is about, without names and numbers, so that shrinking does not slip into another failure."""
    return re.sub(r"\b[a-f]\b|\d+|'.*?'|\[.*", "", str(failure).split("\n")[0])[:80]


def try_again(script, wanted, attempts):
    """The failure, if it fails as wanted in one of several attempts."""
    for _ in range(attempts):
        try:
            Play(script, 1).run()
        except Failure as failure:
            if kind(failure) == wanted:
                return failure
    return None


def drop_steps(steps, fails):
    size = len(steps) // 2
    while size:
        at = 0
        while at < len(steps):
            fewer = steps[:at] + steps[at + size:]
            if fails(fewer):
                steps = fewer
            else:
                at += size
        size //= 2
    return steps


def simplify_steps(steps, fails):
    """Each step without one of its options or words."""
    i = 0
    while i < len(steps):
        step = steps[i]
        simpler = [Step(step.who, step.verb, step.words, **{k: v for k, v in step.options.items() if k != name})
                   for name in step.options]
        simpler += [Step(step.who, step.verb, step.words[:k] + step.words[k + 1:], **step.options)
                    for k in range(len(step.words)) if len(step.words) > 1]
        for one in simpler:
            if fails(steps[:i] + [one] + steps[i + 1:]):
                steps = steps[:i] + [one] + steps[i + 1:]
                break
        else:
            i += 1
    return steps


def shrink(script, failure, attempts=1):
    """The shortest script found, and its failure; the same script if it does not fail again."""
    wanted, last, deadline = kind(failure), [failure], time.monotonic() + MOST_SECONDS

    def fails(steps):
        if time.monotonic() > deadline:
            return False
        again = try_again(Script(script.settings, steps), wanted, attempts)
        last[0] = again or last[0]
        return again is not None

    steps, before = script.steps[:failure.n_steps], None
    if not fails(steps):
        return None, failure
    while before != len(steps):
        before = len(steps)
        steps = drop_steps(steps, fails)
    steps = drop_steps(simplify_steps(steps, fails), fails)
    return Script(script.settings, steps), last[0]
