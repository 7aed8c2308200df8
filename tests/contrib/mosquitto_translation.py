# SPDX-License-Identifier: Apache-2.0
"""mosquitto_translation.py - runs mosquitto2vibemq, and vibemqd with the result"""
import contextlib
import os
import re
import shutil
import subprocess
import sys
import tempfile

from lib.daemon import Daemon
from lib.machine import has_ipv6

TOP = os.environ.get("VMQ_TOP_SRCDIR", os.getcwd())
PROGRAM = os.path.join(TOP, "contrib/mosquitto2vibemq/mosquitto2vibemq")
FILES = os.path.join(TOP, "tests/contrib/mosquitto")
DEFAULT_LIMITS = ("  max_packet_size: 268435455", "  max_packet_size: 2000000", "  max_inflight: 20",
                  "  max_queued_bytes: 0", "  max_topic_levels: 200",
                  "  max_inflight_bytes: 0", "  max_name_size: 0", "  max_connect_size: 1MiB",
                  "    topic_alias_maximum: 10", "    topic_alias_maximum_out: 0", "    topic_alias_maximum_out: 10")


class Translation:
    """The result of translating a file in a folder."""

    def __init__(self, conf, folder, *arguments, program=PROGRAM):
        done = subprocess.run([sys.executable, program, *arguments, conf], cwd=folder, timeout=60, check=False,
                              capture_output=True, env=dict(os.environ, LC_ALL="C"))
        self.status, self.yaml = done.returncode, done.stdout.decode()
        self.messages = done.stderr.decode().splitlines()
        assert b"Traceback" not in done.stderr, done.stderr.decode()

    def changed(self):
        """The options of the messages that are not notes."""
        return [message.split(": ")[1] for message in self.messages if ": note: " not in message]

    def addresses(self):
        """Of the listeners."""
        return re.findall(r'^  - address: "?([^"\n]*)', self.yaml, re.M)

    def check(self, folder):
        """The daemon accepts the result, with empty password files, no other files, and addresses of this machine."""
        write(folder, "passwd", "")
        text = re.sub(r"(?m)^( +users: ).*", r"\g<1>%s/passwd" % folder, self.yaml)
        text = re.sub(r"192\.0\.2\.10|\[2001:db8::5\]", "127.0.0.1", re.sub(r"(?m)^ +ca_file: .*\n", "", text))
        text = text if has_ipv6() else text.replace("[::1]:", "127.0.0.6:")
        done = subprocess.run([Daemon.binary, "--check-config", *(["--user", "root"] if os.getuid() == 0 else []),
                               "-c", write(folder, "vibemqd.yaml", text)],
                              text=True, timeout=60, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False,
                              env=dict(os.environ, VMQ_PLUGIN_DIR=Daemon.plugin_dir, STATE_DIRECTORY=folder))
        assert done.returncode == 0, done.stdout + self.yaml

    def daemon(self, folder):
        """It is not started yet."""
        broker = Daemon()
        broker.write_settings = lambda: write(folder, "vibemqd.yaml", self.yaml)
        return broker


def translated(folder, text, *arguments):
    write(folder, "m.conf", text)
    return Translation("m.conf", folder, *arguments)


@contextlib.contextmanager
def example_files(_):
    """Gives each test a folder with copies of the example files."""
    with tempfile.TemporaryDirectory(prefix="vibemq-") as name:
        shutil.copytree(FILES, name, dirs_exist_ok=True, copy_function=shutil.copyfile)
        os.chmod(name, 0o755)
        yield name


def write(where, name, text):
    path = os.path.join(where, name)
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file:
        file.write(text if isinstance(text, bytes) else text.encode())
    return path


def essence(text):
    """The lines without comments, and without the limits that every result has."""
    lines = [line for line in text.splitlines() if not line.lstrip().startswith("#") and line not in DEFAULT_LIMITS]
    return [line for line, after in zip(lines, lines[1:] + [""]) if line != "limits:" or after.startswith(" ")]


def assert_equal(found, wanted):
    found, wanted = essence(found), wanted.strip("\n").splitlines()
    assert found == wanted, "\n".join(["found:"] + found + ["wanted:"] + wanted)
