# SPDX-License-Identifier: Apache-2.0
"""loading.py - if a plugin cannot be loaded or started, the daemon does not start, and logs which one and why

What can be mended in the configuration ends with 78, also with --check-config; a plugin that was
found right but does not start, with 1.
"""
import contextlib
import os
import re
import signal
import subprocess

from lib import daemon
from lib.daemon import Daemon
from lib.tap import PATIENCE, config, run, test
from lib.tiny import await_said, path, plugins, said, section
from lib.wait import wait_until

EX_CONFIG, CANNOT_START = 78, 1


class Refused(Daemon):
    """A daemon that must not start."""

    def __enter__(self):
        return self

    def ends(self, status):
        self.spawn()
        assert self.wait_exit() == status, "status %d: %s" % (self.process.returncode, self.log())
        assert not self.logged(r"listening on|\bready\b"), self.log()
        self.check_log()
        return self.log()

    def refuses(self, *words):
        """Started or only checked, it logs this text, and its exit status is that of a wrong configuration."""
        checked = subprocess.run([os.path.join(daemon.BUILD, "vibemqd"), "--check-config", "-c", self.write_settings()],
                                 capture_output=True, text=True, timeout=60 * PATIENCE, check=False)
        assert checked.returncode == EX_CONFIG, checked
        for said_so in (checked.stderr, self.ends(EX_CONFIG)):
            for word in words:
                assert word in said_so, "%r is not in %s" % (word, said_so)
        # file:line:column of the section or of the wrong key
        assert re.search(r"vibemqd\.yaml:\d+:\d+: ", checked.stderr), checked.stderr


def refused(*sections):
    """A daemon with a plugin that works, and then these sections."""
    return Refused(plugins(section("on_started", "good"), *sections))


# -- cannot be loaded

@test
def another_abi_version_is_refused_and_both_are_named():
    with open(os.path.join(os.environ.get("VMQ_TOP_SRCDIR", "."), "include/vibemq/abi.h"), encoding="utf-8") as file:
        ours = int(re.search(r"VMQ_ABI_VERSION (\d+)u", file.read()).group(1))
    with refused(section("other_abi", "new")) as broker:
        broker.refuses(path("other_abi"), "ABI %d," % (ours + 1), "has ABI %d:" % ours)


@test
def a_plugin_of_another_size_is_refused():
    with refused(section("too_small", "small")) as broker:
        broker.refuses(path("too_small"), "has a VmqPlugin of 16 bytes")


@test
def a_plugin_that_sets_an_unknown_hook_is_refused():
    with refused(section("later_hook", "later")) as broker:
        broker.refuses(path("later_hook"), "sets a hook that this vibemqd does not know")
    with Daemon(plugins(section("later_table", "later"))) as broker:
        broker.client("anna").pinged()


@test
def a_plugin_without_init_is_refused():
    with refused(section("no_init", "n")) as broker:
        broker.refuses(path("no_init"), "has no init()")


@test
def a_missing_file_is_named():
    with refused({"name": "hello"}) as broker:
        broker.refuses('cannot load plugin "hello"', "hello.so", "No such file", "install the package vibemq-hello")
    with refused({"name": "hello", "file": "/nowhere/hello.so"}) as broker:
        broker.refuses('cannot load plugin "hello"', "/nowhere/hello.so")


@test
def a_file_that_is_not_a_shared_object_is_refused():
    with refused({"name": "text", "file": os.path.abspath(__file__)}) as broker:
        broker.refuses('cannot load plugin "text"', os.path.basename(__file__))


@test
def a_shared_object_that_is_not_a_plugin_is_refused():
    with refused(section("no_symbol", "none")) as broker:
        broker.refuses(path("no_symbol"), "is not a vibemq plugin: it has no symbol vmq_plugin")


@test
def a_missing_function_is_named():
    with refused(section("unresolved", "u")) as broker:
        broker.refuses('cannot load plugin "u"', "vmq_of_nobody")


def odd_table(**options):
    return {"name": "odd", "file": path("odd_table"), **options}


@test
def a_mistake_in_a_table_of_options_is_named_with_its_plugin():
    for options, words in (({"list": [{"name": "a"}]}, "filters: a list or section cannot have a fallback"),
                           ({"list": [{"filters": "a"}]}, "filters: a list or section cannot have a fallback"),
                           ({"section": [{"name": "a"}]}, "inner: a list or section cannot have a fallback"),
                           ({"endless": [{"name": "a"}]}, "again: this section contains itself"),
                           ({"no_choices": "a"}, "no_choices: it has no choices"),
                           ({"no_type": "a"}, "no_type: its type is unknown"),
                           ({"reads_in": "on_check"}, 'wait: its fallback "\\"30s\\"" is not valid')):
        with refused(odd_table(**options)) as broker:
            broker.refuses(words, 'the plugin "odd" must correct its table of options')
    with refused(odd_table(reads_in="init")) as broker:
        log = broker.ends(EX_CONFIG)
        assert "wait: its fallback" in log and 'the plugin "odd" must correct' in log, log


@test
def a_mistake_in_a_table_of_options_that_has_no_effect_does_not_stop_the_broker():
    for options, is_warned in ({"no_table": [{"name": "a"}]}, True), ({"reads_in": "init", "wait": "1s"}, False):
        with Daemon(plugins(odd_table(**options))) as broker:
            broker.reload()
            assert broker.logged("reloaded") and bool(broker.logged("wait: its fallback")) == is_warned, broker.log()


@test
def a_plugin_that_reads_an_invalid_fallback_in_a_reload_keeps_its_options():
    with Daemon(plugins(odd_table(reads_in="on_reload", wait="1s"))) as broker:
        broker.reload(**plugins(odd_table(reads_in="on_reload", wait="2s")))
        for _ in range(4):      # the broker frees the configurations that it does not need
            broker.reload(**plugins(odd_table(reads_in="on_reload")))
            assert re.findall(r"wait=(\d+)", broker.log())[-1] == "2000", broker.log()
        error = r'error.*wait: its fallback .* "odd" must correct .*; it keeps its old options'
        assert broker.logged(error), broker.log()
        assert broker.logged(r"restart.*odd\.wait|odd\.wait.*restart"), broker.log()
        broker.reload(**plugins(odd_table(reads_in="on_reload", wait="3s")))
        assert re.findall(r"wait=(\d+)", broker.log())[-1] == "3000", broker.log()


@test
def options_are_checked_before_any_plugin_starts():
    with refused(section("on_reload", "a", wrod="x")) as broker:
        broker.refuses('unknown key "wrod", did you mean "word"?')
    with refused({"name": "a", "file": path("on_reload")}) as broker:
        broker.refuses('"label" is missing')
    with refused({"file": path("on_reload"), "label": "a"}) as broker:
        broker.refuses("a plugin needs a name")
    cluster = os.path.join(Daemon.plugin_dir, "cluster.so")
    with refused({"name": "cluster", "file": cluster, "node_id": "n" * 256}) as broker:
        broker.refuses("node_id: has 256 bytes; the maximum is 255")


@test
def a_name_can_appear_only_once():
    with refused(section("on_started", "good")) as broker:
        broker.refuses('"good" appears twice')


@test
def more_than_32_plugins_are_refused():
    with refused(*[section("on_started", "p%d" % i) for i in range(32)]) as broker:
        broker.refuses("more than 32 plugins")


# -- cannot be started

@test
def a_failed_init_is_logged_and_ends_the_earlier_plugins():
    with refused(section("fails", "f", word="aloud"), section("on_started", "after")) as broker:
        log = broker.ends(EX_CONFIG)
        assert re.search(r"error.*vibemqd\.yaml:\d+:\d+: word: it is not my day", log), log
        await_said(broker, "init", [("good", 0, "word=none")])
        await_said(broker, "exit", [("good", 0, "word=none")])


@test
def a_failed_init_without_an_error_is_logged():
    with refused(section("fails", "f")) as broker:
        log = broker.ends(CANNOT_START)
        assert re.search(r"error.*vibemqd\.yaml:\d+:\d+: .*\bf\b.* did not start and gave no reason", log), log


# -- can be loaded

@test
@config(**plugins({"name": "bare", "file": path("bare")}))
def a_plugin_needs_only_init(broker):
    assert broker.logged("bare init")
    broker.client("c").published("x", b"", 1)


@test
@config(**plugins(section("short_hooks", "a"), section("on_reload", "b")))
def hooks_after_the_end_of_a_shorter_table_are_not_called(broker):
    broker.signal(signal.SIGHUP)
    wait_until(lambda: broker.logged("reloaded"), 5, "the reload")
    await_said(broker, "on_reload", [("b", 0, "label=b word=none")])


@test
@config(**plugins(*[section("on_started", "p%d" % i) for i in range(32)]))
def thirty_two_plugins_are_accepted(broker):
    assert [label for label, _, _ in said(broker, "on_started")] == ["p%d" % i for i in range(32)]


def given(one):
    return daemon.for_test(one) if one.config else contextlib.nullcontext()


run(given=given)
