# SPDX-License-Identifier: Apache-2.0
"""levels.py - decides from samples whether the use of a resource has levelled off"""
import enum
import statistics

SHORTEST_S = 45 * 60    # leaves each window two failovers and several compactions
WARM_UP = 1 / 3         # of the run
N_WINDOWS = 4
FEWEST_SAMPLES = 10     # in a window


class Trend(enum.Enum):
    LEVEL = "levels off"
    GROWING = "GROWS"
    UNKNOWN = "not judged: the run is too short"


def windows(samples):
    """Divides the values after the warm-up into equal times. A sample is the seconds since the start, and a value."""
    end = samples[-1][0]
    start, found = end * WARM_UP, [[] for _ in range(N_WINDOWS)]
    for seconds, value in samples:
        if seconds > start:
            found[min(int((seconds - start) / (end - start) * N_WINDOWS), N_WINDOWS - 1)].append(value)
    return found


def floor(values):
    """The lower quartile. Peaks do not move it, and neither does a short dip."""
    return sorted(values)[len(values) // 4]


def judge(samples, slack):
    """The use grows if the floor of the last window is more than `slack` above the median of the first.

    A leak raises the floor again and again. So a single step, as when an allocator takes more memory, counts only if it
    adds more than half.
    """
    parts = windows(samples)
    if samples[-1][0] < SHORTEST_S or min(map(len, parts)) < FEWEST_SAMPLES:
        return Trend.UNKNOWN
    floors, usual = [floor(part) for part in parts], statistics.median(parts[0])
    n_rises = sum(later - earlier > slack / N_WINDOWS for earlier, later in zip(floors, floors[1:]))
    most = usual if n_rises > 1 else usual * 1.5
    return Trend.GROWING if floors[-1] > most + slack else Trend.LEVEL
