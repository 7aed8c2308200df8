# SPDX-License-Identifier: Apache-2.0
"""archives.py - packs the journals of a release with their dumps, and unpacks and compares them"""
import glob
import json
import os
import tarfile
import tempfile

from lib.journal import run_program
from released.releases import RECORD, path, unpack

SEGMENT_PLACE = ("key", "offset", "id", "size")     # `load` writes new files, and counts bytes in memory anew


def journals_in(folder):
    return sorted({os.path.dirname(file) for file in glob.glob(os.path.join(folder, "**", "*.wal"), recursive=True)})


def record(release, name, write):
    with tempfile.TemporaryDirectory(prefix="vibemq-") as folder:
        write(folder)
        for journal in journals_in(folder):
            dump = run_program("dump", journal)
            with open(os.path.join(folder, os.path.relpath(journal, folder).replace("/", "+") + ".json"), "w",
                      encoding="utf-8") as file:
                file.write(dump)
        with tarfile.open(path(release, name), "w:xz") as archive:
            for entry in sorted(os.listdir(folder)):
                archive.add(os.path.join(folder, entry), entry)


def restore(release, name, folder, write):
    """Unpacks the journals. Today's dump must have every line of the release, perhaps with more members."""
    if RECORD:
        record(release, name, write)
    unpack(release, name, folder)
    for entry in glob.glob(os.path.join(folder, "**"), recursive=True):
        os.chown(entry, os.getuid(), os.getgid())
    dumps = glob.glob(os.path.join(folder, "*.json"))
    assert dumps and len(dumps) == len(journals_in(folder)), dumps
    for dump in dumps:
        journal = os.path.join(folder, *os.path.basename(dump)[:-len(".json")].split("+"))
        run_program("check", journal)
        with open(dump, encoding="utf-8") as file:
            text = file.read()
        assert_has_all(run_program("dump", journal), text)
        with tempfile.TemporaryDirectory(prefix="vibemq-") as loaded:
            run_program("load", loaded, text)
            assert_has_all(run_program("dump", loaded), text, SEGMENT_PLACE)


def as_text(lines):
    return "\n".join(map(json.dumps, lines))


def assert_has_all(dump, expected, changed_in_segments=()):
    lines = [json.loads(line) for line in dump.splitlines()]
    for line in map(json.loads, expected.splitlines()):
        for member in changed_in_segments if line["type"] == "segment" else ():
            line.pop(member, None)
        assert any(line.items() <= other.items() for other in lines), (line, dump[:20000])
