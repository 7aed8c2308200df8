# SPDX-License-Identifier: Apache-2.0
"""settings.py - a reader who follows all guides gets the sum of their settings

A listing belongs in the last file below /etc/vibemq that the paragraph before it names.
"""
import os
import pathlib
import re
import subprocess
import tempfile
import textwrap

from lib.daemon import BUILD
from lib.guide import TOP
from lib.secure import Authority
from lib.tap import run, skip, test

ETC = "/etc/vibemq/"
# These pages set up containers that share no file with the other guides, or need a plugin that the reader
# writes. tests/plugins/examples.py builds that plugin, and loads it with the file of its guide.
SEPARATE = ("kubernetes.md", "tutorial.md", "writing-a-plugin.md")
# The guide says that a reader can have only one of these files.
ALTERNATIVES = ("conf.d/auth-service.yaml", "conf.d/auth-sql.yaml")


def files_of(text):
    """Pairs of a path below ETC and its content."""
    yield from ((name, line + "\n") for line, name in re.findall(r"echo '(.*)' >%s(\S+\.yaml)" % ETC, text))
    for paragraph, listing in re.findall(r"(?m)^((?:.+\n)+)\n *```yaml\n((?s:.*?))^ *```", text):
        listing = textwrap.dedent(listing)
        names = re.findall(r"`%s(\S+\.yaml)`" % ETC, paragraph) or \
            ["conf.d/" + name for name in re.findall(r"`(\S+)`", paragraph) if "%s %sconf.d/" % (name, ETC) in text]
        if names:
            yield names[-1], listing
        elif re.search(r"(?m)^(plugins|listeners|limits):", listing):
            assert "edit the existing" in paragraph, "this paragraph does not name the file's path: " + paragraph


def written():
    return sorted({file for page in [TOP / "README.md", *TOP.glob("docs/*.md")] if page.name not in SEPARATE
                   for file in files_of(page.read_text(encoding="utf-8"))})


def values_of(node, path=""):
    """Items with the same name merge, and of those with the same client_id only the first applies."""
    if isinstance(node, dict):
        for key, value in node.items():
            yield from values_of(value, "%s/%s" % (path, key))
    elif isinstance(node, list):
        for item in node:
            if isinstance(item, dict) and (key := item.get("name") or item.get("client_id")):
                yield from values_of(item if "name" in item else str(item), "%s/%s" % (path, key))
    else:
        yield path, node


@test
def no_file_gets_two_different_contents():
    names = [name for name, _ in written()]
    assert {"conf.d/one-node.yaml", "conf.d/listeners.yaml", "conf.d/metrics.yaml"} <= set(names), names
    repeated = {name for name in names if names.count(name) > 1}
    assert not repeated, repeated
    assert "vibemqd.yaml" not in names, "that would replace a configuration that was converted from mosquitto"


@test
def no_file_overrides_a_value_of_another():
    try:
        import yaml
    except ImportError:
        skip("needs python3-yaml")
    values = {}
    for name, content in written():
        for path, value in values_of(yaml.safe_load(content)):
            assert values.setdefault(path, value) == value, (name, path, value, values[path])


def check_all_files_but(omitted):
    with tempfile.TemporaryDirectory() as folder, Authority() as authority:
        etc = pathlib.Path(folder)
        files = {name: os.urandom(22).hex() for _, content in written()
                 for name in re.findall(ETC + r"([\w.-]+)", content)}
        files.update({kind + ".pem": pathlib.Path(path).read_text()
                      for kind, path in authority.certificate("server").items()})
        files.update({"passwd": "", "vibemqd.yaml": "plugins: [{name: persist, path: %s/data}]" % etc})
        files.update(written())
        del files[omitted]
        (etc / "conf.d").mkdir()
        for name, content in files.items():
            # The check binds the listeners' addresses, and resolves the seeds.
            content = re.sub(r"(?:192\.0\.2\.|node)(\d+):", r"127.0.0.\1:", content)
            (etc / name).write_text(content.replace(ETC, folder + "/"), encoding="utf-8")
        as_user = ["--user", "root"] if os.geteuid() == 0 else []
        done = subprocess.run([os.path.join(BUILD, "vibemqd"), "--check-config", *as_user, "-c", etc / "vibemqd.yaml"],
                              env=dict(os.environ, VMQ_PLUGIN_DIR=os.path.join(BUILD, ".libs")),
                              capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr


@test
def the_broker_accepts_all_files_together():
    for omitted in ALTERNATIVES:
        check_all_files_but(omitted)


run()
