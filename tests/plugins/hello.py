# SPDX-License-Identifier: Apache-2.0
"""hello.py - contrib/hello, built with make and pkg-config against the installed headers, as its users do

Everything is installed into a folder of the test's own; the vibemq.pc there is told where that is.
"""
import os
import re
import signal

from lib.installed import SOURCE, Installed, call, make_variable
from lib.tap import run, test, within
from lib.users import resume, write_users
from lib.wait import wait_until


@test
@within(120)
def each_header_can_be_included_alone(installed):
    headers = os.path.dirname(installed.find("vibemq.h"))
    assert sorted(os.listdir(headers)) == sorted(os.listdir(os.path.join(SOURCE, "include", "vibemq")))
    flags = installed.tool("pkg-config", "--cflags", "vibemq").split()
    for header in os.listdir(headers):
        source = os.path.join(installed.dir, "alone.c")
        with open(source, "w", encoding="utf-8") as file:
            file.write("#include <vibemq/%s>\n" % header)
        call(*make_variable("CC").split(), "-std=c11", "-Wall", "-Wextra", "-Werror", "-fsyntax-only",
             *flags, source)


@test
@within(120)
def the_broker_has_every_function_of_the_headers(installed):
    promised = set()
    headers = os.path.dirname(installed.find("vibemq.h"))
    for header in os.listdir(headers):
        with open(os.path.join(headers, header), encoding="utf-8") as file:
            promised.update(re.findall(r"^VMQ_EXPORT[^(;]*?\b(vmq_\w+)\s*\(", file.read(), re.M))
    there = set(call("nm", "-D", "--defined-only", "-P", installed.vibemqd).split())
    assert len(promised) > 60 and promised <= there, (len(promised), sorted(promised - there))


@test
@within(120)
def hello_can_be_built_and_installed(installed):
    built = installed.make("install")
    assert "-I" + installed.dir in built and SOURCE + "/include" not in built, built
    with installed.daemon(greeting="Welcome") as broker:
        witness = broker.client("witness")
        witness.subscribed("hello")
        client = broker.client("anna")
        witness.expect_publish("hello", b"Welcome, anna!")
        client.disconnect()
        witness.expect_publish("hello", b"Goodbye, anna!")
        broker.settings["plugins"][0]["greeting"] = "Ciao"
        broker.write_settings()
        broker.signal(signal.SIGHUP)
        wait_until(lambda: broker.logged(r"broker: configuration reloaded"), 5, "the reload")
        broker.client("berta")
        witness.expect_publish("hello", b"Ciao, berta!")
        broker.stop()
        assert broker.logged("hello: 3 clients were greeted"), broker.log()


@test
@within(120)
def the_example_of_the_manual_page_works(installed):
    with open(os.path.join(SOURCE, "man", "vibemq_plugin.3"), encoding="utf-8") as file:
        page = file.read()
    (text,) = re.findall(r"^\.Bd [^\n]*\n(#include <vibemq/plugin\.h>\n.*?)^\.Ed$", page, re.M | re.S)
    assert "\\" not in text and "\n." not in text, "what troff would change"
    source, built = (os.path.join(installed.dir, "ban." + ending) for ending in ("c", "so"))
    with open(source, "w", encoding="utf-8") as file:
        file.write(text)
    flags = installed.tool("pkg-config", "--cflags", "--libs", "vibemq").split()
    call(*make_variable("CC").split(), *make_variable("SANITIZE").split(), "-Wall", "-Wextra", "-Werror",
         "-std=c11", "-fPIC", "-shared", "-o", built, source, *flags)
    with installed.daemon(name="ban", file=built, client="mallory") as broker:
        broker.client("anna").pinged()
        mallory = broker.open()
        mallory.connect("mallory")
        mallory.expect_refused(0x8A, None)
        assert broker.logged("this client is banned"), broker.log()
    broker = installed.daemon(name="ban", file=built, client="mallory")
    broker.settings["plugins"].append({"name": "auth", "users": write_users(broker, "ann", "bob")})
    with broker:
        resume(broker, "bob", 0, "device").disconnect()
        write_users(broker, "ann")
        broker.reload()
        resume(broker, "ann", 0, "device")      # the identifier of the removed user is free
        assert not broker.logged("warn +plugin: "), broker.log()


@test
@within(120)
def hello_reports_an_invalid_topic(installed):
    installed.make("install")
    broker = installed.daemon(topic="hello/#")
    try:
        broker.spawn()
        assert broker.wait_exit() == 78
        assert broker.logged(r'vibemqd\.yaml:\d+:\d+: topic: "hello/#" is not a topic name'), broker.log()
        broker.check_log()
    finally:
        broker.close()


def given(_):
    return Installed()


run(given=given)
