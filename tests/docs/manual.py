# SPDX-License-Identifier: Apache-2.0
"""manual.py - the manual pages have every option, with the facts of its table, and every public function

An option's entry has one sentence on its purpose, its facts, and then what an operator must know.
The line with the facts is made from the table, and --fix writes it:

    .It Cm drain_timeout : Ar duration
    The longest time that the broker takes to stop.
    .Bq default 10s, 100ms to 10m, reload

After ./dev test tests/docs has built what it needs:

    PYTHONPATH=tests python3 tests/docs/manual.py --fix
"""
import collections
import functools
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile

from lib.tap import run, test

TOP = pathlib.Path(os.environ.get("VMQ_TOP_SRCDIR", os.getcwd()))
BUILD = pathlib.Path(os.environ.get("VMQ_TOP_BUILDDIR", TOP / "build-test"))
PLUGINS = sorted(path.parent.name for path in TOP.glob("plugins/*/local.mk"))
UNITS = {"duration": (("d", 86400000), ("h", 3600000), ("m", 60000), ("s", 1000), ("ms", 1)),
         "size": (("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10), (" bytes", 1)),
         "text": ((" bytes", 1),), "number": (("", 1),)}
TEXT = r"(?!\.(?:It|El|Bl|Bd|Bq|Pp)\b).*"
ENTRY = re.compile(r"^(\.It Cm (\w+) : .*\n)((?:%s\n)*?%s\.\n)?(\.Bq .*\n)?" % (TEXT, TEXT), re.M)

# For these options, the default in the table is not always the effective one. If it changes, this entry stops matching.
EFFECTIVE = {("max_queued_messages", "1000"): "in the table above", ("max_queued_bytes", "16MiB"): "in the table above",
             ("topic_alias_maximum", "65535"): "as in limits", ("topic_alias_maximum_out", "65535"): "as in limits",
             ("claim_timeout", "2s"): "30s with failover and 2s without"}

# `words` must be in the first line of the entry; `facts` is the line after its first sentence.
Option = collections.namedtuple("Option", "key words facts")


def with_unit(kind, value):
    unit, factor = next(pair for pair in UNITS[kind] if value % pair[1] == 0)
    return "{:,}{}".format(value // factor, unit)


def describe(key, kind, default, least, most, required, reload, choices):
    facts = ["required"] * int(required) + ["default " + EFFECTIVE.get((key, default), default)] * bool(default)
    if int(most):
        facts.append("%s to %s" % (with_unit(kind, int(least)) if int(least) else "up", with_unit(kind, int(most))))
    elif int(least):
        facts.append("at least " + with_unit(kind, int(least)))
    facts.append("reload" if int(reload) else "restart")
    words = tuple(choices.split()) or ((kind,) if kind in ("duration", "size", "number", "boolean") else ())
    return Option(key, words, "" if kind == "section" else ".Bq %s\n" % ", ".join(facts))


@functools.cache
def options_of_pages():
    plugin = {"name": "options", "file": str(BUILD / "tests/docs/.libs/options.so"),
              "files": [str(BUILD / ".libs" / (name + ".so")) for name in PLUGINS]}
    with tempfile.TemporaryDirectory() as folder:
        path = pathlib.Path(folder, "vibemqd.yaml")
        path.write_text(json.dumps({"listeners": [{"address": "127.0.0.1:0"}], "plugins": [plugin]}))
        user = ["--user", "root"] if os.geteuid() == 0 else []     # the user of the service may not read the build
        done = subprocess.run([BUILD / "vibemqd", "--check-config", *user, "-c", path], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    pages = {"man/vibemq-%s.7" % name: [] for name in PLUGINS}
    # Every plugin has these two, which are in no table.
    pages["man/vibemqd.yaml.5"] = [Option("name", (), ".Bq required, restart\n"), Option("file", (), ".Bq restart\n")]
    for line in done.stdout.splitlines():
        if line.startswith("option\t"):
            _, owner, *fields = line.split("\t")
            pages["man/vibemqd.yaml.5" if owner == "vibemqd" else "man/vibemq-%s.7" % owner].append(describe(*fields))
    # The options of the sections `http` and `postgresql` follow them directly, and `cluster_users` comes after them.
    page = "man/vibemq-auth.7"
    for option in pages.pop(page):
        if option.key in ("postgresql", "cluster_users"):
            page = "man/vibemq-auth.7"
        pages.setdefault(page, []).append(option)
        if option.key in ("http", "postgresql"):
            page = "man/vibemq-auth-%s.7" % option.key
    return pages


def wanted(options):
    return " or ".join(sorted({"\n    .It Cm %s : %s\n    Its purpose.\n    %s"
                               % (o.key, " | ".join(o.words) or "…", o.facts) for o in options}))


def differences(page, text, options):
    """Options of several sections that are alike may share an entry."""
    left = list(options)
    described = set()
    for entry in ENTRY.finditer(text):
        head, key, purpose, facts = entry.groups("")
        place = "%s:%d" % (page, text.count("\n", 0, entry.start()) + 1)
        named = [o for o in options if o.key == key]
        fitting = [o for o in named if o.facts == facts and set(o.words) <= set(head.split())]
        unused = [o for o in fitting if o in left]
        if not named:
            yield "%s: there is no option %s" % (place, key)
        elif not fitting or facts and not purpose:
            yield "%s: the entry must begin with%s" % (place, wanted(named))
        elif not unused:
            yield "%s: %s is described twice" % (place, key)
        else:
            left.remove(unused[0])
        described.update(fitting or named)
    for option in sorted(set(options) - described):
        yield "%s: an option is missing; describe it below these lines:%s" % (page, wanted([option]))


def with_facts(text, options):
    """Leaves an entry alone if sections have different options of its name."""
    def replace(entry):
        facts = {o.facts for o in options if o.key == entry[2]}
        return entry[1] + (entry[3] or "") + facts.pop() if len(facts) == 1 else entry[0]
    return ENTRY.sub(replace, text)


@test
def every_option_is_in_its_manual_page_with_type_default_range_and_reload():
    found = [line for page, options in options_of_pages().items()
             for line in differences(page, (TOP / page).read_text(encoding="utf-8"), options)]
    assert not found, "\n".join(["", *found, "tests/docs/manual.py --fix writes the .Bq lines"])


@test
def a_wrong_missing_unknown_or_repeated_entry_is_found():
    options = [describe("wait", "duration", "1s", "100", "60000", "0", "1", "")]
    right = ".It Cm wait : Ar duration\nHow long\nto wait.\n.Bq default 1s, 100ms to 1m, reload\nMore.\n"
    assert not list(differences("page", right, options))
    assert with_facts(right.replace("1m", "2m"), options) == right
    for text, complaint in ((right.replace("reload", "restart"), "must begin"), ("", "is missing"),
                            (right.replace("duration", "size"), "must begin"), (right * 2, "twice"),
                            (right.replace("How long\nto wait.\n", ""), "must begin"),
                            (right + ".It Cm other : Ar size\n", "no option other")):
        (found,) = differences("page", text, options)
        assert complaint in found, found


@test
def the_manual_of_plugins_has_exactly_the_public_functions_and_hooks():
    code = "".join(path.read_text(encoding="utf-8") for path in TOP.glob("include/vibemq/*.h"))
    code = re.sub(r"/\*.*?\*/", "", code, flags=re.S)
    functions = set(re.findall(r"(?:VMQ_EXPORT|static inline)[^;(]*?(vmq_\w+)\(", code))
    hooks = set(re.findall(r"\(\*(on_\w+)\)", re.search(r"\{[^{]*\} VmqHooks;", code)[0]))
    macros = set(re.findall(r"#define (vmq_\w+)\(", code))
    assert "vmq_publish" in functions and "on_connect" in hooks
    named = set(re.findall(r"\bFn ((?:vmq|on)_\w+)", (TOP / "man/vibemq_plugin.3").read_text(encoding="utf-8")))
    missing, unknown = sorted((functions | hooks) - named), sorted(named - functions - hooks - macros)
    assert not missing, "man/vibemq_plugin.3 needs a line .Fn NAME for " + ", ".join(missing)
    assert not unknown, "man/vibemq_plugin.3 names what no header has: " + ", ".join(unknown)


@test
def no_heading_begins_with_the_name_of_a_macro():
    """mdoc would show ".Ss In a cluster" as "<a> cluster". \\& in front of the word prevents that."""
    found = [(path.name, line) for path in TOP.glob("man/*.[1-8]")
             for line in re.findall(r"^\.S[hs] (?:In|At|No|An)\b.*", path.read_text(encoding="utf-8"), re.M)]
    assert not found, found


if "--fix" in sys.argv:
    for name, table in options_of_pages().items():
        (TOP / name).write_text(with_facts((TOP / name).read_text(encoding="utf-8"), table), encoding="utf-8")
run()
