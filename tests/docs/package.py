# SPDX-License-Identifier: Apache-2.0
"""package.py - the Debian package vibemqd has the manual without the internals, and its links resolve

The package is not built: its documentation is laid out here as debhelper does it, by the lists in contrib/debian.
"""
import os
import pathlib
import re
import shutil
import tempfile

from lib.tap import run, test

TOP = pathlib.Path(os.environ["VMQ_TOP_SRCDIR"])
DOC = "usr/share/doc/vibemqd"


def read(path):
    return (TOP / path).read_text(encoding="utf-8")


def entries(kind):
    return [line.split() for line in read("contrib/debian/vibemqd." + kind).splitlines() if line and line[0] != "#"]


def put(source, folder):
    for path in [source] if source.is_file() else filter(pathlib.Path.is_file, source.rglob("*")):
        copy = folder / path.relative_to(source.parent)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(path, copy)


def installed_pages():
    """What make install puts into its folder docs."""
    return re.findall(r"^dist_manual_DATA \+= (\S+)$", read("docs/local.mk"), re.M)


def lay_out(root):
    for kind, folder in (("docs", DOC), ("examples", DOC + "/examples")):
        for (source,) in entries(kind):
            put(TOP / source, root / folder)
    for source, *folder in entries("install"):
        if source.startswith("usr/share/man/"):
            (root / "usr/share/man").mkdir(exist_ok=True)
        elif source == "usr/share/doc/vibemq/docs":
            for page in installed_pages():
                put(TOP / page, root / folder[0] / "docs")
        elif folder and folder[0].startswith(DOC):
            put(TOP / source, root / folder[0])
    for target, link in entries("links"):
        (root / link).parent.mkdir(parents=True, exist_ok=True)
        (root / link).symlink_to(root / target)


def compress(root):
    """dh_compress leaves examples alone, and what -X names. It also spares small files, but those may grow."""
    spared = re.findall(r"-X(\S+)", "".join(re.findall(r"^\tdh_compress .*\n", read("contrib/debian/rules"), re.M)))
    for folder, _, names in os.walk(root / DOC):
        for path in (pathlib.Path(folder, name) for name in names):
            if not any(part in str(path.relative_to(root)) for part in ("/examples/", *spared)):
                path.rename(path.with_name(path.name + ".gz"))


@test
def the_package_has_each_guide_and_no_page_for_developers():
    with tempfile.TemporaryDirectory() as folder:
        lay_out(pathlib.Path(folder))
        shipped = {path.read_bytes() for path in pathlib.Path(folder, DOC).rglob("*.md")}
    guides, internals = (list(TOP.glob(pattern)) for pattern in ("docs/*.md", "docs/internals/*.md"))
    assert guides and internals
    missing = [page for page in guides if page.read_bytes() not in shipped]
    assert not missing, "docs/local.mk does not install these: %s" % missing
    internals += [TOP / name for name in ("ARCHITECTURE.md", "HACKING.md", "plugins/cluster/PROTOCOL.md")]
    unwanted = [page for page in internals if page.read_bytes() in shipped]
    assert not unwanted, "these belong only in the source: %s" % unwanted


@test
def each_link_leads_to_a_file_of_the_package():
    with tempfile.TemporaryDirectory() as folder:
        root = pathlib.Path(folder)
        lay_out(root)
        links = [(page, target) for page in (root / DOC).rglob("*.md")
                 for target in re.findall(r"\]\(([^):#]+)[#)]", read(page))]
        assert (root / DOC / "README.md", "docs/guarantees.md") in links
        compress(root)
        broken = ["%s: %s" % (page.relative_to(root / DOC), target) for page, target in links
                  if not (page.parent / target).exists()]
        assert not broken, "contrib/debian/vibemqd.* does not ship these, or they are compressed: %s" % broken


run()
