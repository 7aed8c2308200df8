# SPDX-License-Identifier: Apache-2.0
"""wait.py - waits for a condition instead of a time, and repeats steps for which a busy machine was too slow"""
import contextlib
import contextvars
import time

from lib.tap import PATIENCE, diagnose

is_polling = contextvars.ContextVar("is_polling", default=False)    # whether a condition is being asked


def ask_once(condition):
    token = is_polling.set(True)
    try:
        return condition()
    finally:
        is_polling.reset(token)


def wait_until(condition, timeout=5.0, what=None):
    """Returns the first true value of the condition, and how many seconds it took."""
    started = time.monotonic()
    deadline = started + timeout * PATIENCE
    while True:
        is_last = time.monotonic() > deadline
        value = ask_once(condition)
        if value:
            return value, time.monotonic() - started
        if is_last:
            text = what() if callable(what) else what or getattr(condition, "__name__", "it")
            raise AssertionError("not within %.1f s: %s" % (timeout * PATIENCE, text))
        time.sleep(min(0.002 + (time.monotonic() - started) / 20, 0.2))     # many tests wait at once


class TooLate(Exception):
    """The machine was so busy that a step came too late to show anything."""


@contextlib.contextmanager
def in_less_than(seconds):
    """Raises TooLate if the steps in this context take longer, whatever their result is."""
    started = time.monotonic()
    try:
        yield
    except Exception:
        if time.monotonic() - started >= seconds:
            raise TooLate from None
        raise
    if time.monotonic() - started >= seconds:
        raise TooLate


def with_enough_time(attempt, *seconds):
    """For what has to happen before a timeout of the broker: calls attempt() with the first of these times, and with
    the next one if the machine was too slow for it."""
    for one in seconds:
        try:
            return attempt(one)
        except TooLate:
            diagnose("%s s were not enough" % one)
    raise AssertionError("this machine is too slow")
