# SPDX-License-Identifier: Apache-2.0
"""releases.py - finds the files of each release, and makes a test for each release"""
import glob
import os
import tarfile

from lib.tap import test, within

SOURCE = os.environ["VMQ_TOP_SRCDIR"]
HERE = os.path.join(SOURCE, "tests", "released")
LAST = "bf667511"                           # the only release whose options, names and headers are kept
RECORD = os.environ.get("VMQ_RECORD")       # the release whose files are written; see README.md


def path(release, name):
    return os.path.join(HERE, release, name)


def unpack(release, name, folder):
    with tarfile.open(path(release, name)) as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall(folder)
    return folder


def for_releases(name, is_obsolete=False):
    """Registers a test for each release that has a file with this name. Its last argument is the release.

    No new release gets a file that is obsolete.
    """
    found = sorted(os.path.basename(os.path.dirname(file)) for file in glob.glob(path("*", name)))
    releases = [RECORD] if RECORD else found
    if is_obsolete:
        releases = [release for release in releases if release in found]
    assert releases or found, "no release has " + name

    def register(function):
        for release in releases:
            def one(*given, release=release):
                function(*given, release)
            one.__name__ = "%s (%s)" % (function.__name__, release)
            test(within(90)(one))
        return function
    return register
