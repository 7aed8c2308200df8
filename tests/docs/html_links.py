# SPDX-License-Identifier: Apache-2.0
"""html_links.py - the site that contrib/manual/build writes is complete, and needs no other host"""
import functools
import html.parser
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import urllib.parse

from lib.tap import run, test

TOP = pathlib.Path(os.environ["VMQ_TOP_SRCDIR"])
WORK = tempfile.TemporaryDirectory(prefix="vibemq-")


class Page(html.parser.HTMLParser):
    """`links` and `resources` are URLs, as a browser resolves them. `in_text` are the links outside the menus."""

    def __init__(self, path):
        super().__init__()
        self.url, self.open_tags = path.as_uri(), []
        self.ids, self.links, self.in_text, self.resources, self.unlinked = [], [], [], [], ""
        self.feed(path.read_text(encoding="utf-8"))

    def handle_starttag(self, tag, attrs):
        self.open_tags += [tag] if tag in ("main", "a", "pre", "h1", "h2", "h3") else []
        for name, value in attrs:
            if name == "id":
                self.ids.append(value)
            elif name in ("href", "src", "action"):
                url = urllib.parse.urljoin(self.url, value)
                (self.links if tag == "a" else self.resources).append(url)
                self.in_text += [url] if self.open_tags == ["main", "a"] else []

    def handle_endtag(self, tag):
        if self.open_tags[-1:] == [tag]:
            self.open_tags.pop()

    def handle_data(self, data):
        self.unlinked += data if self.open_tags == ["main"] else " "


def build(folder, top=TOP, **options):
    """Returns the message of a failure."""
    done = subprocess.run([sys.executable, top / "contrib/manual/build", folder], capture_output=True, text=True,
                          check=False, **options)
    assert (done.returncode != 0) == (done.stderr != "") and "Traceback" not in done.stderr, done
    return done.stderr


@functools.cache
def site():
    folder = pathlib.Path(WORK.name, "site")
    error = build(folder)
    assert not error, error
    return folder, {path.as_uri(): Page(path) for path in folder.rglob("*.html")}


def small_tree(folder, readme):
    top = pathlib.Path(folder, "tree")
    shutil.copytree(TOP / "contrib/manual", top / "contrib/manual")
    for name, text in (("README.md", readme), ("NEWS", "vibemq 0.1.0, 2027-01-31\n\n  * A <b> & *c*.\n"),
                       ("docs/a.md", "# A\n## 5. Kill `a` node?\n## Set-up\n## Set-up\n    vibemqd(8)\n"),
                       (".github/b.md", "# B\n"), ("etc/c.yaml", "a: <b>\n"),
                       ("configure.ac", "AC_INIT([vibemq], [1.2.3], [], [vibemq])\n"),
                       ("man/vibemqd.8", (TOP / "man/vibemqd.8").read_text(encoding="utf-8"))):
        (top / name).parent.mkdir(exist_ok=True)
        (top / name).write_text(text, encoding="utf-8")
    return top


@test
def each_link_leads_to_a_file_of_the_site_and_to_an_anchor_there(_):
    folder, pages = site()
    files = {path.as_uri() for path in folder.rglob("*") if path.is_file()}
    links = [(page.url, *urllib.parse.urldefrag(url)) for page in pages.values() for url in page.links
             if not url.startswith(("https:", "http:"))]
    broken = [(page, url, anchor) for page, url, anchor in links
              if url not in files or anchor and urllib.parse.unquote(anchor) not in pages[url].ids]
    assert links and not broken, broken
    assert not [page.url for page in pages.values() if len(set(page.ids)) != len(page.ids)]


@test
def nothing_is_loaded_from_another_host(_):
    folder, pages = site()
    files = {path.as_uri() for path in folder.rglob("*")}
    resources = {url for page in pages.values() for url in page.resources}
    assert resources and resources <= files, resources - files
    for name in "manual.css", "search.js":
        assert not re.search(r"https?:|url\(|@import|fetch\(", (folder / name).read_text(encoding="utf-8")), name


@test
def the_start_page_links_to_each_guide_and_manual_page(_):
    folder, pages = site()
    wanted = ["NEWS.html", *("docs/%s.html" % path.stem for path in TOP.glob("docs/*.md")),
              *("man/%s.html" % path.name for path in TOP.glob("man/*.[1-9]"))]
    links = [url.partition("#")[0] for url in pages[(folder / "index.html").as_uri()].links]
    missing = [name for name in wanted if (folder / name).as_uri() not in links]
    assert not missing, missing


@test
def each_mention_of_a_manual_page_is_a_link(_):
    names = ["%s(%s)" % (path.stem, path.suffix[1:]) for path in TOP.glob("man/*.[1-9]")]
    unlinked = [(page.url, name) for page in site()[1].values() for name in names if name in page.unlinked]
    assert names and not unlinked, unlinked


@test
def a_guide_leads_to_the_entry_of_hide_outages_by_links_alone(_):
    folder, pages = site()
    manual = folder / "man/vibemqd.yaml.5.html"
    assert '<dt id="hide_outages">' in manual.read_text(encoding="utf-8")
    assert manual.as_uri() + "#hide_outages" in pages[(folder / "docs/clients.html").as_uri()].in_text


@test
def linked_files_are_included_and_headings_have_the_anchors_of_github(folder):
    top = small_tree(folder, "# R\n[a](docs/a.md#5-kill-a-node) [a](docs/a.md#set-up-1) [b](.github/b.md) [c](etc)\n")
    assert build(top / "out", top) == ""
    assert (top / "out/github/b.html").exists() and "a: &lt;b&gt;" in (top / "out/etc/c.yaml.html").read_text()
    assert "<pre><code>vibemqd(8)\n" in (top / "out/docs/a.html").read_text()
    news = (top / "out/NEWS.html").read_text()
    assert "vibemq 0.1.0, 2027-01-31</h2>" in news and "<li>A &lt;b&gt; &amp; *c*.</li>" in news


@test
def each_page_names_the_version_in_its_title_and_its_header(folder):
    top = small_tree(folder, "# R\n")
    assert build(top / "out", top) == ""
    for name in "index.html", "search.html", "docs/a.html", "man/vibemqd.8.html":
        text = (top / "out" / name).read_text(encoding="utf-8")
        assert "vibemq 1.2.3 manual</title>" in text and "<small>1.2.3</small>" in text, name


@test
def a_broken_link_or_a_missing_tool_is_named_and_nothing_is_written(folder):
    top = small_tree(folder, "# R\n[a](docs/gone.md) [b](docs/a.md#gone) [c](..)\n")
    error = build(top / "out", top)
    assert all("README.md links to %s," % link in error for link in ("docs/gone.md", "docs/a.md#gone", "..")), error
    assert "cmark-gfm is not installed" in build(top / "out", top, env={"PATH": folder})
    assert not (top / "out").exists()


@test
def only_an_earlier_build_is_replaced(folder):
    top, out = small_tree(folder, "# R\n[c](etc/c.yaml)\n"), pathlib.Path(folder, "out")
    out.mkdir()
    (out / "index.html").write_text("mine")
    assert "not from an earlier build" in build(out, top) and (out / "index.html").read_text() == "mine"
    assert build(out / "index.html", top) and (out / "index.html").read_text() == "mine"
    (out / "index.html").unlink()
    assert build(out, top) == "" and (out / "etc").exists()
    (top / "README.md").write_text("# R\n")
    assert build(out, top) == "" and not (out / "etc").exists()
    (out / "docs/notes").write_text("mine")
    assert "docs/notes is not from an earlier build" in build(out, top) and (out / "docs/notes").exists()


with WORK:
    run(given=lambda _: tempfile.TemporaryDirectory(prefix="vibemq-"))
