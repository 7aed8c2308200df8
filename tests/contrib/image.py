# SPDX-License-Identifier: Apache-2.0
"""image.py - the first start of the image vibemq, as people run it; `./dev compose` runs this"""
import contextlib
import json
import os
import pathlib
import subprocess
import tempfile

from lib.tap import run, test, within
from lib.wait import wait_until

IMAGE = os.environ.get("VIBEMQ_IMAGE", "vibemq")


def docker(*words):
    return subprocess.run(["docker", *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)


@contextlib.contextmanager
def healthy_container(*options):
    started = docker("run", "-d", "--network", "none", *options, IMAGE)
    assert started.returncode == 0, started.stdout
    name = started.stdout.split()[-1]
    try:
        check = json.loads(docker("inspect", "-f", "{{json .Config.Healthcheck.Test}}", name).stdout)[1:]
        wait_until(lambda: docker("exec", name, *check).returncode == 0, 30, lambda: docker("logs", name).stdout)
        yield name
    finally:
        docker("rm", "-f", "-v", name)


@test
@within(60)
def it_runs_as_the_user_who_owns_the_data_folder(folder):
    os.chmod(folder, 0o700)
    user = "%d:%d" % (os.getuid() or 1000, os.getgid() or 1000)
    subprocess.run(["chown", user, folder], check=True)
    with healthy_container("--user", user, "-v", folder + ":/var/lib/vibemq") as name:
        assert "ready" in docker("exec", name, "vibemqctl", "status").stdout
    assert os.listdir(folder)


@test
@within(60)
def with_only_a_tls_listener_and_no_control_it_is_healthy_and_takes_commands(folder):
    subprocess.run("openssl req -x509 -newkey ed25519 -nodes -subj /CN=broker -keyout key -out cert".split(),
                   cwd=folder, capture_output=True, check=True)
    pathlib.Path(folder, "vibemqd.yaml").write_text(
        "listeners: [{address: 0.0.0.0:8883, tls: {cert: /etc/vibemq/cert, key: /etc/vibemq/key}}]\n")
    subprocess.run(["chmod", "-R", "a+rX", folder], check=True)
    with healthy_container("-v", folder + ":/etc/vibemq:ro") as name:
        assert "8883" in docker("exec", name, "vibemqctl", "listeners").stdout


@test
@within(60)
def it_is_healthy_with_a_read_only_root(_):
    with healthy_container("--read-only"):
        pass


@test
@within(60)
def it_does_not_start_beside_a_mosquitto_conf_that_asks_for_passwords(folder):
    os.chmod(folder, 0o755)
    pathlib.Path(folder, "mosquitto.conf").write_text("listener 1883\nallow_anonymous false\n")
    mount = ("-v", folder + ":/mosquitto/config:ro")
    done = docker("run", "--rm", "--network", "none", *mount, IMAGE)
    assert done.returncode == 78 and "vibemq:mosquitto" in done.stdout, done
    with healthy_container(*mount, "-e", "VIBEMQ_IGNORE_MOSQUITTO_CONF=true"):
        pass


run(given=lambda _: tempfile.TemporaryDirectory(prefix="vibemq-"))
