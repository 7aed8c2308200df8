# SPDX-License-Identifier: Apache-2.0
"""lint.py - runs the linters on new files; prints TAP

    lint.py [--only FILE ...]

A file is new unless unlinted.txt names it. In older manual pages mandoc looks only for errors, which spoil the page.
clang-tidy takes its flags from the build tree, which must be configured.
"""
import functools
import os
import re
import shlex
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

TOP = os.path.realpath(os.environ["VMQ_TOP_SRCDIR"])
BUILD = os.environ["VMQ_TOP_BUILDDIR"]
UNLINTED = "tests/rules/unlinted.txt"
FOLDERS = (".ci", "contrib", "docs", "etc", "include", "man", "plugins", "src", "tests")
PACKAGES = "contrib/docker/mosquitto:contrib/mosquitto2vibemq"      # where scripts find theirs
# Headers that need the include path of a certain source.
INCLUDED_BY = {"include/internal/libpq.h": "plugins/auth/postgresql/pg_pool.c",
               "tests/unit/auth_fixture.h": "tests/unit/test-auth.c",
               "tests/unit/bridge_sim.h": "tests/unit/test-bridge-gate.c"}
ANALYZER_STEPS = 20000      # for each function; clang's default takes ten times as long
CLANG_FORMAT = ("clang-format", "--dry-run", "--Werror", "--ferror-limit=1")
# A Node.js that is not Debian's finds Debian's modules only through NODE_PATH.
ESLINT = ("env", "NODE_PATH=/usr/share/nodejs", "eslint", "--format=unix", "--no-eslintrc",
          "--config=tests/rules/eslintrc.json")
TSC = ("tsc", "--allowJs", "--checkJs", "--noEmit", "--target", "es2022", "tests/rules/console.d.ts")


def all_files():
    found = [name for name in os.listdir(TOP) if os.path.isfile(os.path.join(TOP, name))
             and (name in ("dev", "bootstrap") or name.endswith((".c", ".h", ".py", ".sh")))]
    for folder in FOLDERS:
        for path, _, names in os.walk(os.path.join(TOP, folder)):
            found += [os.path.relpath(os.path.join(path, name), TOP) for name in names]
    return sorted(found)


def read_unlinted():
    with open(os.path.join(TOP, UNLINTED), encoding="utf-8") as file:
        return {line.strip() for line in file if not line.startswith("#")}


@functools.cache
def language(path):
    """"c", "python", "shell", "javascript", "manual" or None."""
    if path.endswith((".c", ".h")):
        return "c"
    if path.endswith(".js"):
        return "javascript"
    if re.fullmatch(r"man/.*\.\d", path):
        return "manual"
    with open(os.path.join(TOP, path), "rb") as file:
        first = file.readline(100)
    if path.endswith(".py") or re.match(rb"#!.*python", first):
        return "python"
    if path.endswith((".sh", ".bash")) or re.match(rb"#!.*\b(ba|da)?sh\b", first):
        return "shell"
    return None


@functools.cache
def compiler_flags():
    """The flags of the preprocessor for each C file that the build compiles."""
    # Even with -n, -B would make the files anew that the Makefile includes, and empty the lists of headers in them.
    with open(os.path.join(BUILD, "Makefile"), encoding="utf-8") as file:
        rules = "".join(line for line in file if not line.startswith("include "))
    commands = subprocess.run(["make", "-f", "-", "-nB", "-o", "Makefile", "-o", "config.status", "V=1",
                               "test-programs"], input=rules, cwd=BUILD, stdout=subprocess.PIPE, text=True,
                              check=True).stdout
    flags = {}
    for command in commands.splitlines():
        source = re.search(r" -c -o \S+ .*?([\w/.-]+\.c)\b", command)
        if source:
            words = shlex.split(command[:source.start()])
            flags[re.sub(r"^.*?\b(?=(contrib|plugins|src|tests)/)", "", source.group(1), count=1)] = [
                word for word in words if word.startswith(("-I", "-D", "-std="))]
    return flags


def flags_for(path):
    """A header, or a file that only a test compiles, gets the flags of the most similar path."""
    flags = compiler_flags()
    path = INCLUDED_BY.get(path, path)
    return flags[max(flags, key=lambda other: len(os.path.commonprefix([path, other])))]


def clang_tidy(path, headers):
    return ["clang-tidy", "--quiet", "--config-file=" + os.path.join(TOP, ".clang-tidy"),
            "--header-filter=/(%s)$" % "|".join(map(re.escape, headers)), os.path.join(TOP, path), "--", "-xc",
            *flags_for(path), "-include", "./config.h", "-Wno-pragma-once-outside-header",
            "-Xclang", "-analyzer-config", "-Xclang", "max-nodes=%d" % ANALYZER_STEPS]


def checks(new, manuals):
    """Yields the name, the command and the working folder of each check."""
    c, python, shell, javascript = ([path for path in new if language(path) == one]
                                    for one in ("c", "python", "shell", "javascript"))
    headers = [path for path in c if path.endswith(".h")]
    if c:
        yield "clang-format would change none of %d files" % len(c), [*CLANG_FORMAT, *c], TOP
    for path in c:
        if path.endswith(".c") or path[:-1] + "c" not in c:     # other headers are checked with their source
            yield "clang-tidy accepts " + path, clang_tidy(path, headers), BUILD
    if python:
        yield "flake8 accepts %d files" % len(python), ["flake8", *python], TOP
    for path in python:
        if not path.startswith("tests/"):
            yield "mypy accepts " + path, ["env", "MYPYPATH=" + PACKAGES, "mypy", "--strict", "--cache-dir",
                                           os.path.join(BUILD, "mypy"), path], TOP
    if javascript:
        yield "eslint accepts %d files" % len(javascript), [*ESLINT, *javascript], TOP
    if typed := [path for path in javascript if not path.startswith("tests/")]:
        yield "tsc accepts %d files" % len(typed), [*TSC, *typed], TOP
    for path in shell:
        yield "shellcheck accepts " + path, ["shellcheck", path], TOP
    for path in manuals:
        yield "mandoc accepts " + path, ["mandoc", "-Tlint", "-Wwarning" if path in new else "-Werror", path], TOP


def complaints(check):
    _, command, folder = check
    try:
        done = subprocess.run(command, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    except OSError as error:
        return str(error)
    return "" if done.returncode == 0 else done.stdout or "status %d" % done.returncode


def report(number, name, text):
    for line in text.splitlines():
        print("# " + line)
    print("%s %d - %s" % ("not ok" if text else "ok", number, name), flush=True)
    return not text


def main():
    files, unlinted = all_files(), read_unlinted()
    gone = sorted(path for path in unlinted if not os.path.exists(os.path.join(TOP, path)))
    if sys.argv[1:2] == ["--only"]:
        files, gone = sorted(set(files) & {os.path.relpath(os.path.realpath(path), TOP) for path in sys.argv[2:]}), []
    todo = list(checks([path for path in files if path not in unlinted],
                       [path for path in files if language(path) == "manual"]))
    print("1..%d" % (1 + len(todo)))
    passed = report(1, "every file of %s exists" % UNLINTED,
                    "".join("%s is gone: remove its line, or write the new path there\n" % path for path in gone))
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        for number, (check, text) in enumerate(zip(todo, pool.map(complaints, todo)), 2):
            passed &= report(number, check[0], text)
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())
