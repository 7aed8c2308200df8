# SPDX-License-Identifier: Apache-2.0
"""exports.py - a broker with an export, and the servers that it writes to"""
import atexit
import contextlib
import copy
import ctypes
import functools
import glob
import http.server
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import ssl
import subprocess
import tempfile
import threading
import types
import urllib.parse
import urllib.request

from lib import packet as p
from lib.cluster import free_port
from lib.control import ask, with_control
from lib.daemon import Daemon, die_with_parent, shadow
from lib.tap import skip, test
from lib.wait import wait_until


def write_file(folder, name, text):
    path = pathlib.Path(folder, name)
    path.write_text(text, encoding="utf-8")
    path.chmod(0o600)
    return str(path)


def flood(client, topic, payloads, qos=1):
    """Publishes without waiting for each acknowledgement, but has all of them at the end."""
    payloads = list(payloads)
    for first in range(0, len(payloads), 1000):
        part = payloads[first:first + 1000]
        client.send(b"".join(p.publish(5, topic, one, qos, i + 1 if qos else None) for i, one in enumerate(part)))
        for _ in part if qos else ():
            answer = client.receive(60)
            assert (answer.type, answer.reason) == (p.PUBACK, 0), vars(answer)
    client.pinged()


def also_with_four_threads(function):
    """Above @test: runs the test a second time, with `threads: 4` in each Exporter."""
    @functools.wraps(function)
    def variant(*arguments):
        Exporter.defaults = {"threads": 4}
        try:
            function(*arguments)
        finally:
            Exporter.defaults = {}
    variant.__name__ += "_with_four_threads"
    test(variant)
    return function


class Exporter(Daemon):
    """Its export is named "out". An option that ends with _file is given as the secret itself, but for ca_file."""
    defaults = {}

    def __init__(self, persists=False, **options):
        super().__init__()
        with_control(self)
        self.export = {"name": "out", **self.defaults}
        self.exports = [self.export]
        self.change(**options)
        self.settings["plugins"] = [{"name": "export", "to": self.exports}]
        if persists:
            self.settings["plugins"].append({"name": "persist", "path": os.path.join(self.dir, "journal")})

    def start(self):
        if any("kafka" in one for one in self.exports) and shadow() > 1:
            skip("the thread sanitizer crashes in the C11 threads of librdkafka")
        return super().start()

    def change(self, **options):
        for key, value in options.items():
            is_secret = key.endswith("_file") and key != "ca_file"
            self.export[key] = write_file(self.dir, key, value + "\r\n") if is_secret else value
        if self.is_running():
            self.reload()

    def line(self, name="out"):
        return next((line for line in ask(self, "exports") if line.get("export") == name), {})

    def await_line(self, name="out", **members):
        wait_until(lambda: members.items() <= self.line(name).items(), 25, lambda: self.line(name))

    def n_unfit(self, what):
        return next(line["value"] for line in ask(self, "counters")
                    if line["counter"] == "vibemq_export_unfit_%s_total" % what)

    def await_error(self, pattern):
        wait_until(lambda: re.search(pattern, self.line().get("last_error", "")), 25, self.line)

    def send(self, *payloads, topic="a", qos=1):
        client = self.client("device")
        flood(client, topic, payloads, qos)
        client.disconnect()

    def watch_dead_letters(self):
        """Returns a function that waits for the next one."""
        client = self.client("")
        client.subscribed("$dead-letters/out")
        return lambda: json.loads(client.receive(25).payload)


class Server:
    """A program with a folder and a port. Subclasses have command() and answers()."""
    user = None
    stop_signal = signal.SIGKILL

    def __init__(self, program):
        if not shutil.which(program):
            skip(os.path.basename(program) + " is not installed")
        self.program, self.process, self.environment = program, None, {}
        self.dir = tempfile.mkdtemp(prefix="vibemq-")
        self.port = free_port(socket.SOCK_STREAM)

    def log(self):
        return pathlib.Path(self.dir, "log").read_text(encoding="utf-8", errors="replace")

    def is_up(self):
        assert self.process.poll() is None, self.log()
        try:
            return self.answers()
        except OSError:
            return False

    def start(self):
        if self.process is None:
            with open(os.path.join(self.dir, "log"), "ab") as log:
                self.process = subprocess.Popen([self.program, *self.command()], stdout=log, stderr=log, cwd=self.dir,
                                                user=self.user, env=dict(os.environ, **self.environment),
                                                preexec_fn=die_with_parent)
        wait_until(self.is_up, 60, self.log)
        return self

    def stop(self):
        if self.process is not None:
            self.process.send_signal(self.stop_signal)
            self.process.wait()
            self.process = None

    def __enter__(self):
        return self.start()

    def __exit__(self, *_):
        self.stop()
        shutil.rmtree(self.dir, ignore_errors=True)

    def get(self, path, data=None, **query):
        url = "http://127.0.0.1:%d%s?%s" % (self.port, path, urllib.parse.urlencode(query))
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, data) as answer:
            return answer.read().decode()


class Postgres(Server):
    """The user "admin" needs no password, and all others do."""
    user = "postgres" if os.geteuid() == 0 else None
    stop_signal = signal.SIGINT

    def __init__(self, settings=("fsync=off", "shared_buffers=8MB", "autovacuum=off", "jit=off")):
        super().__init__(max(glob.glob("/usr/lib/postgresql/*/bin/postgres"), default="postgres"))
        try:
            import psycopg2
        except ImportError:
            skip("python3-psycopg2 is not installed")
        self.driver, self.settings = psycopg2, list(settings)
        self.url = "postgresql://admin@127.0.0.1:%d/postgres" % self.port
        self.own(self.dir)
        subprocess.run([os.path.join(os.path.dirname(self.program), "initdb"), "-D", "data", "-A", "trust",
                        "-E", "UTF8", "-U", "admin", "--no-sync", "--no-locale", "--wal-segsize=4"],
                       user=self.user, cwd=self.dir, stdout=subprocess.DEVNULL, check=True)
        write_file(self.dir, "data/pg_hba.conf", "host all admin all trust\nhost all all all scram-sha-256\n")

    def own(self, path):
        if self.user:
            shutil.chown(path, self.user)
        return path

    def command(self):
        return ["-D", "data", "-k", "", "-h", "127.0.0.1", "-p", str(self.port), *("--" + one for one in self.settings)]

    def answers(self):
        with contextlib.suppress(self.driver.OperationalError):
            return self.sql("SELECT 1")

    def sql(self, text):
        with contextlib.closing(self.driver.connect(self.url)) as connection, connection, connection.cursor() as cursor:
            cursor.execute(text)
            return cursor.fetchall() if cursor.description else None

    def make_database(self, encoding):
        """Returns a view of this server whose `url` leads there."""
        with contextlib.closing(self.driver.connect(self.url)) as connection:
            connection.autocommit = True
            connection.cursor().execute('CREATE DATABASE "{0}" ENCODING {0} TEMPLATE template0'.format(encoding))
        other = copy.copy(self)
        other.url = "%s/%s?client_encoding=UTF8" % (self.url.rpartition("/")[0], encoding)
        return other

    def column(self, expression, table="out"):
        return [row[0] for row in self.sql("SELECT %s FROM %s ORDER BY id" % (expression, table))]


@functools.cache
def shared_postgres():
    server = Postgres()
    atexit.register(server.__exit__)
    return server


@contextlib.contextmanager
def empty_postgres(_):
    """For run(given=…). The tests of a process share a server, because initdb is expensive."""
    server = shared_postgres().start()
    server.sql("DROP SCHEMA public CASCADE; CREATE SCHEMA public; DROP ROLE IF EXISTS writer")
    yield server


class Influx(Server):
    def __init__(self):
        super().__init__("influxd")
        self.url = "http://127.0.0.1:%d/write?db=iot" % self.port
        self.environment = {"INFLUXDB_%s_DIR" % name: os.path.join(self.dir, name)
                            for name in ("META", "DATA", "DATA_WAL")}
        self.environment.update(INFLUXDB_HTTP_BIND_ADDRESS="127.0.0.1:%d" % self.port,
                                INFLUXDB_BIND_ADDRESS="127.0.0.1:0",
                                INFLUXDB_REPORTING_DISABLED="true", INFLUXDB_MONITOR_STORE_ENABLED="false")

    def command(self):
        return ["run", "-config", "/dev/null"]

    def answers(self):
        return self.get("/ping") == ""

    def points(self):
        (series,) = json.loads(self.get("/query", db="iot", q="SELECT * FROM /./"))["results"][0]["series"]
        return [{k: v for k, v in zip(series["columns"][1:], row[1:]) if v is not None} for row in series["values"]]


class Victoria(Server):
    def __init__(self):
        super().__init__("victoria-metrics")
        self.url = "http://127.0.0.1:%d/api/v2/write" % self.port

    def command(self):
        return ["-storageDataPath", "data", "-httpListenAddr", "127.0.0.1:%d" % self.port,
                "-memory.allowedBytes", "64MB"]

    def answers(self):
        return self.get("/health")

    def series(self):
        self.get("/internal/force_flush")
        lines = map(json.loads, self.get("/api/v1/export", **{"match[]": '{topic!=""}'}).splitlines())
        return {(line["metric"]["__name__"], line["metric"]["topic"]): line["values"] for line in lines}


class Kafka(Server):
    """The mock cluster of librdkafka."""

    def __init__(self):
        super().__init__("kcat")

    def command(self):
        return ["-C", "-b", "127.0.0.1:%d" % self.port, "-X", "test.mock.num.brokers=3", "-t", "hold"]

    def answers(self):
        found = re.search(r"(127\.0\.0\.1:\d+,){2}127\.0\.0\.1:\d+", self.log())
        self.brokers = found and found[0]
        return found

    def records(self, topic):
        done = subprocess.run(["kcat", "-C", "-b", self.brokers, "-t", topic, "-e", "-J", "-q"],
                              stdout=subprocess.PIPE, check=True)
        return [json.loads(line) for line in done.stdout.splitlines()]


class SteeredKafka:
    """The same cluster within this process, where it can be given faults."""

    def __enter__(self):
        library = self.library = ctypes.CDLL("librdkafka.so.1")
        library.rd_kafka_new.restype = library.rd_kafka_mock_cluster_new.restype = ctypes.c_void_p
        library.rd_kafka_mock_cluster_bootstraps.restype = ctypes.c_char_p
        self.owner = ctypes.c_void_p(library.rd_kafka_new(0, None, None, ctypes.c_size_t(0)))
        self.cluster = ctypes.c_void_p(library.rd_kafka_mock_cluster_new(self.owner, 1))
        self.brokers = self.steer("cluster_bootstraps").decode()
        return self

    def steer(self, function, *arguments):
        return getattr(self.library, "rd_kafka_mock_" + function)(self.cluster, *arguments)

    def __exit__(self, *_):
        self.steer("cluster_destroy")
        self.library.rd_kafka_destroy(self.owner)


class HookHandler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        request = types.SimpleNamespace(headers=self.headers, body=self.rfile.read(int(self.headers["Content-Length"])))
        request.method = self.command
        request.status, text = self.server.answer(request)
        self.server.requests.append(request)
        self.wfile.write(b"HTTP/1.1 %d X\r\n%sContent-Length: %d\r\n\r\n%s" % (
            request.status, self.server.headers, len(text), text))

    do_PUT = do_PATCH = do_POST


class Hook(http.server.ThreadingHTTPServer):
    """`answer` gets a request, and returns a status and a body. With an authority, clients need a certificate."""
    request_queue_size = 64

    def __init__(self, authority=None):
        super().__init__(("127.0.0.1", 0), HookHandler)
        self.requests, self.headers = [], b""
        self.always(200)
        self.url = "%s://127.0.0.1:%d/in" % ("https" if authority else "http", self.server_port)
        if authority:
            context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=authority.path("ca.pem"))
            own = authority.certificate("hook")
            context.load_cert_chain(own["cert"], own["key"])
            context.verify_mode = ssl.CERT_REQUIRED
            self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def always(self, status, text=b""):
        self.answer = lambda _: (status, text)

    def events(self):
        return [json.loads(one.body) for one in self.requests if one.status == 200]

    def payloads(self):
        return [event["payload"] for event in self.events()]

    def handle_error(self, *_):
        """A broker that is killed breaks its connections."""

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


def listen(broker, topic_filter="out/#"):
    client = broker.client("listener")
    client.subscribed(topic_filter, qos=1)
    return client


def republisher(persists=False, **options):
    return Exporter(persists, **{"topics": ["in/+"], "republish": "out/+", **options})
