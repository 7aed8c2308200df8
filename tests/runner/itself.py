# SPDX-License-Identifier: Apache-2.0
"""itself.py - the runner counts every test once, and takes nothing for a pass that is none"""
import ast
import contextlib
import io
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
from unittest import mock

from lib import idle, machine
from lib.daemon import BUILD
from lib.tap import run, test, within
from lib.wait import wait_until
from runner import choice
from runner.jobs import Program, Step
from runner.results import Report
from runner.schedule import Schedule


def verdict(folder, name, source, kind="release", **how):
    """Runs a test program. Returns whether the run is green, its last line, and all that it prints."""
    with open(os.path.join(folder, name), "w", encoding="utf-8") as file:
        file.write(source)
    with contextlib.redirect_stdout(io.StringIO()) as printed:
        report, schedule = Report(os.path.join(folder, "logs"), **how), Schedule()
        schedule.add(Program(report, kind, name, dict(os.environ, VMQ_TOP_SRCDIR=folder, VMQ_TOP_BUILDDIR=folder)))
        schedule.run()
        return report.finish(), printed.getvalue().splitlines()[-1], printed.getvalue()


def printing(folder, *lines, status=0, kind="release"):
    return verdict(folder, "one.sh", "cat <<'END'\n%s\nEND\nexit %d\n" % ("\n".join(lines), status), kind)


@test
def passes_are_counted(folder):
    assert printing(folder, "1..2", "ok 1 - a", "ok 2 - b")[:2] == (True, "2 passed, 0 failed, 0 skipped")


@test
def a_failure_is_printed_with_its_output(folder):
    is_green, last, printed = printing(folder, "1..2", "# fine", "ok 1 - a", "# the cause", "not ok 2 - b", status=1)
    assert (is_green, last) == (False, "1 passed, 1 failed, 0 skipped")
    assert "the cause" in printed and "fine" not in printed, printed
    assert "the cause" in printed.partition("s of CPU time")[2], "the summary repeats it"


@test
def a_skip_that_is_not_listed_fails(folder):
    is_green, last, printed = printing(folder, "1..2", "ok 1 - a", "ok 2 - b # SKIP mosquitto is not installed")
    assert (is_green, last) == (False, "1 passed, 1 failed, 0 skipped") and "mosquitto is not" in printed


@test
def a_listed_skip_is_allowed_only_where_the_list_says(folder):
    lines = ("1..2", "ok 1 - a", "ok 2 - b # SKIP a sanitizer must be loaded first")
    assert printing(folder, *lines, kind="asan")[:2] == (True, "1 passed, 0 failed, 1 skipped")
    assert not printing(folder, *lines)[0]


@test
def what_the_machine_cannot_run_is_named_in_the_summary_and_fails_only_in_ci(folder):
    for reason in machine.NO_IPV6, machine.NO_NAMESPACES:
        lines = ("1..2", "ok 1 - a", "ok 2 - b # SKIP " + reason)
        with mock.patch.dict(os.environ, VMQ_CI=""):
            is_green, _, printed = printing(folder, *lines)
            assert is_green and "\nskipped 1: %s\n" % reason in printed, printed
        with mock.patch.dict(os.environ, VMQ_CI="1"):
            assert printing(folder, *lines)[:2] == (False, "1 passed, 1 failed, 0 skipped")


def building(folder, script):
    """Runs a step. Returns what the runner has printed to a file, which the script can read as `output`."""
    output = pathlib.Path(folder, "output")
    with output.open("w") as file, contextlib.redirect_stdout(file):
        report, schedule = Report(os.path.join(folder, "logs")), Schedule()
        schedule.add(Step(report, "release", "build", ["sh", "-c", script], folder, os.environ, lambda _: None))
        schedule.run(report.say_progress, 0)
        report.finish()
    return output.read_text()


@test
def progress_reaches_a_file_while_a_step_runs(folder):
    printed = building(folder, "echo '  CC   one.o'; until grep -q one.o output; do sleep 0.1; done")
    assert "0 tests so far, 0 failures; 1 programs are left; now build CC one.o\n" in printed, printed


@test
def the_summary_has_an_error_of_the_compiler_that_much_output_has_followed(folder):
    printed = building(folder, "echo 'one.c:35:9: error: the cause'; seq 1000; exit 2")
    assert "one.c:35:9: error: the cause" in printed.partition("s of CPU time")[2], printed


@test
def a_program_fails_if_it_does_not_report_what_it_has_planned(folder):
    for lines in (["1..2", "ok 1"], ["ok 1"], ["1..2", "ok 1", "ok 1"], ["1..0 # SKIP all"], [],
                  ["1..1", "ok 1", "Bail out!"]):
        assert ", 1 failed" in printing(folder, *lines)[1], lines


@test
def a_program_fails_by_its_status_alone(folder):
    assert printing(folder, "1..1", "ok 1 - a", status=66)[:2] == (False, "1 passed, 1 failed, 0 skipped")


@test
def a_test_that_waits_does_not_hold_up_the_next_one(folder):
    assert verdict(folder, "two.py", """
import os
from lib.tap import run, test
from lib.wait import wait_until
test(lambda: wait_until(lambda: os.path.exists("second"), 20))
test(lambda: open("second", "x").close())
run()
""")[:2] == (True, "2 passed, 0 failed, 0 skipped")


FAILING = """
import itertools, os, signal, subprocess
from lib import cluster, packet as p
from lib.daemon import Daemon
from lib.tap import run, test
Daemon.binary = %r

def count(name):
    for n in itertools.count():
        try:
            return os.mkdir("run-%%s-%%d" %% (name, n)) or n
        except FileExistsError:
            pass

def shaky(name):
    n = count(name)
    if %s:
        %s

test(lambda: count("sound"))
for name in range(%d):
    test(lambda name=name: shaky(name))
run()
"""
WITH_CLIENT = "with Daemon() as broker: client = broker.client(); client.subscribed('a'); "


def failing(folder, statement="assert False, 'the cause'", when="n == 0", n_tests=1, **how):
    """One sound test, and others that reach the statement in some of their runs.

    Returns whether the run is green, how often those others have run, and all that the runner prints.
    """
    folder = tempfile.mkdtemp(dir=folder)
    source = FAILING % (os.path.join(BUILD, "vibemqd"), when, statement, n_tests)
    is_green, _, printed = verdict(folder, "shaky.py", source, **how)
    return is_green, sum(name.startswith("run-") for name in os.listdir(folder)) - 1, printed


def fails_at_once(folder, statement, words):
    is_green, n_runs, printed = failing(folder, statement)
    assert (is_green, n_runs) == (False, 1) and words in printed and "FLAKY" not in printed, printed


@test
def a_test_that_fails_once_is_repeated_20_times_and_named_as_flaky(folder):
    is_green, n_runs, printed = failing(folder, WITH_CLIENT + "client.publish('a'); client.taken('a'); 1 / 0")
    assert (is_green, n_runs) == (True, 21), printed
    assert "ZeroDivisionError" in printed.partition("FLAKY release: shaky.py: <lambda>")[2], printed
    assert printed.endswith("\n2 passed, 0 failed, 0 skipped\n"), printed


@test
@within(90)
def a_test_that_fails_every_fifth_time_or_in_the_last_repetition_fails_the_run(folder):
    for when in ("n % 5 == 0", "n in (0, 20)"):
        is_green, _, printed = failing(folder, when=when)
        assert not is_green and "a second time" in printed and "FLAKY" not in printed, printed


@test
def a_repetition_that_reports_nothing_is_a_second_failure(folder):
    assert not failing(folder, "assert n; os._exit(0)", "True")[0]


@test
@within(120)
def a_fourth_test_that_fails_once_fails_the_run(folder):
    is_green, n_runs, printed = failing(folder, n_tests=4)
    assert (is_green, n_runs) == (False, 3 * 21 + 1) and "4 passed, 1 failed" in printed, printed


@test
def a_strict_run_repeats_nothing(folder):
    assert failing(folder, most_flaky=0)[:2] == (False, 1)


@test
def a_test_that_crashes_once_fails_at_once(folder):
    fails_at_once(folder, "os.abort()", "status -6")


@test
def a_daemon_that_crashes_once_fails_the_run_even_if_the_test_does_not_notice(folder):
    for then in ("pass", "client.pinged()", "broker.start()"):
        fails_at_once(folder, WITH_CLIENT + "broker.signal(signal.SIGABRT); broker.wait_exit(); " + then,
                      "vibemqd has crashed with SIGABRT")


@test
def the_report_of_a_sanitizer_fails_at_once_wherever_it_is_written(folder):
    report = "'==1==ERROR: Address' 'Sanitizer: heap-use-after-free'"
    for statement in (WITH_CLIENT + "print(%s, file=open(broker.log_path, 'a'), flush=True)",
                      "subprocess.run(['echo', 'vibemqctl', %s], capture_output=True)", "print(%s)"):
        fails_at_once(folder, statement % report, "AddressSanitizer")


@test
def a_lost_or_doubled_message_fails_at_once(folder):
    for steps, words in (("client.expect_publish('a', timeout=0.01)", "a lost message"),
                         ("client.publish('a'); client.expect_quiet()", "a doubled or unexpected message"),
                         ("broker.client('b', clean=False, session_present=1)", "a lost session"),
                         ("assert len(cluster.drain(client)) == 1", "compares messages itself")):
        fails_at_once(folder, WITH_CLIENT + steps, words)


@test
def a_repeatable_failure_does_not_hide_how_its_program_has_ended(folder):
    source = "case $1 in --only=1) echo 1..1; echo ok 1 - a ;; *) echo %s; echo 'not ok 1 - a %s'; exit %d ;; esac"
    assert verdict(folder, "one.sh", source % ("1..1", "# REPEATABLE", 1))[0]
    for how in (("1..2", "# REPEATABLE", 1), ("1..1", "# REPEATABLE", 139), ("1..1", "", 1)):
        assert not verdict(folder, "one.sh", source % how)[0], how


@test
def a_process_is_idle_when_it_has_done_what_it_was_sent(folder):
    """Its second thread gets the work from the first one."""
    source = """if True:
        import os, queue, threading
        work = queue.Queue()
        def serve():
            while name := work.get():
                sum(range(20000))
                os.mkdir(name)
        threading.Thread(target=serve, daemon=True).start()
        print(flush=True)
        while name := os.read(0, 100):
            work.put(name)
    """
    with subprocess.Popen([sys.executable, "-c", source], cwd=folder, bufsize=0, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        for n in range(20):
            began = idle.cpu_time_ns(process.pid)
            process.stdin.write(b"%d" % n)
            idle.await_idle(process.pid)
            if idle.cpu_time_ns(process.pid) - began < idle.BUSY_NS:
                assert len(os.listdir(folder)) == n + 1
            wait_until(lambda: len(os.listdir(folder)) == n + 1)


@test
def a_process_that_is_always_busy_frozen_or_gone_is_not_waited_for(_):
    with subprocess.Popen(["sh", "-c", "while :; do :; done"]) as process:
        try:
            idle.await_idle(process.pid)
            assert idle.cpu_time_ns(process.pid) >= idle.BUSY_NS
            process.send_signal(signal.SIGSTOP)
            idle.await_idle(process.pid)
        finally:
            process.kill()
    idle.await_idle(process.pid)


@test
def tests_that_wait_begin_before_those_that_compute_even_if_their_build_is_later(folder):
    report, schedule = Report(os.path.join(folder, "logs")), Schedule()
    for kind, name in (("lint", "tests/rules/lint.py"), ("release", "tests/wire/a.py"), ("asan", "tests/cluster/a.py")):
        schedule.add(Program(report, kind, name, os.environ))
    assert [schedule.next_job().kind for _ in range(3)] == ["asan", "release", "lint"]


@test
def a_new_test_runs_in_every_build(folder):
    names = ["tests/new/one.py", "tests/new/test-one"]
    for part in ("main", "release", "asan", "tsan"):
        assert sorted(choice.choose(part, names, folder)) == names


def all_programs():
    return set(subprocess.check_output(["make", "-s", "list-tests"], cwd=BUILD, text=True).split())


@test
def main_and_slow_run_each_program_once(folder):
    every = all_programs()
    main, slow = (choice.choose(part, every, folder) for part in ("main", "slow"))
    assert sorted(main + slow) == sorted(every)
    assert {"tests/clients/outages.py", "tests/cost/table.py", "tests/plugins/export_postgresql.py",
            "tests/unit/test-remote"} <= set(slow)
    assert {"tests/cluster/scenarios.py", "tests/wire/will.py", *choice.ESSENTIAL} <= set(main)


@test
def whatever_runs_a_server_or_a_browser_in_the_library_makes_its_callers_slow(_):
    """Otherwise ./dev test would pass here, and fail on a machine that has only its packages."""
    found = []
    for path in pathlib.Path(choice.HERE, "../lib").glob("*.py"):
        text = path.read_text(encoding="utf-8")
        lines = text.splitlines()
        found += [node.name for node in ast.parse(text).body if isinstance(node, (ast.FunctionDef, ast.ClassDef)) and
                  re.search(choice.NAMES_OTHER_PROGRAM, "\n".join(lines[node.lineno:node.end_lineno]))]
    assert "Etcd" in found and not [name for name in found if not choice.USES_OTHER_PROGRAMS.search(name + "(")], found


@test
def the_three_thirds_cover_all_that_asan_runs(folder):
    whole = choice.choose("asan", all_programs(), folder)
    thirds = [choice.take_third(whole, third) for third in range(3)]
    for name in whole:
        assert sum(name in third for third in thirds) == (1 if choice.is_script(name) else 3), name
    assert set().union(*thirds) == set(whole)


@test
def a_run_that_continues_another_counts_both_once(folder):
    source = "echo 1..2; echo ok 1 - a; echo %s 2 - b"
    assert verdict(folder, "one.sh", source % "not ok")[1] == "1 passed, 1 failed, 0 skipped"
    is_green, last, printed = verdict(folder, "two.sh", source % "ok", continues=True)
    assert (is_green, last) == (False, "3 passed, 1 failed, 0 skipped") and "FAIL release: one.sh: b" in printed
    assert verdict(folder, "two.sh", source % "ok", continues=True)[:2] == (True, "2 passed, 0 failed, 0 skipped")


@test
def a_program_that_has_started_no_thread_is_left_out_under_the_thread_sanitizer(folder):
    os.makedirs(os.path.join(folder, "logs", "release"))
    for name, last in (("alone", choice.NO_THREAD_STARTED), ("threads", "")):
        with open(os.path.join(folder, "logs", "release", name + ".log"), "w", encoding="utf-8") as file:
            file.write("1..1\nok 1 - a\n" + last)
    names = ["alone", "threads", "not begun"]
    assert choice.choose("tsan", names, folder) == ["threads", "not begun"]
    assert choice.choose("asan", names, folder) == names


run(given=lambda _: tempfile.TemporaryDirectory(prefix="vibemq-"))
