# SPDX-License-Identifier: Apache-2.0
"""report.py - writes the result of a comparison: a table in Markdown, and a plot in SVG"""
import json
import math
import os
import statistics
import time
from html import escape

import machine

FAULTS = ("lost", "duplicates", "late", "damaged", "refused")
COLOURS = ("#2166ac", "#b2182b", "#7fbc41", "#f4a582", "#762a83", "#878787")


# ---- figures

def value_of(report, figure):
    """None if the report of the run does not have it."""
    for key in figure.path.split("."):
        report = report.get(key)
        if report is None:
            return None
    return report * figure.scale


def values_of(reports, figure):
    return [v for v in (value_of(r, figure) for r in reports) if v is not None]


def median_of(reports, figure):
    values = values_of(reports, figure)
    return statistics.median(values) if values else None


def times_better(ours, theirs, figure):
    """How many times better `ours` is; None if a value is missing or 0."""
    if not ours or not theirs:
        return None
    return ours / theirs if figure.is_rate else theirs / ours


def show_times(times):
    return "%.0f" % times if times >= 10 else "%.2f" % times


def show(value, figure):
    if not figure.is_rate:
        return ("%.3g %s" if value < 1000 else "%.0f %s") % (value, figure.unit)
    if value < 1e4:
        return "%.0f" % value
    return "%.3g k" % (value / 1e3) if value < 999500 else "%.3g M" % (value / 1e6)


def show_spread(values):
    """Half the difference between the highest and the lowest round, in percent of the median."""
    if len(values) < 2 or not statistics.median(values):
        return ""
    return " ±%.0f %%" % ((max(values) - min(values)) / 2 / statistics.median(values) * 100)


def cell(reports, figure, base=None):
    """`base`: the median of vibemqd, to show how many times better it is."""
    values = values_of(reports, figure)
    if not values:
        return "–"
    times = times_better(base, statistics.median(values), figure)
    return show(statistics.median(values), figure) + show_spread(values) + (
        " (%s)" % show_times(times) if times else "")


def faults_of(reports):
    """The errors of the worst round, and the first failure."""
    failures = [r["failure"] for r in reports if r.get("failure")]
    worst = {f: max((r.get(f, 0) for r in reports), default=0) for f in FAULTS}
    return "; ".join(["%d %s" % (n, f) for f, n in worst.items() if n] + failures[:1])


# ---- Markdown

def plural(n, noun):
    return "%g %s%s" % (n, noun, "" if n == 1 else "s")


def others(runs):
    """A sentence about the load by other programs."""
    cores = [r["others_cores"] for of_scenario in runs.values() for reports in of_scenario.values() for r in reports]
    usual = statistics.median(cores)
    return "Other programs used %.2f cores at the same time, at most %.2f in a run.%s" % (
        usual, max(cores), " **The machine was busy**, so the figures are not reliable." if usual > 0.1 else "")


def head(options, brokers, runs):
    ours = brokers[0].name
    yield "# Brokers compared with vibemq-bench"
    yield ""
    yield "%s, in %s." % (time.strftime("%Y-%m-%d %H:%M"), plural(max(1, options.minutes()), "minute"))
    yield ""
    yield "* Machine: %s. Broker and load generator share it and use 127.0.0.1." % machine.describe()
    yield "* " + others(runs)
    yield "* %s of %s after %s of warm-up; the load generator has %s. Each run starts a new broker, and in each" \
          " round all brokers run in turn." % (plural(options.rounds, "round"), plural(options.seconds, "second"),
                                            plural(options.warmup(), "second"), plural(options.threads, "thread"))
    for broker in brokers:
        yield "* %s: %s" % (broker.name, broker.version())
    for broker in brokers:
        found = {r["encryption"] for of_scenario in runs.values() for r in of_scenario.get(broker.name, ())}
        if found - {None}:
            yield "* TLS of %s: %s" % (broker.name, "; ".join(sorted(found - {None})))
    yield ""
    yield "Each figure is the median of the rounds%s. The number in brackets says how many times better %s is; below" \
          " 1 the other broker is better. Broker and load generator compete for the cores, so the rate depends on" \
          " both. The CPU time per delivery is the user and system time of the broker alone." % (
              ", ± half the difference between the extremes" if options.rounds > 1 else "", ours)
    if any(b.name == "floor" for b in brokers):
        yield "The floor is not a broker. It moves the same bytes with as few system calls as possible, so it" \
              " shows how much time the kernel needs. The rest of what %s needs is its own." % ours
    yield ""


def table(options, brokers, runs):
    yield "| | Scenario | Figure | " + " | ".join(b.name for b in brokers) + " |"
    yield "|---|---|---|" + "---|" * len(brokers)
    for scenario in options.table:
        of_scenario = runs.get(scenario.key)
        for i, figure in enumerate(scenario.figures if of_scenario else ()):
            reports = [of_scenario.get(b.name, ()) for b in brokers]
            ours = median_of(reports[0], figure)
            yield "| %s | %s | %s | %s |" % (
                scenario.key, scenario.title if i == 0 else "", figure.label,
                " | ".join([cell(reports[0], figure), *(cell(r, figure, ours) for r in reports[1:])]))


def faults(options, brokers, runs):
    found = [(s.key, b.name, faults_of(runs[s.key].get(b.name, ())))
             for s in options.table if s.key in runs for b in brokers]
    found = [(key, name, errors) for key, name, errors in found if errors]
    yield ""
    if not found:
        yield "Every message was verified: all arrived once, in order and unchanged."
        return
    yield "Every message was verified. These errors occurred in the worst round:"
    yield ""
    for key, name, errors in found:
        yield "* %s, %s: %s" % (key, name, errors)


# ---- SVG: a bar for each broker and figure; it points to the right if the broker is better than mosquitto

WIDTH, LEFT, BAR, GAP, HEADING = 900, 200, 11, 6, 24


def base_of(brokers):
    return next((b for b in brokers if b.name == "mosquitto"), brokers[0])


def bars(scenario, brokers, of_scenario):
    """For each figure its label and a list of (index of the broker, times better than mosquitto or None)."""
    base = base_of(brokers)
    for figure in scenario.figures:
        medians = {name: median_of(reports, figure) for name, reports in of_scenario.items()}
        yield figure.label, [(i, times_better(medians[b.name], medians[base.name], figure))
                             for i, b in enumerate(brokers) if b is not base and b.name in medians]


def text(x, y, words, **more):
    how = "".join(' %s="%s"' % (k.replace("_", "-"), v) for k, v in more.items())
    return '<text x="%.1f" y="%.1f"%s>%s</text>' % (x, y, how, escape(words))


def scale(groups):
    """A function from a ratio to an x coordinate on a logarithmic axis, and the powers of two on the axis."""
    logs = [math.log2(t) for _, rows in groups for _, cells in rows for _, t in cells if t]
    low, high = math.floor(min(logs + [-1])), math.ceil(max(logs + [1]))
    return (lambda t: LEFT + (math.log2(t) - low) / (high - low) * (WIDTH - LEFT - 60)), range(low, high + 1)


def legend(brokers, options):
    base = base_of(brokers)
    yield text(20, 24, "Times better than %s; medians of %s" % (base.name, plural(options.rounds, "round")),
               font_size=15)
    x = 20
    for i, broker in enumerate(brokers):
        if broker is not base:
            yield '<rect x="%d" y="38" width="10" height="10" fill="%s"/>' % (x, COLOURS[i % len(COLOURS)])
            yield text(x + 16, 47, broker.name)
            x += 40 + 7 * len(broker.name)


def axis(x_of, powers, bottom):
    for power in powers:
        x = x_of(2.0 ** power)
        yield '<line x1="%.1f" x2="%.1f" y1="60" y2="%d" stroke="%s"/>' % (
            x, x, bottom, "#000" if power == 0 else "#ddd")
        yield text(x, bottom + 16, "%g" % 2.0 ** power, text_anchor="middle")


def draw(x_of, groups):
    """The elements of all groups, and at last the y coordinate where they end."""
    y = 62
    for title, rows in groups:
        yield text(20, y + 16, title, font_weight="bold")
        y += HEADING
        for label, cells in rows:
            yield text(36, y + len(cells) * BAR / 2 + 4, label)
            for i, times in cells:
                yield from bar(x_of, y, COLOURS[i % len(COLOURS)], times)
                y += BAR
            y += GAP
    yield y


def plot(options, brokers, runs):
    groups = [("%s  %s" % (s.key, s.title), list(bars(s, brokers, runs[s.key])))
              for s in options.table if s.key in runs]
    x_of, powers = scale(groups)
    *drawn, bottom = draw(x_of, groups)
    yield '<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" font-size="11">' % (
        WIDTH, bottom + 30)
    yield '<rect width="100%" height="100%" fill="white"/>'
    yield from legend(brokers, options)
    yield from axis(x_of, powers, bottom)
    yield from drawn
    yield "</svg>"


def bar(x_of, y, colour, times):
    if not times:
        yield text(x_of(1) + 4, y + 9, "no figure", fill="#999", font_size=9)
        return
    x0, x1 = sorted((x_of(1), x_of(times)))
    yield '<rect x="%.1f" y="%.1f" width="%.1f" height="%d" fill="%s"/>' % (x0, y, max(x1 - x0, 1), BAR - 1, colour)
    yield text(max(x1, x_of(1)) + 4, y + 9, show_times(times), font_size=9)


def write_report(options, brokers, runs):
    os.makedirs(options.report, exist_ok=True)
    lines = [*head(options, brokers, runs), *table(options, brokers, runs), *faults(options, brokers, runs), "",
             "![Times better](report.svg)"]
    for name, content in (("report.md", "\n".join(lines)), ("report.svg", "\n".join(plot(options, brokers, runs))),
                          ("runs.json", json.dumps(runs, indent=1))):
        with open(os.path.join(options.report, name), "w", encoding="utf-8") as file:
            file.write(content + "\n")
