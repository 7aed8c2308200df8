# SPDX-License-Identifier: Apache-2.0
"""selection.py - areas.txt is complete, and ./dev test runs the programs of an area or of the changed files"""
import glob
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

from lib.daemon import BUILD
from lib.tap import run, skip, test
from runner import areas, choice

TOP = pathlib.Path(choice.HERE).parents[1]
TABLE = areas.read_table()

# The tests under "A promise" in HACKING.md, each with files that implement its rules.
PROMISES = {
    "unit/test-syncs": "plugins/persist/{disk_posix,end_note}.c src/segment/file.c "
                       "src/tools/{ctl/archive,passwd/userfile}.c",
    "unit/test-{wal,wal-crash,wal-full,wal-starts,vault}": "plugins/persist/{wal,vault}.c",
    "sim/acknowledgements.py": "src/{net/conn_held,net/conn_subacks,core/deliver,control/common/confirm,queue/seal}.c "
                               "plugins/cluster/{relay/incoming/inbox,migration/move,replication/writer}.c "
                               "plugins/cluster/failover/drain.c "
                               "plugins/{bridge/retained/notes,persist/commit}.c",
    "wire/stalled.py": "src/{journal/stall,net/conn_held,net/disk_wait}.c",
    "unit/test-{builtin,replica,writer,agent_saves}":
        "plugins/cluster/{store/builtin,replication/replica,replication/writer,agent/agent}.c",
    "unit/test-drain": "plugins/cluster/{failover/drain,migration/handover,relay/peer_drain}.c",
    "{cluster/backup,wire/shelf}.py": "src/{control/backup,tools/ctl/backup,session/storage/snapshot,segment/shelf}.c",
    "{unit/test-queue_model,wire/burst_promises.py}": "src/{queue/queue,session/burst/burst,session/send}.c",
    "unit/test-ordering": "src/{group/ordering,group/merge,queue/sorted}.c",
    "plugins/export_{receipts,republish,postgresql}.py":
        "plugins/export/{engine,drivers/republish,drivers/postgresql}.c",
    "wire/database_rows.py": "plugins/auth/postgresql/{pg_rows,postgresql}.c",
    "plugins/{subscribe_hook,hooks,examples}.py":
        "src/net/{conn_filters,conn_in,conn_subacks,connect}.c src/session/{subscriptions.c,for_plugins.h}",
    "wire/closed_access.py": "src/{daemon/listener_guard,net/authenticate,net/transport/websocket,plugin/plugin}.c "
                             "src/conf/doubt.c plugins/{cluster/link/protection,auth/token/tokens}.c",
    "wire/removed_keys.py": "src/net/tls/tls_revocation.c",
    "plugins/publish_guards.py": "src/{core/plugins/publish_hook,session/receive}.c",
}

AUTH, BRIDGE, WILL = "tests/wire/auth.sh", "tests/plugins/bridge.sh", "tests/wire/will.sh"
RULES = "tests/rules/layers.sh"


def all_programs():
    programs = subprocess.check_output(["make", "-s", "list-tests"], cwd=BUILD, text=True).split()
    if not any(name.startswith("tests/unit/") for name in programs):
        skip("this build has no unit tests, as Check is not installed")
    return programs


@test
def each_program_is_in_an_area(_):
    missing = [name for name in all_programs() if not any(area.has_program(name) for area in TABLE.values())]
    assert not missing, "add these to tests/runner/areas.txt: %s" % missing


@test
def each_pattern_matches_something(_):
    programs = all_programs()
    for name, area in {**TABLE, "PRODUCT_CHECKS": areas.Area(tests=areas.PRODUCT_CHECKS)}.items():
        unused = [pattern for pattern in area.source if not glob.glob(pattern, root_dir=TOP)]
        unused += [pattern for pattern in area.tests if not any(choice.matches(one, [pattern]) for one in programs)]
        assert not unused, "these patterns of [%s] match nothing: %s" % (name, unused)


@test
def the_file_of_a_promise_selects_its_test(_):
    programs = all_programs()
    for tests, files in PROMISES.items():
        for path in (path for word in files.split() for path in areas.expand_braces(word)):
            assert (TOP / path).exists(), path
            selected = areas.select(TABLE, [path], programs).values()
            for name in areas.expand_braces("tests/" + tests):
                assert name in programs and any(area.has_program(name) for area, _ in selected), (path, name)


@test
def a_file_without_an_area_selects_core_or_quick_or_its_own_program(_):
    for path, name in (("src/new/new.c", "core"), ("tests/lib/wait.py", "quick"),
                       ("tests/unit/test-buf.c", "tests/unit/test-buf")):
        assert next(iter(areas.select(TABLE, [path], ["tests/unit/test-buf"]))) == name


def write(top, path, text):
    file = pathlib.Path(top, path)
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text, encoding="utf-8")
    return file


def git(top, *words):
    subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@example.org", *words], cwd=top, check=True,
                   capture_output=True, env={"PATH": os.environ["PATH"]})


def make_tree(top):
    """A source tree with four test programs, and nothing to build."""
    write(top, "dev", "#!/bin/sh\n").chmod(0o755)
    for name in AUTH, BRIDGE, WILL, RULES:
        write(top, name, "echo 1..1; echo ok 1 - a\n")
    for tree in "build-test", "build-asan":
        write(top, tree + "/Makefile", "list-tests:\n\t@echo %s %s %s %s\n" % (AUTH, BRIDGE, WILL, RULES))


def expect_run(top, words, programs, kind="release", status=0):
    """Checks which programs the runner starts for these words, and returns its output."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("GIT_")}
    done = subprocess.run([sys.executable, TOP / "tests/runner/main.py", *words.split()], text=True, check=False,
                          env=dict(environment, VMQ_TOP_SRCDIR=top), stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    logs = glob.glob("tests/*/*.log", root_dir=os.path.join(top, "build-test/logs", kind))
    assert (done.returncode, {log.removesuffix(".log") for log in logs}) == (status, set(programs)), (logs, done.stdout)
    return done.stdout


@test
def areas_combine_with_parts_and_paths(top):
    make_tree(top)
    assert all("\n" + name in expect_run(top, "areas", []) for name in ("auth", "core"))
    assert "auth, bridge" in expect_run(top, "auht", [], status=1)
    assert "no program" in expect_run(top, "runner asan", [], "asan", status=1)
    expect_run(top, "auth", [AUTH])
    expect_run(top, "auth bridge asan", [AUTH, BRIDGE], "asan")
    expect_run(top, "bridge tests/wire/wi", [BRIDGE, WILL])
    expect_run(top, "tests/wire/wi", [WILL])
    expect_run(top, "quick", [AUTH, WILL, RULES], "quick")


@test
def changed_runs_the_tests_of_new_edited_and_moved_files(top):
    if not shutil.which("git"):
        skip("git is not installed")
    make_tree(top)
    write(top, ".gitignore", "build-*\n")
    assert "git repository" in expect_run(top, "changed", [], status=1)
    git(top, "init", "-b", "main")
    git(top, "add", ".")
    git(top, "commit", "-m", "first")
    assert "No file differs" in expect_run(top, "changed", [])
    assert "commit" in expect_run(top, "changed nowhere", [], status=1)
    write(top, "plugins/auth/new one.c", "int one;\n")
    assert expect_run(top, "changed", [AUTH, RULES]).startswith("auth: plugins/auth/new one.c\n")
    git(top, "checkout", "-b", "work")
    git(top, "add", ".")
    git(top, "commit", "-m", "second")
    write(top, WILL, "echo 1..1; echo ok 1 - b\n")
    expect_run(top, "changed asan", [WILL], "asan")
    expect_run(top, "changed main", [AUTH, WILL, RULES])
    git(top, "mv", "plugins/auth", "plugins/bridge")
    expect_run(top, "changed", [AUTH, BRIDGE, WILL, RULES])


run(given=lambda _: tempfile.TemporaryDirectory(prefix="vibemq-"))
