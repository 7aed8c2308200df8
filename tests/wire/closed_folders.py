#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""closed_folders.py - if a file cannot be read, the message names the obstacle, and a command that removes it"""
import base64
import contextlib
import os
import pathlib
import re
import shutil
import signal
import subprocess

from lib.daemon import BUILD, Daemon, die_with_parent, share_plugin
from lib.secure import Authority
from lib.tap import run, skip, test
from lib.users import HASH
from lib.wait import wait_until

NOBODY = 65534


@contextlib.contextmanager
def as_root(_):
    if os.geteuid() != 0:
        skip("needs root")
    broker = Daemon()
    os.chmod(broker.dir, 0o755)
    broker.plugin_dir = broker.dir
    try:
        yield broker
    finally:
        broker.close()


def like_certbot(broker, name, content):
    """Only root may enter live and archive, or read the file."""
    top = pathlib.Path(broker.dir)
    for folder in "live", "archive":
        (top / folder / "site").mkdir(parents=True, exist_ok=True)
        (top / folder / "site").chmod(0o755)
        (top / folder).chmod(0o700)
    (top / "archive/site" / name).write_text(content)
    (top / "archive/site" / name).chmod(0o600)
    (top / "live/site" / name).symlink_to("../../archive/site/" + name)
    return str(top / "live/site" / name)


def follow_advice(broker):
    """Runs the commands that --check-config names, until it is content. Returns what they have opened."""
    opened = []
    while True:
        done = subprocess.run([broker.binary, "--check-config", "--user", "nobody", "-c", broker.write_settings()],
                              env=dict(os.environ, VMQ_PLUGIN_DIR=broker.dir), capture_output=True, text=True,
                              check=False)
        if done.returncode == 0:
            return opened
        advice = re.search(r"""run "(chgrp \d+ '(.*?)' .*?)\"""", done.stderr)
        assert advice and len(opened) < 5, (opened, done.stderr)
        if advice[2].endswith(("live", "archive")):
            assert f"folder {advice[2]} is closed" in done.stderr
        subprocess.run(advice[1], shell=True, check=True)
        opened.append(os.path.relpath(advice[2], broker.dir))


def use_tls(broker):
    with Authority() as authority:
        files = {key: pathlib.Path(path).read_text() for key, path in authority.certificate("server").items()}
    broker.settings["listeners"][0]["tls"] = {key: like_certbot(broker, key, text) for key, text in files.items()}


def use_plugin(broker, name, **options):
    share_plugin(name, broker.dir)
    broker.settings["plugins"] = [dict(options, name=name)]


def become_nobody():
    os.setgroups([])
    os.setgid(NOBODY)
    os.setuid(NOBODY)
    die_with_parent()


def start_as_nobody(broker):
    broker.binary = shutil.copy(os.path.join(BUILD, "vibemqd"), broker.dir)
    return broker.spawn(prepare=become_nobody)


def expect_reload_names_archive(broker):
    start_as_nobody(broker).await_ready()
    os.chmod(broker.dir + "/archive", 0o700)
    broker.signal(signal.SIGHUP)
    wait_until(lambda: broker.logged(f"reload failed.*the folder {broker.dir}/archive is closed"), 10, broker.log)
    broker.stop()


@test
def the_advice_opens_the_way_to_a_certificate_and_its_key(broker):
    use_tls(broker)
    assert start_as_nobody(broker).wait_exit() == 78 and f"the folder {broker.dir}/live is closed" in broker.log()
    assert follow_advice(broker) == ["live", "archive", "archive/site/cert", "archive/site/key"]
    expect_reload_names_archive(broker)


@test
def the_advice_opens_the_way_to_conf_d(broker):
    os.mkdir(broker.dir + "/conf.d", 0o700)
    assert follow_advice(broker) == ["conf.d"]


@test
def the_advice_opens_the_way_to_tokens(broker):
    use_plugin(broker, "http", address="127.0.0.1:0", token_file=like_certbot(broker, "tokens", "0123456789abcdef" * 3))
    assert follow_advice(broker) == ["live", "archive", "archive/site/tokens"]
    expect_reload_names_archive(broker)


@test
def the_advice_opens_the_way_to_a_password_file(broker):
    use_plugin(broker, "auth", users=like_certbot(broker, "passwd", f"ann:{HASH}\n"))
    assert follow_advice(broker) == ["live", "archive", "archive/site/passwd"]
    expect_reload_names_archive(broker)


@test
def the_advice_opens_the_way_to_the_secret_of_a_cluster(broker):
    secret = like_certbot(broker, "secret", base64.b64encode(os.urandom(32)).decode())
    use_plugin(broker, "cluster", secret_file=secret, gossip_addr="127.0.0.1:0", peer_addr="127.0.0.1:0")
    assert follow_advice(broker) == ["live", "archive", "archive/site/secret"]


@test
def a_folder_that_a_group_may_enter_keeps_that_group(broker):
    use_tls(broker)
    os.chown(broker.dir + "/live", 0, 4321)
    os.chmod(broker.dir + "/live", 0o710)
    assert start_as_nobody(broker).wait_exit() == 78
    assert "add the user to the group 4321" in broker.log() and "chgrp" not in broker.log(), broker.log()


def use_data_folder(broker, name="the data"):
    use_plugin(broker, "persist", path=os.path.join(broker.dir, name), file_size="64KiB")
    return pathlib.Path(broker.dir, name)


def expect_clean_start(broker):
    start_as_nobody(broker).await_ready().stop()
    assert not broker.logged("chown|chmod|denied"), broker.log()


def run_logged_command(broker, program):
    (command,) = re.findall(r'run "(%s .*?)"' % program, broker.log())
    subprocess.run(command, shell=True, check=True)


def used_data_folder(broker):
    folder = use_data_folder(broker)
    folder.mkdir()
    os.chown(folder, NOBODY, NOBODY)
    expect_clean_start(broker)
    return folder


@test
def the_advice_gives_the_broker_a_data_folder_behind_a_link(broker):
    os.mkdir(broker.dir + "/disk")
    use_data_folder(broker).symlink_to("disk")
    assert start_as_nobody(broker).wait_exit() == 78
    run_logged_command(broker, "chown")
    expect_clean_start(broker)


@test
def the_advice_for_a_missing_data_folder_leaves_its_parent_to_its_owner(broker):
    folder = use_data_folder(broker, "closed/data")
    folder.parent.mkdir(0o700)
    assert start_as_nobody(broker).wait_exit() == 78
    run_logged_command(broker, "chgrp")
    assert start_as_nobody(broker).wait_exit() == 78 and broker.logged("create the folder")
    folder.mkdir()
    run_logged_command(broker, "chown")
    expect_clean_start(broker)
    assert folder.parent.stat().st_uid == 0


@test
def the_advice_gives_the_broker_each_of_its_files_and_subfolders(broker):
    folder = used_data_folder(broker)
    (folder / "segments").mkdir(exist_ok=True)
    (folder / "segments/1.seg").touch()
    subprocess.run(["chown", "-R", str(NOBODY), folder], check=True)
    entries = sorted(folder.rglob("*"))
    assert {"lock", "history", "00000001.wal"} <= {entry.name for entry in entries}, entries
    for entry in entries:
        os.chown(entry, 0, 0)
        start_as_nobody(broker)
        wait_until(lambda: not broker.is_running() or broker.logged("broker: ready"), 10, broker.log)
        if entry.name == "history":
            assert broker.is_running(), broker.log()
        if broker.is_running():
            broker.stop()
        assert broker.logged(f"error .*{entry}: .*chown"), broker.log()
        run_logged_command(broker, "chown")
        expect_clean_start(broker)


@test
def the_advice_for_a_file_that_the_broker_owns_is_chmod(broker):
    (used_data_folder(broker) / "lock").chmod(0o400)
    assert start_as_nobody(broker).wait_exit() != 0
    run_logged_command(broker, "chmod")
    expect_clean_start(broker)


@test
def other_entries_of_the_data_folder_may_belong_to_root(broker):
    folder = used_data_folder(broker)
    (folder / "lost+found").mkdir(0o700)
    (folder / "monday.backup").touch(0o600)
    expect_clean_start(broker)


run(given=as_root)
