# SPDX-License-Identifier: Apache-2.0
"""report.py - collects the messages about differences between the original and the result"""
from collections.abc import Iterable, Mapping
from typing import Optional

from .reading import Line


class Report:
    def __init__(self, file: str) -> None:
        self.file = file
        self.changes: set[str] = set()          # the messages that are not notes
        self.found: dict[str, float] = {}       # the messages, with the positions of their lines

    def add(self, line: Optional[Line], text: str) -> str:
        place = "%s:%d: %s" % (line.file, line.number, line.option[:60]) if line else self.file
        message = "%s: %s" % (place, text)
        self.found[message] = line.position if line else float("inf")
        return message

    def note(self, line: Optional[Line], text: str) -> None:
        """A difference that no client notices, or something to check."""
        self.add(line, "note: " + text)

    def unused(self, lines: Mapping[str, Line], options: Iterable[str], why: str) -> None:
        """A note for each of these options that is among the lines."""
        for option in options:
            if option in lines:
                self.note(lines[option], "it is not used, because " + why)

    def change(self, line: Optional[Line], text: str) -> None:
        """A difference that clients can notice."""
        self.changes.add(self.add(line, text))

    def messages(self) -> list[str]:
        return sorted(self.found, key=self.found.__getitem__)
