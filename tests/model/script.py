# SPDX-License-Identifier: Apache-2.0
"""script.py - what clients do, as lines of text that people and programs can read and write

    with workers=2 max_inflight=1           settings of the broker; only before the first step
    a connect v=4 keep                      client "a" connects with MQTT 3.1.1 and clean session 0
    a subscribe t/# $share/g/t/+ qos=1
    b connect v=5
    b publish t/x qos=2 n=3                 three messages in one write
    a answer all
    broker restart

A line is: who, what, words, and options (`name=value`; FLAGS need no value). README.md lists them all.
A step that makes no sense, such as a publication by a client that is not connected, does nothing: any selection of
lines of a script is a script.
"""


FLAGS = ("keep", "retain", "nolocal", "rap", "dup", "wretain", "twice", "kill", "empty", "lazy", "hurry")


class Step:
    def __init__(self, who, verb, words=(), **options):
        self.who, self.verb, self.words = who, verb, list(words)
        # Without `expiry` a client has its usual one, which is not 0.
        self.options = {name: int(value) if isinstance(value, bool) else value for name, value in options.items()
                        if value or (name == "expiry" and value is not None)}

    def get(self, name, otherwise=0):
        return self.options.get(name, otherwise)

    def __str__(self):
        options = [name if value == 1 and name in FLAGS else "%s=%s" % (name, value)
                   for name, value in self.options.items()]
        return " ".join([self.who, self.verb] + self.words + options)


def parse_step(line):
    who, verb, *rest = line.split()
    step = Step(who, verb)
    for word in rest:
        name, is_option, value = word.partition("=")
        if is_option:
            step.options[name] = int(value) if value.isdigit() else value
        elif word in FLAGS:
            step.options[word] = 1
        else:
            step.words.append(word)
    return step


class Script:
    def __init__(self, settings, steps, title=""):
        self.settings, self.steps, self.title = settings, steps, title

    def __str__(self):
        head = ["# " + line for line in self.title.splitlines()]
        settings = ["with " + " ".join("%s=%s" % pair for pair in self.settings.items())]
        return "\n".join(head + settings + [str(step) for step in self.steps]) + "\n"


def parse(text):
    settings, steps, title = {}, [], []
    for line in text.splitlines():
        if line.startswith("#"):
            title.append(line[1:].strip())
        elif line.startswith("with "):
            step = parse_step("- " + line)
            settings.update(step.options)
        elif line.strip():
            steps.append(parse_step(line))
    return Script(settings, steps, "\n".join(title))
