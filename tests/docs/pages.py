# SPDX-License-Identifier: Apache-2.0
"""pages.py - the log lines, source files, pages and headings that the documents name exist"""
import os
import pathlib
import re

from lib.tap import run, test

TOP = pathlib.Path(os.environ["VMQ_TOP_SRCDIR"])
STRING = r'"((?:[^"\\\n]|\\.)*)"'


def read(path):
    return (TOP / path).read_text(encoding="utf-8")


def strings_of(code):
    """Adjacent literals are joined, as the compiler does."""
    code = re.sub(r"/\*.*?\*/|'\\?.'", "", code, flags=re.S)
    return ["".join(re.findall(STRING, literals[0])) for literals in re.finditer(r"(?:%s\s*)+" % STRING, code)]


def is_written(line, strings):
    """In `line`, … stands for a conversion such as %s."""
    pattern = re.compile(r"%\w+".join(map(re.escape, line.split("…"))))
    return any(map(pattern.search, strings))


@test
def each_log_line_that_the_manual_explains_is_in_the_source():
    strings = [string for folder in ("src", "plugins") for path in (TOP / folder).rglob("*.c")
               for string in strings_of(read(path))]
    rows = re.findall(r"^\| (`.*?`) \|", read("docs/troubleshooting.md").partition("## Log lines")[2], re.M)
    lines = re.findall(r"`([^`]+)`", " ".join(rows))
    for page in "man/vibemq-cluster.7", "man/vibemq-persist.7":
        lines += [line.replace("...", "…") for line in re.findall(r"^\.It Qq (.*)", read(page), re.M)]
    assert lines
    gone = [line for line in lines if not is_written(line, strings)]
    assert not gone, "the manual quotes what the broker does not log: %s" % gone


@test
def a_line_is_found_across_literals_but_not_in_a_comment():
    strings = strings_of('/* "disk full" */ warn("peer %s is "\n\t"gone", name);')
    assert is_written("peer … is gone", strings)
    assert not is_written("disk full", strings) and not is_written("peer … was gone", strings)


@test
def each_source_file_that_the_guides_for_developers_name_exists():
    pages = ["ARCHITECTURE.md", "HACKING.md", *TOP.glob("docs/internals/*.md")]
    named = {(str(page), path) for page in pages
             for path in re.findall(r"(?<![\w/.*<-])(?:[a-z]+/)+[\w-]+\.(?:c|h|py|sh)\b", read(page))}
    assert named
    gone = sorted((page, path) for page, path in named
                  if not any((TOP / folder / path).exists() for folder in (".", "src", "plugins", "plugins/cluster")))
    assert not gone, gone


@test
def the_tables_of_the_auth_and_export_plugins_name_each_source_file_once():
    for plugin, page in ("auth", "access"), ("export", "exports"):
        cells = re.findall(r"^\| (`\w+\.c`.*?) \|", read("docs/internals/%s.md" % page), re.M)
        named = re.findall(r"`(\w+\.c)`", " ".join(cells))
        files = [path.name for path in TOP.glob("plugins/%s/**/*.c" % plugin)]
        assert files and sorted(named) == sorted(files), set(named) ^ set(files) or "a file is named twice"


@test
def the_architecture_has_a_row_for_each_subfolder_of_a_divided_folder():
    named = re.findall(r"^\| `((?:src|plugins)/[a-z/]+)` \|", read("ARCHITECTURE.md"), re.M)
    parents = {"plugins/auth", "plugins/bridge", "plugins/cluster/relay", "plugins/export",
               "src/control", "src/core", "src/net", "src/session"}
    folders = {str(path.parent.relative_to(TOP)) for parent in parents for path in (TOP / parent).rglob("*.[ch]")}
    assert sorted(named) == sorted(folders), set(named) ^ folders or "a folder is named twice"


@test
def only_the_page_on_stored_formats_names_a_release_before_the_last():
    release = re.compile(r"(?<![\d.])0\.(?:[1-9]\.0|9\.1)(?![.]?\d)")
    assert release.search("up to 0.9.0.") and release.search("0.9.1")
    assert not release.search("0.10.0, 10.1.0.3 or 0.1.0.0")
    texts = {str(path.relative_to(TOP)): path.read_text(encoding="utf-8", errors="replace")
             for folder in ("docs", "man", "etc", "include", "src", "plugins")
             for path in (TOP / folder).rglob("*") if path.is_file() and path.suffix != ".png"}
    assert [name for name, text in texts.items() if release.search(text)] == ["docs/internals/stored-formats.md"]


def prose_of(text):
    return re.sub(r"(?ms)^```.*?^```", "", text)


def anchors_of(text):
    """As GitHub makes them of the headings."""
    headings = re.findall(r"^#+ (.*)", prose_of(text), re.M)
    names = [re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings]
    return [name + ("-%d" % names[:i].count(name) if name in names[:i] else "") for i, name in enumerate(names)]


def links():
    """The page, the file that it links to, and the anchor, which may be empty."""
    patterns = ("*.md", ".github/*.md", "docs/**/*.md", "contrib/**/*.md", "plugins/**/*.md", "tests/**/*.md")
    pages = [page for pattern in patterns for page in TOP.glob(pattern)]
    return [(str(page.relative_to(TOP)), page.parent / (path or page.name), anchor) for page in pages
            for path, anchor in re.findall(r"\]\(([^):#]*)(?:#([^)]*))?\)", prose_of(read(page)))]


@test
def each_link_leads_to_a_file():
    assert links()
    broken = ["%s: %s" % (page, target) for page, target, _ in links() if not target.exists()]
    assert not broken, broken


@test
def each_link_with_an_anchor_leads_to_a_heading():
    anchored = [(page, target, anchor) for page, target, anchor in links() if anchor and target.is_file()]
    assert anchored
    broken = ["%s: %s#%s" % (page, target.name, anchor) for page, target, anchor in anchored
              if anchor not in anchors_of(read(target))]
    assert not broken, broken


@test
def an_anchor_has_no_punctuation_and_a_comment_in_a_listing_is_no_heading():
    text = "# 5. Kill `a` node?\n```sh\n# comment\n```\n## Set-up\n### Set-up\n"
    assert anchors_of(text) == ["5-kill-a-node", "set-up", "set-up-1"]


@test
def no_cell_of_a_table_has_more_than_400_characters():
    cells = [(page.name, cell.strip()) for page in TOP.glob("docs/**/*.md")
             for row in re.findall(r"^\|.*", prose_of(read(page)), re.M) for cell in re.split(r"(?<!\\)\|", row)]
    too_long = ["%s: %.60s" % (page, cell) for page, cell in cells if len(cell) > 400]
    assert cells and not too_long, "write these as paragraphs: %s" % too_long


@test
def each_page_is_in_the_tarball_and_in_an_index():
    missing = [(page.name, indexes) for page in TOP.glob("docs/**/*.md")
               for indexes in (["README.md", "ARCHITECTURE.md"], ["docs/local.mk"])
               if not any(str(page.relative_to(TOP)) in read(index) for index in indexes)]
    assert not missing, missing


run()
