# SPDX-License-Identifier: Apache-2.0
"""publish.py - what ./dev publish sends where; programs that note their arguments stand in for docker and gh"""
import os
import pathlib
import re
import subprocess
import tempfile

from lib.tap import run, test

TOP = pathlib.Path(os.environ["VMQ_TOP_SRCDIR"])
VERSION = re.search(r"AC_INIT\(\[vibemq\], \[(.*?)\]", (TOP / "configure.ac").read_text())[1]
IMAGE = "registry.example.org/team/vibemq"


def release(folder, arch):
    made = pathlib.Path(folder, arch)
    made.mkdir()
    for name in ("vibemq-%s.tar.xz", "vibemq-%s.tgz", "vibemqd_%s-1_ARCH.deb", "vibemq-image-%s-ARCH.tar.gz",
                 "vibemq-image-%s-mosquitto-ARCH.tar.gz"):
        (made / (name % VERSION).replace("ARCH", arch)).write_text(name + arch)
    (made / "SHA256SUMS").write_bytes(subprocess.check_output(["sha256sum", *os.listdir(made)], cwd=made))
    return made


def publish(folder, *releases, registry="registry.example.org/team", has_buildx=True):
    """Returns the message of a failure, and the commands that were run."""
    calls = pathlib.Path(folder, "calls")
    calls.write_text("")
    for name, more in (("docker", "" if has_buildx else '[ "$1" != buildx ]'),
                       ("gh", 'shift 8; mkdir "%s/page" && cp "$@" "%s/page"' % (folder, folder))):
        pathlib.Path(folder, name).write_text('#!/bin/sh\necho %s "$@" >>%s\n%s\n' % (name, calls, more))
        pathlib.Path(folder, name).chmod(0o755)
    done = subprocess.run([TOP / "dev", "publish", *releases], capture_output=True, text=True, check=False,
                          env={"PATH": folder + ":/usr/bin:/bin", "VIBEMQ_REGISTRY": registry})
    assert (done.returncode != 0) == (done.stderr != ""), done
    return done.stderr, calls.read_text().splitlines()


@test
def each_tag_gets_both_architectures_and_the_page_gets_all_files(folder):
    error, calls = publish(folder, release(folder, "amd64"), release(folder, "arm64"))
    assert error == ""
    for exact, moving in ((VERSION, "latest"), (VERSION + "-mosquitto", "mosquitto")):
        for tag in (exact, moving):
            assert "docker buildx imagetools create --tag {0}:{1} {0}:{2}-amd64 {0}:{2}-arm64".format(
                IMAGE, tag, exact) in calls, calls
    assert not any(call.startswith("docker manifest") for call in calls)
    assert calls[-1].startswith("gh release create v%s " % VERSION)
    checked = subprocess.check_output(["sha256sum", "-c", "SHA256SUMS"], cwd=folder + "/page")
    assert len(checked.splitlines()) == len(os.listdir(folder + "/page")) - 1 == 8


@test
def a_docker_without_buildx_joins_the_architectures_itself(folder):
    error, calls = publish(folder, release(folder, "amd64"), release(folder, "arm64"), has_buildx=False)
    assert error == ""
    for exact, moving in ((VERSION, "latest"), (VERSION + "-mosquitto", "mosquitto")):
        for tag in (exact, moving):
            assert "docker manifest create --amend {0}:{1} {0}:{2}-amd64 {0}:{2}-arm64".format(
                IMAGE, tag, exact) in calls, calls
            assert "docker manifest push --purge %s:%s" % (IMAGE, tag) in calls


@test
def the_registry_can_be_checked_before_anything_is_built(folder):
    for good in "registry.example.org/a/b_c/", "localhost:5000", "[::1]:5000/team", "my_team":
        assert publish(folder, "--check", registry=good) == ("", []), good
    for bad in "", "https://registry.example.org", "registry.example.org/Team", "example.org/team ", "a/b:latest":
        error, calls = publish(folder, "--check", registry=bad)
        assert "VIBEMQ_REGISTRY" in error and calls == [], bad


@test
def nothing_is_published_from_a_damaged_folder_or_without_a_place(folder):
    first, second = release(folder, "amd64"), release(folder, "arm64")
    error, calls = publish(folder, first, second, registry="")
    assert "set VIBEMQ_REGISTRY" in error and calls == []
    next(second.glob("*.deb")).write_text("other")
    error, calls = publish(folder, first, second)
    assert "does not match" in error and calls == []


@test
def a_tagged_release_needs_its_date_in_the_first_line_of_news(folder):
    top = pathlib.Path(folder)
    (top / "contrib/debian").mkdir(parents=True)
    (top / "contrib/debian/changelog").write_text("vibemq (0.8.0-1) unstable; urgency=medium\n")
    for name, script in ("git", ""), ("docker", "echo building >&2; exit 1"):
        (top / name).write_text("#!/bin/sh\n%s\n" % script)
        (top / name).chmod(0o755)

    def build(heading, *tag):
        (top / "NEWS").write_text("vibemq %s\n" % heading)
        return subprocess.run([TOP / "contrib/release/build", "0.8.0", *tag], cwd=top, capture_output=True, text=True,
                              check=False, env={"PATH": folder + ":/usr/bin:/bin"}).stderr

    for bad in "0.8.0", "0.8.0, not yet released", "0.7.0, 2027-01-31", "0.8.0, 2027-31-01", "0.8.0, 2027-01-31?":
        error = build(bad, "v0.8.0")
        assert "the first line of NEWS" in error and "building" not in error, bad
    assert "building" in build("0.8.0, 2027-01-31", "v0.8.0")
    assert "building" in build("0.8.0, not yet released")


@test
def the_last_line_of_a_failed_release_names_the_step(folder):
    """The fake docker runs the container's script here, with a ./dev of which one command fails."""
    top = pathlib.Path(folder)
    for name, script in (("git", ""), ("tar", ""), ("sed", ""), ("dev", '[ "$1" != "$FAILS" ]'),
                         ("docker", '[ "$FAILS" != docker ] || exit 125; until [ "$1" = sh ]; do shift; done; "$@"')):
        (top / name).write_text("#!/bin/sh\n%s\n" % script)
        (top / name).chmod(0o755)
    for fails, step in ("docker", "run the container"), ("manual", "build the manual"), ("deb", "build the packages"):
        result = subprocess.run([TOP / "contrib/release/build", "0.8.0"], cwd=top, capture_output=True, text=True,
                                check=False, env={"PATH": folder + ":/usr/bin:/bin", "FAILS": fails})
        assert result.returncode == 1 and step in result.stderr.splitlines()[-1], result


run(given=lambda _: tempfile.TemporaryDirectory(prefix="vibemq-"))
