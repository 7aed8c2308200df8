# SPDX-License-Identifier: Apache-2.0
"""image.py - the first start of the image vibemq, as people run it; `./dev compose` runs this"""
import contextlib
import json
import os
import pathlib
import re
import subprocess
import tempfile

from lib.tap import run, test, within
from lib.wait import wait_until

IMAGE = os.environ.get("VIBEMQ_IMAGE", "vibemq")
OPEN = "--env=VIBEMQ_ALLOW_ANONYMOUS=true"


def docker(*words):
    return subprocess.run(["docker", *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)


def await_health(name):
    check = json.loads(docker("inspect", "-f", "{{json .Config.Healthcheck.Test}}", name).stdout)[1:]
    wait_until(lambda: docker("exec", name, *check).returncode == 0, 30, lambda: docker("logs", name).stdout)


def expect_commands(name):
    assert "healthy" in docker("exec", name, "vibemqctl", "health").stdout, docker("logs", name).stdout
    assert docker("exec", name, "cat", "/run/vibemq/status").stdout == "ready\n"


def kill(name):
    assert docker("kill", name).returncode == 0 and docker("wait", name).returncode == 0


@contextlib.contextmanager
def healthy_container(*options, access=(OPEN,)):
    started = docker("run", "-d", "--network", "none", *access, *options, IMAGE)
    assert started.returncode == 0, started.stdout
    name = started.stdout.split()[-1]
    try:
        await_health(name)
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
        "listeners: [{address: 0.0.0.0:8883, tls: {cert: /etc/vibemq/cert, key: /etc/vibemq/key}}]\n"
        "plugins: [{name: auth}]\n")
    subprocess.run(["chmod", "-R", "a+rX", folder], check=True)
    with healthy_container("-v", folder + ":/etc/vibemq:ro", access=()) as name:
        assert "8883" in docker("exec", name, "vibemqctl", "listeners").stdout


@test
@within(180)
def it_starts_as_any_user_with_a_new_volume(_):
    for user in "1000:1000", "1000", "nobody", "1000680000:0", "root":
        with healthy_container("--user", user, "--cap-drop=ALL") as name:
            expect_commands(name)
            assert not re.search("warn|error", docker("logs", name).stdout, re.I), docker("logs", name).stdout


@test
@within(300)
def it_takes_commands_with_a_read_only_root_also_after_a_crash(_):
    for user in [], ["--user=1000"]:
        for tmpfs in [], ["--tmpfs=/run"], ["--tmpfs=/run/vibemq"], ["--tmpfs=/run", "--tmpfs=/run/vibemq"]:
            with healthy_container("--read-only", "--cap-drop=ALL", *user, *tmpfs) as name:
                expect_commands(name)
                kill(name)
                docker("start", name)
                await_health(name)
                expect_commands(name)


@test
@within(120)
def another_user_takes_over_the_volumes_of_a_killed_container_after_the_advised_chown(_):
    listeners = "--env=VIBEMQ__LISTENERS=[{address: 'unix:/run/vibemq/mqtt.sock'}]"
    with healthy_container(listeners) as old:
        kill(old)
        once = ("run", "--rm", "--network=none", OPEN, "--volumes-from", old)
        done = docker(*once, "--user=1000:1001", IMAGE)
        advice = re.search('run "(chown -R 1000:1001 .*?)"', done.stdout)
        assert done.returncode != 0 and advice, done
        assert docker(*once, "--user=root", "--entrypoint=sh", IMAGE, "-c", advice[1]).returncode == 0
        with healthy_container(listeners, "--volumes-from", old, "--user=1000:1001") as new:
            expect_commands(new)


@test
@within(60)
def the_socket_of_a_killed_container_does_not_make_a_broker_without_one_unhealthy(_):
    with healthy_container() as old:
        kill(old)
        with healthy_container("--volumes-from", old, "--env=RUNTIME_DIRECTORY=") as new:
            assert docker("exec", new, "ls", "/run/vibemq").stdout.split() == ["status"]


@test
@within(60)
def a_second_container_leaves_the_socket_of_a_running_broker_alone(_):
    with healthy_container() as name:
        assert "is in use" in docker("run", "--rm", "--network=none", OPEN, "--volumes-from", name, IMAGE).stdout
        assert "healthy" in docker("exec", name, "vibemqctl", "health").stdout


@test
@within(60)
def a_data_folder_of_another_user_gets_an_error_with_chown(folder):
    done = docker("run", "--rm", "--network=none", OPEN, "-v", folder + ":/var/lib/vibemq", IMAGE)
    assert done.returncode == 78 and "chown -R 1883:1883 '/var/lib/vibemq'" in done.stdout, done


@test
@within(120)
def it_adds_the_plugin_persist_unless_its_folder_is_a_tmpfs(folder):
    pathlib.Path(folder, "vibemqd.yaml").write_text("plugins: [{name: cluster, enabled: false}]\n")
    subprocess.run(["chmod", "-R", "a+rX", folder], check=True)
    for tmpfs in [], ["--tmpfs=/var/lib/vibemq"]:
        with healthy_container("-v", folder + ":/etc/vibemq:ro", *tmpfs, access=()) as name:
            assert ("plugin: persist" in docker("logs", name).stdout) == (not tmpfs)


@test
@within(60)
def it_starts_only_if_it_is_told_who_may_connect(_):
    done = docker("run", "--rm", "--network=none", IMAGE)
    assert done.returncode == 78 and "VIBEMQ_ALLOW_ANONYMOUS=false" in done.stdout, done
    with healthy_container(access=["--env=VIBEMQ_ALLOW_ANONYMOUS=false"]) as name:
        assert docker("exec", name, "vibemqctl", "user", "add", "anna", "--generate").returncode == 0


run(given=lambda _: tempfile.TemporaryDirectory(prefix="vibemq-"))
