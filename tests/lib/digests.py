# SPDX-License-Identifier: Apache-2.0
"""digests.py - changes the settings of a node, and looks which of the digests that nodes compare have changed"""
import copy

from lib.control import ask

ACL = "roles:\n  - {name: a, publish: [x, y]}\n  - {name: b, deny: [z]}\nusers:\n  - {name: ann, roles: [a, b]}\n"
SAME_ACL = ("# ours\nusers: [{roles: [b, a], name: ann}]\n"
            "roles: [{deny: z, name: b}, {name: a, publish: ['y', x]}] # two\n")


def digests(node):
    return {line["setting"]: line["value"] for line in ask(node, "digests-here", node=node.name)}


def check(node, section, same, different):
    """Applies each change to the section alone. `different` has pairs of a change and the settings that it changes."""
    original, before = copy.deepcopy(section), digests(node)
    for change, settings in [(one, "") for one in same] + different:
        section.clear()
        section.update({key: value for key, value in {**original, **change}.items() if value is not None})
        node.write_settings()
        assert ask(node, "reload")[0]["type"] == "reloaded", node.log()[-500:]
        after = digests(node)
        assert {key for key in {*before, *after} if before.get(key) != after.get(key)} == set(settings.split()), change


def restart_with(node, plugin):
    node.stop()
    node.settings["plugins"].append(plugin)
    node.start()
    return node
