# SPDX-License-Identifier: Apache-2.0
"""steps.py - reads upgrade-steps.yaml, the list of what the last release accepted and this version does not"""
import collections
import pathlib

import yaml

from released.releases import HERE

Edit = collections.namedtuple("Edit", "title file old new")

# The records in which a step may list differences. Stored data and owners.json are never excused.
RECORDS = ("names.txt", "openapi.json.xz", "emqx-answers.txt", "values.yaml", "headers",
           "options-digests.json", "defaults-digests.json", "hosts-digests.json")
STEPS = yaml.safe_load(pathlib.Path(HERE, "upgrade-steps.yaml").read_text(encoding="utf-8")) or {}
CHANGES = [(title, file, change) for title, files in STEPS.items() for file, change in (files or {}).items()]
EDITS = [Edit(title, file, *pair) for title, file, change in CHANGES if file not in RECORDS for pair in change.items()]


def edited(file, text, without=None):
    """Returns a configuration after the upgrade steps. `without` is an Edit that is left out."""
    for edit in EDITS:
        if edit.file == file and edit != without:
            assert text.count(edit.old) == 1, "the old text must occur once in its file: %s" % (edit,)
            text = text.replace(edit.old, edit.new)
    return text


def listed(record):
    assert record in RECORDS
    return {item for _, file, items in CHANGES if file == record for item in items}


def assert_listed(record, differences):
    """The differences between a record and this version are exactly those that the steps list."""
    found = set(differences)
    missing, needless = found - listed(record), listed(record) - found
    assert not missing, "this version differs from %s without an upgrade step: %s" % (record, sorted(missing))
    assert not needless, "upgrade-steps.yaml lists for %s what has not changed: %s" % (record, sorted(needless))
