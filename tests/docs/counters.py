# SPDX-License-Identifier: Apache-2.0
"""counters.py - vibemq-counters(7) has each counter with its help text, and vibemq-http(7) has the other series

The lists of the page are made from the source, because a broker registers some counters only with certain options.
A running cluster with all plugins shows that the source was read correctly. This writes the lists, and needs no build:

    PYTHONPATH=tests python3 tests/docs/counters.py --fix
"""
import difflib
import pathlib
import re
import sys

from lib.control import ask
from lib.daemon import Daemon
from lib.exports import Hook
from lib.pair import Secured
from lib.tap import run, test, within

TOP = pathlib.Path(__file__).resolve().parents[2]
PAGE = TOP / "man/vibemq-counters.7"
PLUGINS = sorted(path.parent.name for path in TOP.glob("plugins/*/local.mk"))
STRING = r'"((?:[^"\\\n]|\\.)*)"'
CALL = r"\b(?:vmq_counter_register\(|COUNTER\(\w+,(?=\s*\"))\s*"
# These arguments belong to the functions' definitions, and to the macro that expands the table of the core.
NO_COUNTER = r"const char \*name,|name_,"


def sources(*folders):
    return [re.sub(r"(?s)%s|'\\?.'|(/\*.*?\*/|\\\n)" % STRING, lambda found: "" if found[2] else found[0],
                   path.read_text(encoding="utf-8"))
            for folder in folders for path in sorted((TOP / folder).rglob("*.[ch]"))]


def counters_of(code):
    """Pairs of name and help text. A call with an empty text only looks a counter up."""
    for rest in re.split(CALL, code)[1:]:
        if re.match(NO_COUNTER, rest):
            continue
        found = re.match(r'"(\w+)",\s*((?:%s\s*)+)[,)]' % STRING, rest)
        assert found, "the name and help of a counter must be literals: " + rest[:100]
        if text := "".join(re.findall(STRING, found[2])):
            yield found[1], re.sub(r"\\(.)", r"\1", text)


def counters():
    return {counter for code in sources("src", "plugins") for counter in counters_of(code)}


def heading_of(name):
    owner = name.split("_")[1]
    return "The plugin " + owner if owner in PLUGINS else "The broker"


def with_lists(page):
    lists = dict.fromkeys(["The broker", *("The plugin " + name for name in PLUGINS)], "")
    for name, text in sorted(counters()):
        sentences = text.replace("\\", "\\e").replace(". ", ".\n").removesuffix(".")
        lists[heading_of(name)] += ".It Li %s\n%s.\n" % (name, sentences)
    body = "".join(".Ss %s\n.Bl -tag -width Ds\n%s.El\n" % pair for pair in lists.items() if pair[1])
    head, tail = re.fullmatch(r"(?s)(.*\.Sh COUNTERS\n).*?(\.Sh .*)", page).groups()
    return head + body + tail


@test
def the_page_has_exactly_the_counters_of_the_source():
    page = PAGE.read_text(encoding="utf-8")
    changes = "".join(difflib.unified_diff(page.splitlines(True), with_lists(page).splitlines(True), n=1))
    assert not changes, changes + "PYTHONPATH=tests python3 tests/docs/counters.py --fix writes the page"


@test
@within(120)
def a_node_with_all_plugins_has_no_other_counter_or_text():
    with Daemon() as remote, Hook() as hook:
        nodes = Secured(secured=True, n=1)
        plugins = nodes[1].settings["plugins"]
        plugins += [
            {"name": "auth", "allow_anonymous": True, "sources": [{"http": {"url": hook.url, "rights_url": hook.url}}]},
            {"name": "bridge",
             "remotes": [{"client_id": "site.far",
                          "name": "far", "address": "mqtt://%s:%d" % remote.addresses[0], "topics": [{"out": "a"}]}]},
            {"name": "export", "to": [{"webhook": hook.url, "topics": ["a"]}]},
            {"name": "http", "address": "127.0.0.1:0"},
            {"name": "persist", "path": nodes[1].dir + "/data", "file_size": "64KiB"},
            {"name": "receipts", "topics": ["a"]},
            {"name": "sparkplug"},
        ]
        assert sorted(plugin["name"] for plugin in plugins) == PLUGINS
        with nodes:
            shown = {(line["counter"], line["help"]) for line in ask(nodes[1], "counters")}
    known = counters()
    print("# figure: the node has %d of %d counters" % (len(shown), len(known)))
    assert shown <= known, shown - known
    assert {heading_of(name) for name, _ in shown} == {heading_of(name) for name, _ in known}


@test
def the_page_of_the_plugin_http_has_each_other_series():
    series = set(re.findall(r'register_histogram\(\s*"(\w+)"', "".join(sources("src", "plugins"))))
    series.update(re.findall(r'"(vibemq_\w+)', (TOP / "plugins/http/metrics.c").read_text(encoding="utf-8")))
    assert {"vibemq_delivery_seconds", "vibemq_peer_up"} <= series, series
    named = re.findall(r"\w+", (TOP / "man/vibemq-http.7").read_text(encoding="utf-8"))
    missing = series - set(named) - set(dict(counters()))
    assert not missing, "describe these below METRICS in man/vibemq-http.7: %s" % sorted(missing)


if "--fix" in sys.argv:
    PAGE.write_text(with_lists(PAGE.read_text(encoding="utf-8")), encoding="utf-8")
else:
    run()
