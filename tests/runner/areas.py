# SPDX-License-Identifier: Apache-2.0
"""areas.py - which test programs belong to a feature, or to the files that have changed; areas.txt is the table"""
import dataclasses
import os
import re
import subprocess
import sys

from runner import choice

TABLE = os.path.join(choice.HERE, "areas.txt")
PRODUCT = ("src/*", "plugins/*", "include/*")
# They compare all of the product with the rules for the code and with the manual, so each change of it runs them.
PRODUCT_CHECKS = ("tests/rules/*", "tests/docs/counters.py", "tests/docs/manual.py", "tests/docs/pages.py")


@dataclasses.dataclass
class Area:
    """The words of each kind of line. The patterns have no braces, and begin at the top of the tree."""
    source: list[str] = dataclasses.field(default_factory=list)
    tests: list[str] = dataclasses.field(default_factory=list)
    parts: list[str] = dataclasses.field(default_factory=list)

    def has_program(self, name: str) -> bool:
        return choice.matches(name, self.tests) or any(choice.runs_in(part, name, None) for part in self.parts)

    def cpu_seconds(self) -> float:
        return sum(seconds for name, seconds in choice.recorded_cpu_seconds().items() if self.has_program(name))


def expand_braces(pattern: str) -> list[str]:
    found = re.fullmatch(r"(.*?)\{(.*?)\}(.*)", pattern)
    if not found:
        return [pattern]
    return [found[1] + word + rest for word in found[2].split(",") for rest in expand_braces(found[3])]


def read_table(path: str = TABLE) -> dict[str, Area]:
    table, area = {}, None
    with open(path, encoding="utf-8") as file:
        for number, line in enumerate(file, 1):
            if not (text := line.partition("#")[0].strip()):
                continue
            key, *words = text.split()
            patterns = [pattern for word in words for pattern in expand_braces(word)]
            if re.fullmatch(r"\[\w+\]", text):
                area = table.setdefault(text[1:-1], Area())
            elif area and key == "source":
                area.source += patterns
            elif area and key == "tests":
                area.tests += ["tests/" + pattern for pattern in patterns]
            elif area and key == "part" and words == ["quick"]:
                area.parts += words
            else:
                sys.exit('%s:%d: expected [AREA], and below it "source PATTERN", "tests PATTERN" or "part quick"' % (
                    path, number))
    return table


def is_commit(top: str, word: str) -> bool:
    return subprocess.run(["git", "rev-parse", "-q", "--verify", "--end-of-options", word + "^{commit}"], cwd=top,
                          capture_output=True, check=False).returncode == 0


def changed_files(top: str, commit: str) -> list[str]:
    """Includes new files that git does not know yet, and both names of a file that has moved."""
    commands = (["git", "diff", "-z", "--name-only", "--no-renames", "--relative", commit, "--"],
                ["git", "ls-files", "-z", "--others", "--exclude-standard"])
    output = b"".join(subprocess.check_output(command, cwd=top) for command in commands)
    return sorted(set(output.decode(errors="replace").split("\0")[:-1]))


def select(table: dict[str, Area], files: list[str], programs: list[str]) -> dict[str, tuple[Area, list[str]]]:
    """What to run for these changed files: by its name, each area and the files that have selected it."""
    selected = {}
    for path in files:
        found = {name: area for name, area in table.items() if choice.matches(path, area.source)}
        if (program := path.removesuffix(".c")) in programs:
            found[program] = Area(tests=[program])
        if choice.matches(path, PRODUCT):
            found = found or {"core": table["core"]}
            found["checks of all source"] = Area(tests=list(PRODUCT_CHECKS))
        for name, area in (found or {"quick": Area(parts=["quick"])}).items():
            selected.setdefault(name, (area, []))[1].append(path)
    return selected
