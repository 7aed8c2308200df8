#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""packages.py - the Debian packages leave a running broker and another broker's port alone, and find stored data"""
import os
import pathlib
import socket
import subprocess
import tempfile

from lib.tap import run, test
from released.releases import SOURCE

DEBIAN = pathlib.Path(SOURCE, "contrib", "debian")
ANSWER = """echo '{"survives":false,"verdict":"%s"} {"state":"%s"}'"""     # of "vibemqctl --json cluster"
UNIT = """# /lib/systemd/system/vibemqd.service
[Service]
User=vibemq
StateDirectory=vibemq
[Install]
WantedBy=multi-user.target

# /etc/systemd/system/vibemqd.service.d/override.conf
[Unit]
Conflicts=mosquitto.service
[Service]
User=other
EnvironmentFile=/etc/secrets
ExecStopPost=/usr/local/bin/call-operator
"""


def configure(folder, port, old_version=""):
    """Runs postinst for another port, with programs that only print their calls. Returns the output."""
    for name in "chgrp", "deb-systemd-helper":
        program = pathlib.Path(folder, name)
        program.write_text('#!/bin/sh\necho %s "$@" >&2\n' % name)
        program.chmod(0o755)
    script = (DEBIAN / "vibemqd.postinst").read_text().replace("port=1883", "port=%d" % port)
    return subprocess.check_output(
        ["sh", "-c", script.replace("#DEBHELPER#", "echo debhelper"), "postinst", "configure", old_version],
        env=dict(os.environ, PATH=folder + ":" + os.environ["PATH"]), stderr=subprocess.STDOUT, text=True)


@test
def only_a_first_installation_beside_a_listener_leaves_the_service_disabled(folder):
    with socket.socket() as other:
        other.bind(("127.0.0.1", 0))
        port = other.getsockname()[1]
        assert configure(folder, port).startswith("debhelper\n")
        other.listen()
        before, _ = configure(folder, port).split("debhelper\n")
        assert before.startswith("deb-systemd-helper update-state vibemqd.service\n"), before
        assert "port %d" % port in before and "systemctl enable --now vibemqd" in before, before
        assert configure(folder, port, "0.4.0-1") == "debhelper\n"
        with socket.create_connection(other.getsockname()), other.accept()[0]:
            other.close()
            assert configure(folder, port).startswith("debhelper\n")


def restart(folder, state, status, vibemqctl="exit 1", more=(), words=("configure", "0.6.0-1"), exit_status=0):
    """Runs postinst without patience. The restart ends when systemd has been asked four times. Returns the output."""
    programs = {"systemctl": f'echo >>asked; case $* in *ActiveState*) echo {state};; *) echo {status};; esac',
                "vibemqctl": vibemqctl,
                "deb-systemd-invoke": 'until [ $(wc -l <asked) -ge 4 ]; do sleep 0.1; done; echo "$@" ended',
                "journalctl": "case $* in *--unit=vibemqd.service*) echo the last line;; esac",
                "stat": "echo vibemq", "policy-rc.d": "exit 0", **dict(more)}
    for name, text in programs.items():
        pathlib.Path(folder, name).write_text("#!/bin/sh\n" + text)
        pathlib.Path(folder, name).chmod(0o755)
    pathlib.Path(folder, "asked").write_text("")
    script = (DEBIAN / "vibemqd.postinst").read_text().replace("patience_s=60", "patience_s=0")
    script = script.replace("/usr/sbin/policy-rc.d", "./policy-rc.d").replace("/run/systemd/system", folder + "/units")
    done = subprocess.run(
        ["sh", "-c", script.replace("#DEBHELPER#", "deb-systemd-invoke restart || true"), "postinst", *words],
        cwd=folder, env=dict(os.environ, PATH=folder + ":" + os.environ["PATH"]), stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT, text=True, check=False)
    assert done.returncode == exit_status, done
    return done.stdout


def restart_with_check(folder, error, pid=77, program="/usr/sbin/vibemqd", **how):
    """The unit of the check prints `error`, fails unless that is empty, and leaves a copy of itself in `started`."""
    os.makedirs(folder + "/units", exist_ok=True)
    pathlib.Path(folder, "unit").write_text(UNIT)
    said = restart(folder, "active", "", **how, more={
        "deb-systemd-invoke": "echo restarted", "chgrp": "", "systemctl": f"""case $* in
            *MainPID*) echo {pid};;
            *StateDirectory*) echo vibemq;;
            *ExecStart*) echo '{{ path={program} ; argv[]={program} -c /etc/own.yaml ; ignore_errors=no ; pid=0 }}';;
            cat*) cat unit;;
            start*) cp units/$2 started; echo {error} >$(sed -n 's/^StandardOutput=file://p' started); [ -z {error} ];;
        esac"""})
    assert not os.listdir(folder + "/units")
    return said


@test
def an_upgrade_fails_and_leaves_the_broker_running_if_the_configuration_is_refused(folder):
    said = restart_with_check(folder, "own.yaml:2:wrong", exit_status=1)
    assert "next start will be refused" in said and "own.yaml:2:wrong" in said and "keeps running" in said, said
    assert "restarted" not in said.split(), said
    assert restart_with_check(folder, "") == "restarted\n"


@test
def the_check_has_the_settings_of_the_service_but_not_its_commands_folders_and_dependencies(folder):
    restart_with_check(folder, "")
    lines = pathlib.Path(folder, "started").read_text().splitlines()
    last = dict(line.split("=", 1) for line in lines if "=" in line)
    assert (last["User"], last["EnvironmentFile"]) == ("other", "/etc/secrets"), lines
    assert last["ExecStart"] == "/usr/sbin/vibemqd -c /etc/own.yaml --check-config" and "ExecStart=" in lines, lines
    assert last["ExecStopPost"] == last["StateDirectory"] == "" and last["RuntimeDirectoryPreserve"] == "yes", lines
    assert not {"Conflicts", "WantedBy"} & last.keys(), lines


@test
def the_check_stops_only_the_upgrade_of_a_running_broker(folder):
    stopped = restart_with_check(folder, "wrong", pid=0)
    assert "next start will be refused" in stopped and stopped.endswith("wrong\nrestarted\n"), stopped
    for how in {"words": ("configure", "")}, {"words": ("abort-upgrade", "0.10.0-1")}, {"program": "/usr/bin/env"}:
        assert restart_with_check(folder, "wrong", **how) == "restarted\n", how


@test
def an_upgrade_stops_waiting_for_other_nodes_or_a_disk(folder):
    for awaited, vibemqctl in (("a cluster to join", "exit 1"), ("the cluster map", "exit 1"),
                               ("the cluster map", ANSWER % ("this node has no quorum", "up")),
                               ("a replica of its journal", ANSWER % ("", "dead"))):
        assert awaited + ", and goes on starting" in restart(folder, "activating", "waiting for " + awaited, vibemqctl)
    assert "has no quorum" in pathlib.Path(SOURCE, "plugins/cluster/map_commands.c").read_text()
    assert "waiting for its disk" in restart(folder, "inactive", "")


@test
def an_upgrade_waits_for_a_broker_that_is_busy_with_its_data(folder):
    assert restart(folder, "activating", "starting") == "restart ended\n"
    for phrase in "its journal", "the spool and the retained messages of":
        assert f'"{phrase}"' in pathlib.Path(SOURCE, "plugins/cluster/readiness.c").read_text()
        assert restart(folder, "activating", "waiting for " + phrase) == "restart ended\n"
    for phrase, vibemqctl in ("the cluster map", "exit 124"), ("a replica of its journal", ANSWER % ("", "up")):
        assert f'"{phrase}"' in pathlib.Path(SOURCE, "plugins/cluster/failover/roll.c").read_text()
        assert restart(folder, "activating", "waiting for " + phrase, vibemqctl) == "restart ended\n"


@test
def an_upgrade_shows_the_log_of_a_broker_that_fails_or_goes_on_waiting(folder):
    failed = restart(folder, "activating", "starting", more={"deb-systemd-invoke": "exit 1"})
    assert "vibemqd has not started" in failed and "the last line" in failed, failed
    assert "the last line" in restart(folder, "activating", "waiting for a cluster to join")


@test
def an_upgrade_takes_the_data_from_nobody_but_not_under_a_running_broker(folder):
    def calls(state, owner="nobody", user="vibemq", policy=0):
        return restart(folder, state, "", more={
            "stat": "echo " + owner, "chown": "echo chown", "policy-rc.d": "exit %d" % policy,
            "deb-systemd-invoke": "echo invoke $1",
            "systemctl": f"case $* in *User*) echo {user};; *ActiveState*) [ $(wc -l <asked) = 0 ] && echo {state}; "
                         "echo >>asked;; show*) ;; *) echo systemctl $1;; esac"}).splitlines()

    assert calls("active") == calls("activating") == ["systemctl stop", "chown", "systemctl restart"]
    assert calls("inactive") == calls("failed", policy=101) == ["chown", "invoke restart"]
    assert calls("active", owner="vibemq") == calls("active", user="nobody") == ["invoke restart"]
    forbidden = calls("active", policy=101)
    assert "belongs to nobody" in forbidden[0] and not {"chown", "systemctl stop"} & set(forbidden), forbidden


@test
def an_upgrade_moves_the_private_folder_unless_a_disk_or_a_setting_pins_it(folder):
    for name, line, stays in (("etc/fstab", "/dev/sdb /var/lib ext4", False),
                              ("etc/fstab", "# /dev/sdb /var/lib/vibemq ext4", False),
                              ("etc/fstab", "/dev/sdb /var/lib/vibemq-backup ext4", False),
                              ("etc/fstab", "/dev/sdb /var/lib/private/other ext4", False),
                              ("etc/fstab", "LABEL=mqtt\t/var/lib/vibemq/\text4", True),
                              ("etc/fstab", "/dev/sdb /var/lib/private ext4", True),
                              ("proc/self/mounts", "/dev/sdb /var/lib/private/vibemq/segments ext4", True),
                              ("etc/systemd/system/a.mount", "Where=/var/lib/private/vibemq", True),
                              ("etc/vibemq/conf.d/a.yaml", "    path: /var/lib/private/vibemq", True)):
        root = pathlib.Path(tempfile.mkdtemp(dir=folder))
        for file in root / name, root / "var/lib/private/vibemq/1.wal":
            file.parent.mkdir(parents=True)
            file.write_text(line + "\n")
        data = root / "var/lib/vibemq"
        data.symlink_to("private/vibemq")
        subprocess.check_output(["sh", DEBIAN / "vibemqd.preinst", "upgrade"], env=dict(os.environ, DPKG_ROOT=root))
        assert (data / "1.wal").exists(), line
        assert data.is_symlink() == (root / "etc/systemd/system/vibemqd.service.d").exists() == stays, line


run(given=lambda _: tempfile.TemporaryDirectory(prefix="vibemq-"))
