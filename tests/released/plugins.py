#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""plugins.py - plugins that were written or compiled for the last release still work"""
import contextlib
import glob
import os
import re
import subprocess
import tempfile

from lib import packet as p
from lib.daemon import BUILD, Daemon
from lib.tap import run, test, within
from lib.web import add_http, fetch
from released import steps
from released.releases import HERE, SOURCE, for_releases, unpack

TODAY = os.path.join(SOURCE, "include")


def call(*arguments):
    done = subprocess.run(arguments, text=True, check=False, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert done.returncode == 0, "%s\n%s" % (" ".join(arguments), done.stdout)
    return done.stdout


def cc(headers, *arguments):
    with open(os.path.join(BUILD, "Makefile"), encoding="utf-8") as file:
        made = dict(re.findall(r"^(CC|SANITIZE|GLIB_CFLAGS|GLIB_LIBS) *= *(.*)$", file.read(), re.M))
    return call(*" ".join((made["CC"], made["SANITIZE"], made["GLIB_CFLAGS"])).split(), "-I" + headers,
                "-std=c11", "-Wall", "-Wextra", "-Werror", *arguments, *made["GLIB_LIBS"].split())


def compiled(folder, source, headers):
    built = os.path.join(folder, os.path.basename(source)[:-1] + "so")
    cc(headers, "-fPIC", "-shared", "-fvisibility=hidden", "-o", built, source)
    return built


def headers_of(release, folder):
    return os.path.join(unpack(release, "source.tar.xz", folder), "include")


def check_hello(folder, headers):
    built = compiled(folder, os.path.join(folder, "contrib", "hello", "hello.c"), headers)
    section = {"name": "hello", "file": built, "greeting": "Welcome"}
    with Daemon({"plugins": [section]}) as broker:
        witness = broker.client("witness")
        witness.subscribed("hello")
        client = broker.client("anna")
        witness.expect_publish("hello", b"Welcome, anna!")
        client.disconnect()
        witness.expect_publish("hello", b"Goodbye, anna!")
        broker.reload(plugins=[dict(section, greeting="Ciao")])
        broker.client("berta")
        witness.expect_publish("hello", b"Ciao, berta!")
        broker.stop()
        assert broker.logged("hello: 3 clients were greeted"), broker.log()


@for_releases("source.tar.xz")
def hello_works_with_the_headers_of_today(folder, release):
    unpack(release, "source.tar.xz", folder)
    check_hello(folder, TODAY)


@for_releases("source.tar.xz")
def hello_works_as_it_was_compiled(folder, release):
    check_hello(folder, headers_of(release, folder))


# ---- every declaration of the headers ----

def read_headers(headers):
    """The lines that include all headers, and their text without comments."""
    includes, text = "", ""
    for name in sorted(glob.glob(os.path.join(headers, "vibemq", "*.h"))):
        includes += "#include <vibemq/%s>\n" % os.path.basename(name)
        with open(name, encoding="utf-8") as file:
            text += re.sub(r"/\*.*?\*/", "", file.read(), flags=re.S)
    return includes, text


def members_of(text):
    """(struct, member) of all structs, but for bit fields."""
    bodies = re.findall(r"^typedef struct \{(.*?)^\} (\w+)[,;]", text, re.M | re.S)
    bodies += [(body, name) for name, body in re.findall(r"^struct (\w+) \{(.*?)^\};", text, re.M | re.S)]
    for body, struct in bodies:
        for declaration in re.sub(r"union \{|\};|VMQ_DEPRECATED_FOR\(\w+\)", "", body).split(";")[:-1]:
            function = re.search(r"\(\*(\w+)\)", declaration)
            names = [function[1]] if function else re.findall(r"(\w+)\s*(?:\[.*?\])?\s*(?:,|$)", declaration)
            yield from ((struct, name) for name in names if ":" not in declaration)


def write(folder, text):
    source = os.path.join(folder, "check.c")
    with open(source, "w", encoding="utf-8") as file:
        file.write(text)
    return source


def prototypes_of(text):
    found = re.findall(r"^VMQ_EXPORT [^(;]*\([^;]*;", text, re.M)
    return {re.search(r"(\w+)\s*\(", prototype)[1]: prototype for prototype in found}


def names_of(headers):
    text = read_headers(headers)[1]
    return {*prototypes_of(text), *map(".".join, members_of(text))}


@for_releases("source.tar.xz")
def only_functions_and_members_with_an_upgrade_step_are_gone(folder, release):
    steps.assert_listed("headers", names_of(headers_of(release, folder)) - names_of(TODAY))


@for_releases("source.tar.xz")
def every_function_is_there_with_the_same_type(folder, release):
    includes, text = read_headers(headers_of(release, folder))
    prototypes = prototypes_of(text)
    names = prototypes.keys() - steps.listed("headers")
    uses = "void use(void) {\n%s}\n" % "".join("(void) %s;\n" % name for name in sorted(names))
    cc(TODAY, "-fsyntax-only", write(folder, includes + uses + "\n".join(map(prototypes.get, sorted(names)))))
    there = set(call("nm", "-D", "--defined-only", "-P", Daemon.binary).split())
    assert len(names) > 60 and names <= there, (len(names), sorted(names - there))


@for_releases("source.tar.xz")
def no_member_has_moved_and_no_constant_has_changed(folder, release):
    headers = headers_of(release, folder)
    includes, text = read_headers(headers)
    members = [member for member in members_of(text) if ".".join(member) not in steps.listed("headers")]
    values = ["sizeof(((%s *) 0)->%s)" % member for member in members]
    values += ["offsetof(%s, %s)" % member for member in members]
    values += re.findall(r"\bVMQ_\w+", "".join(re.findall(r"^typedef enum \{.*?\}", text, re.M | re.S)))
    values += re.findall(r"^#define (?!VMQ_ABI_VERSION)(VMQ_\w+) +(?:\d|UINT)", text, re.M)
    # Plugins allocate these without saying how large they are, so they cannot grow unnoticed.
    values += ["sizeof(%s)" % name for name in ("VmqOption", "VmqGrant", "VmqStreamEvents", "VmqPlugin", "VmqDraft")]
    lines = "".join('printf("%s = %%lld\\n", (long long) (%s));\n' % (value, value) for value in values)
    source = write(folder, "%s#include <stdio.h>\nint main(void) {\n%s}\n" % (includes, lines))
    program, printed = os.path.join(folder, "check"), []
    for one in (headers, TODAY):
        cc(one, "-o", program, source)
        printed.append(set(call(program).splitlines()))
    assert len(printed[0]) > 150 and printed[0] == printed[1], sorted(printed[0] ^ printed[1])


@test
def a_plugin_that_calls_a_removed_function_is_refused_by_the_check(folder):
    use = "void *vmq_held_new(void);\nVMQ_EXPORT void *use(void) { return vmq_held_new(); }"
    built = compiled(folder, write(folder, STUB % ("old", "Old") + use), TODAY)
    expect_refusal(Daemon({"plugins": [{"name": "old", "file": built}]}), "vmq_held_new")


@test
def path_in_place_of_file_is_refused_with_the_right_name(_):
    built = os.path.join(Daemon.plugin_dir, "sparkplug.so")
    expect_refusal(Daemon({"plugins": [{"name": "other", "path": built}]}), 'name its shared object with "file"')
    expect_refusal(Daemon({"plugins": [{"name": "sparkplug", "path": built}]}), "path")


# ---- subscription hooks and labelled counters ----

def check_subscriber(folder, headers):
    built = compiled(folder, os.path.join(HERE, "subscriber.c"), headers)
    broker = Daemon({"plugins": [{"name": "subscriber", "file": built}]})
    add_http(broker)
    with broker:
        client = broker.client("anna")
        client.publish("news", b"1")
        client.expect_publish("news", b"1")
        for topic_filter, seen in ("a", b"a - 2 1 0"), ("a", b"a - 2 0 0"), ("$share/g/b", b"b g 2 1 0"):
            client.expect(p.SUBACK, id=client.subscribe(topic_filter, qos=2), reasons=[1])
            client.expect_publish("subscribed", seen)
        client.expect(p.SUBACK, id=client.subscribe("refused"), reasons=[0x97])
        client.unsubscribe("a")
        answers = {packet.type: packet for packet in (client.receive(), client.receive())}
        assert answers[p.UNSUBACK].reasons == [0] and answers[p.PUBLISH].payload == b"a"
        client.publish("news", b"2")
        client.expect_quiet()
        assert [line for line in fetch(broker, "/metrics")[1].splitlines() if " filters_total" in " " + line] == [
            "# HELP filters_total Filters", "# TYPE filters_total counter", 'filters_total{result="granted"} 3',
            'filters_total{result="refused"} 1']


@test
@within(90)
def subscription_hooks_and_labels_work_with_the_headers_of_today(folder):
    check_subscriber(folder, TODAY)


@for_releases("source.tar.xz")
def subscription_hooks_and_labels_work_as_they_were_compiled(folder, release):
    check_subscriber(folder, headers_of(release, folder))


# ---- our own plugins ----

STUB = """#include <vibemq/plugin.h>
static void *init(VmqHost *host, G_GNUC_UNUSED const VmqConf *conf, G_GNUC_UNUSED GError **error) { return host; }
VMQ_PLUGIN_DEFINE(%s, "%s", NULL, NULL, init, NULL);
"""


def with_stub(folder, name, summary, more=""):
    built = compiled(folder, write(folder, STUB % (name, summary) + more), TODAY)
    os.replace(built, os.path.join(folder, name + ".so"))
    broker = Daemon({"plugins": [{"name": name}]})
    broker.plugin_dir = folder
    return broker


def expect_refusal(broker, *texts):
    with contextlib.closing(broker):
        for arguments in ["--check-config"], []:
            assert broker.spawn(arguments).wait_exit() == os.EX_CONFIG, broker.log()
            assert all(text in broker.log() for text in texts), broker.log()


@test
@within(90)
def our_own_plugins_of_another_version_are_refused(folder):
    expect_refusal(with_stub(folder, "later", "New", 'VMQ_EXPORT const char vmq_own_plugin_version[] = "99.0.0";'),
                   "later.so is a plugin of vibemq 99.0.0", "install the same version")


@test
def each_of_our_plugins_tells_its_version(_):
    files = glob.glob(os.path.join(Daemon.plugin_dir, "*.so"))
    assert len(files) >= 7
    for file in files:
        assert "vmq_own_plugin_version" in call("nm", "-D", "--defined-only", file), file + " lacks VMQ_OWN_PLUGIN"


@test
def the_plugin_of_another_author_may_have_the_name_of_ours(folder):
    with with_stub(folder, "auth", "Logins from LDAP") as broker:
        assert broker.logged("auth: Logins from LDAP"), broker.log()


run(given=lambda _: tempfile.TemporaryDirectory(prefix="vibemq-"))
