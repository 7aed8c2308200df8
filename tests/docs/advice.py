#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""advice.py - each vibemqctl command that a message or the manual recommends is complete, and has no wrong word

vibemqctl itself checks the words against the table of commands of a broker with all plugins. No command is executed.

A message always has the whole command, with words in capitals for the values that it does not know. The manual may
also name a command without any of its arguments, unless it tells the reader to run it.
"""
import collections
import contextlib
import json
import os
import pathlib
import re
import shlex
import socketserver
import subprocess
import tempfile
import threading

from lib.control import ask, start_vibemqctl
from lib.dead_nodes import Nodes
from lib.tap import PATIENCE, run, test, within

TOP = pathlib.Path(os.environ["VMQ_TOP_SRCDIR"])
STRING = r'"((?:[^"\\\n]|\\.)*)"'
# As in: #define REMEDY "run " COMMAND
TEXT_MACRO = re.compile(r"^#define (\w+)((?:[ \t]+(?:%s|[A-Z_]+\b))+)$" % STRING, re.M)
# As in: run `vibemqctl kick ID`, or "vibemqctl kick ID"
QUOTED = re.compile(r'`vibemqctl\s+([^`]+)`|"vibemqctl ([^"]+)"')
# The words before a command that tell the reader to run it.
IMPERATIVE = re.compile(r"(?i)\b(run|runs|use|try|type|(?<!made )(?<!defined )with|then)\s+(\.\w+ )?$")

# What the broker requires although its table of commands does not say so: the command, the argument with which the rule
# applies, and the arguments of which one is needed.
NEEDS = [("retained", "clear", {"filter"}), ("trace", None, {"client", "topic"}),
         ("kick", None, {"client", "user", "address"}), ("ban", None, {"client", "user", "address"}),
         ("unban", None, {"client", "user", "address"}), ("export-try", None, {"export", "select"})]

# `may_be_name`: without arguments, it only names the command.
Advice = collections.namedtuple("Advice", "place command may_be_name")


def read(path):
    return path.read_text(encoding="utf-8")


def find(*patterns):
    return sorted(path for pattern in patterns for path in TOP.glob(pattern) if path.is_file())


def without_comments(code):
    code = re.sub(r"""/\*.*?\*/|'\\?.'|(%s)""" % STRING, lambda found: found[1] or "", code, flags=re.S)
    return code.replace("\\\n", "")


def strings_of(code, macros):
    """Joins adjacent literals and macros, as the compiler does, and makes each conversion a word in capitals."""
    def join(tokens):
        return "".join(join(macros.get(name, "")) if name else text
                       for text, name in re.findall(r"%s|(\w+)" % STRING, tokens))

    code = without_comments(code)
    macros = {**macros, **{found[1]: found[2] for found in TEXT_MACRO.finditer(code)}}
    for tokens in re.finditer(r"(?:(?:%s|\b[A-Z][A-Z_0-9]+\b)\s*)+" % STRING, TEXT_MACRO.sub("", code)):
        if "vibemqctl" in (text := join(tokens[0])):
            text = re.sub(r"(?<=[a-z])(%s)+(?=`)", "", text)   # optional arguments, as in `vibemqctl reload%s%s`
            text = re.sub(r"(--\w+ )$", r"\1%s", text)          # the code appends the value
            yield re.sub(r"%[.*\d]*[sud]", "VALUE", text).replace('\\"', '"').replace("\\n", "\n")


def in_message(text, names):
    """Without quotes, a command begins with a known name, and reaches to the end of its clause."""
    yield from (found[1] or found[2] for found in QUOTED.finditer(text))
    for rest in re.findall(r"vibemqctl ([^;,\n]+)", QUOTED.sub("", text)):
        if rest.split()[0] in names:
            yield rest


def in_shell(line):
    """As in: $ echo secret | docker exec -i node1 vibemqctl user add ann >log"""
    for rest in re.findall(r"(?<![\w-])vibemqctl (.*)", re.sub(r"\$\(date.*?\)", "DAY", line)):
        yield re.match(r"""(?:'[^']*'|"[^"]*"|(?!2>| #)[^|&;<>)])*""", rest)[0]


def in_markdown(text):
    """Yields each command, and whether it may be only a name."""
    for found in QUOTED.finditer(text):
        yield found[1] or found[2], not IMPERATIVE.search(text[max(found.start() - 20, 0):found.start()])
    blocks = "".join(re.findall(r"(?ms)^```.*?^```", text)).splitlines() + re.findall(r"(?m)^ {4}.*", text)
    for line in dict.fromkeys(blocks):
        line = QUOTED.sub("", line).replace("`vibemqctl`", "")
        if not re.search(r'vibemqctl "\$@"|# for vibemqctl', line):
            yield from ((command, False) for command in in_shell(line))


def in_manual_page(text):
    for found in re.finditer(r"(?m)^\.(?:Ql|Ic|Dl|Li) vibemqctl (.*?)( [.,;:)])*$", text):
        yield found[1], not IMPERATIVE.search(text[max(found.start() - 20, 0):found.start()])
    for line in re.findall(r"(?m)^[$#] .*", text):
        yield from ((command, False) for command in in_shell(line))


def collect(names):
    macros = {found[1]: found[2] for path in find("include/**/*.h", "src/**/*.h", "plugins/**/*.h")
              for found in TEXT_MACRO.finditer(without_comments(read(path)))}
    messages = [(path, text) for path in find("src/**/*.[ch]", "plugins/**/*.[ch]")
                for text in strings_of(read(path), macros)]
    messages += [(path, text) for path in find("plugins/http/console/*.js")
                 for text in re.findall(r".*vibemqctl.*", re.sub(r"(?s)/\*.*?\*/", "", read(path)))]
    messages += [(path, re.sub("{{.*?}}", "VALUE", read(path)).replace('\\"', '"'))
                 for path in find("contrib/prometheus/*.yaml", "contrib/helm/*/files/*.yaml", "contrib/grafana/*.json")]
    for path, text in messages:
        yield from (Advice(path, command, False) for command in in_message(text, names))
    for path in find("README.md", "docs/**/*.md", "contrib/**/README.md", "contrib/helm/*/templates/NOTES.txt",
                     "contrib/helm/*/values.yaml", "etc/*.yaml"):     # not contrib/debian/*.yaml: see HACKING.md
        text = read(path) if path.suffix != ".yaml" else re.sub(r"(?m)^ +", "", read(path))
        yield from (Advice(path, *found) for found in in_markdown(text))
    for path in find("man/*.[1-8]"):
        yield from (Advice(path, *found) for found in in_manual_page(read(path)))


class Checker(socketserver.ThreadingUnixStreamServer):
    """A control socket that has the broker's table of commands, and closes the connection at any other request."""

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            for request in map(json.loads, self.rfile):
                self.server.requests.append(request)
                if request["command"] != "commands":
                    return
                lines = [*self.server.table, {"type": "end", "format": 1}]
                self.wfile.write("".join(json.dumps(line) + "\n" for line in lines).encode())

    def __init__(self, node, folder):
        self.binary, self.folder, self.control = node.binary, folder, os.path.join(folder, "control.sock")
        self.table, self.requests = ask(node, "commands"), []
        self.commands = {line["command"] for line in self.table} | {"backup", "restore", "user-import", "help"}
        self.names = {re.match(r"(dead-)?\w+", name)[0] for name in self.commands} | {"--json", "--sort", "--node"}
        super().__init__(self.control, self.Handler)
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def find_fault(self, command, may_be_name=False):
        words = shlex.split(command.replace("help COMMAND", "help status"))
        if may_be_name and "-".join(words) in self.commands | self.names:
            return None
        self.requests.clear()
        with start_vibemqctl(self, *words, cwd=self.folder, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL,
                             stderr=subprocess.PIPE) as process:
            try:
                error = process.communicate("a password\n", timeout=20 * PATIENCE)[1]
            finally:
                process.kill()
        request = self.requests[-1] if self.requests else {}
        if request.get("command") == "why" and "topic" in request:     # --to is optional if there are exports
            return None
        if process.returncode == 2 or "Usage:" in error:
            error = error.replace("vibemqctl: the broker has closed the connection", "an argument is missing;")
            return " ".join(error.split())
        for name, cause, needed in NEEDS:
            if request.get("command") == name and cause in (None, *request) and not needed & set(request):
                return "it needs one of %s" % sorted(needed)
        return None


@contextlib.contextmanager
def given(_):
    nodes = Nodes(n=1)
    nodes[1].settings["plugins"] += [{"name": "receipts", "topics": ["cmd/#"]},
                                     {"name": "auth", "allow_anonymous": True}, {"name": "bridge"}, {"name": "export"}]
    with nodes, tempfile.TemporaryDirectory() as folder, Checker(nodes[1], folder) as checker:
        try:
            yield checker
        finally:
            checker.shutdown()


@test
@within(120)
def each_recommended_command_is_complete_and_has_no_wrong_word(checker):
    places = collections.defaultdict(set)
    for advice in collect(checker.names):
        places[advice.command.strip(), advice.may_be_name].add(str(advice.place.relative_to(TOP)))
    kinds = {os.path.splitext(place)[1] for found in places.values() for place in found}
    assert kinds >= {".c", ".js", ".yaml", ".md", ".1", ".7"}, kinds
    faults = ["%s: vibemqctl %s: %s" % (", ".join(sorted(found)), key[0], fault)
              for key, found in places.items() if (fault := checker.find_fault(*key))]
    assert not faults, "\n" + "\n".join(faults)


@test
def a_wrong_name_a_wrong_flag_and_a_missing_argument_are_found(checker):
    for command in ("stauts", "user", "queues --bye full", "queues --by", "export try VALUE", "kick", "backup",
                    "restore FILE --merged", "retained --clear", "trace --values", "why says which right it lacks"):
        assert checker.find_fault(command), command
    for command in "--sort queued clients", "export try VALUE --topic TOPIC", "restore FILE --merge", "user add NAME":
        assert not checker.find_fault(command), command
    assert not checker.find_fault("export try", True) and checker.find_fault("export tyr", True)


@test
def commands_are_found_across_literals_macros_and_lines(checker):
    code = '#define RUN \\\n\t"run `vibemqctl "\n/* `vibemqctl no` */ f(RUN "kick "\n\t"%s`; see vibemqctl why, too");'
    found = [command for text in strings_of(code, {}) for command in in_message(text, checker.names)]
    assert found == ["kick VALUE", "why"], found
    assert list(in_markdown("`vibemqctl why` helps. Run `vibemqctl\nban`.\n\n    $ vibemqctl bans | grep a\n")) == \
        [("why", True), ("ban", False), ("bans ", False)]
    assert list(in_manual_page("Then run\n.Ql vibemqctl kick ID .\n")) == [("kick ID", False)]


run(given)
