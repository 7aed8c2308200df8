# SPDX-License-Identifier: Apache-2.0
"""rabbitmq.py - RabbitMQ with its MQTT plugin, which gives a persistent session a durable classic queue"""
import contextlib
import os
import re
import socket
import subprocess
import tempfile

from lib.cluster import free_port
from lib.daemon import die_with_parent
from lib.wait import wait_until

CONF = """listeners.tcp = none
distribution.listener.interface = 127.0.0.1
mqtt.listeners.tcp.default = 127.0.0.1:%d
mqtt.durable_queue_type = classic
mqtt.prefetch = 512
"""


def write(folder, name, text):
    with open(os.path.join(folder, name), "w", encoding="utf-8") as file:
        file.write(text)
    return file.name


@contextlib.contextmanager
def rabbitmq():
    """Gives its version, address and process id. It has an epmd of its own, as Erlang would leave one running."""
    ports = set()
    while len(ports) < 3:
        ports.add(free_port(socket.SOCK_STREAM))
    port, epmd_port, node_port = ports
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="rabbitmq-"))
        log = stack.enter_context(open(os.path.join(folder, "output"), "a+", encoding="utf-8", errors="replace"))
        environment = dict(
            os.environ, HOME=folder, ERL_EPMD_PORT=str(epmd_port), ERL_EPMD_ADDRESS="127.0.0.1",
            RUNNING_UNDER_SYSTEMD="true",       # the script then becomes the broker, instead of its parent
            RABBITMQ_NODENAME="bench@localhost", RABBITMQ_DIST_PORT=str(node_port), RABBITMQ_MNESIA_BASE=folder,
            RABBITMQ_LOG_BASE=folder, RABBITMQ_CONFIG_FILE=write(folder, "rabbitmq.conf", CONF % port),
            RABBITMQ_ENABLED_PLUGINS_FILE=write(folder, "plugins", "[rabbitmq_mqtt].\n"))

        def output():
            log.seek(0)
            return log.read()

        def start(program, its_port):
            process = stack.enter_context(subprocess.Popen(
                [program], env=environment, cwd=folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                preexec_fn=die_with_parent))
            stack.callback(process.kill)

            def is_open():
                assert process.poll() is None, "%s has ended: %s" % (program, output())
                with socket.socket() as probe:
                    return probe.connect_ex(("127.0.0.1", its_port)) == 0
            wait_until(is_open, 120, output)
            return process.pid

        start("epmd", epmd_port)
        pid = start("rabbitmq-server", port)
        wait_until(lambda: "completed with" in output(), 60, output)
        yield re.search(r"RabbitMQ \d[\d.]+", output()).group(), ("127.0.0.1", port), pid
