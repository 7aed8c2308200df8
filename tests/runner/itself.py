# SPDX-License-Identifier: Apache-2.0
"""itself.py - the runner counts every test once, and takes nothing for a pass that is none"""
import contextlib
import io
import os
import signal
import subprocess
import sys
import tempfile

from lib import idle
from lib.tap import run, test
from lib.wait import wait_until
from runner import choice
from runner.jobs import Program
from runner.results import Report
from runner.schedule import Schedule


def verdict(folder, name, source, kind="release"):
    """Runs a test program. Returns whether the run is green, its last line, and all that it prints."""
    with open(os.path.join(folder, name), "w", encoding="utf-8") as file:
        file.write(source)
    with contextlib.redirect_stdout(io.StringIO()) as printed:
        report, schedule = Report(os.path.join(folder, "logs")), Schedule()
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
def a_new_test_runs_in_every_build(folder):
    names = ["tests/new/one.py", "tests/new/test-one"]
    for kind in ("release", "asan", "tsan"):
        assert sorted(choice.choose(kind, names, folder)) == names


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
