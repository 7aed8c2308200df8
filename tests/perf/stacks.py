# SPDX-License-Identifier: Apache-2.0
"""stacks.py - counts the stacks in the output of `perf script`, and assigns each to a stage of the work

A stack is a tuple of frames, from the worker's loop to the function that was running. Inlined functions are frames,
too. The name of a function of vibemqd is preceded by its file, unless it begins with it: "conn_send_ack",
"stream:send_some".
"""
import os
import re
from collections import Counter, namedtuple

FIELDS = "ip,sym,dso,srcline"   # of perf script
OURS, LIBRARY, KERNEL = "ours", "library", "kernel"
PROGRAM = "vibemqd"
KERNEL_DEPTH = 12
ROOT = "worker:on_dispatch"     # the frames below it, mostly GLib's, are the same in all stacks

Frame = namedtuple("Frame", "kind name file")

FRAME = re.compile(r"^\s+([0-9a-f]+) (.+?)(?: \((\S+)\))?$")
SOURCE = re.compile(r"^  (\S+?):\d+(?: \(inlined\))?$")
MADE_BY_COMPILER = re.compile(r"\.(?:lto_priv|isra|constprop|part|cold)\b(?:\.\d+)*|@@?\S+$")
ENTRY = re.compile(r"^(?:entry_|do_syscall_|__x64_sys_|__arm64_sys_|el0|do_el0_|invoke_syscall)")


# ---- frames

def stem(path):
    return os.path.basename(path).split(".")[0]


def name_ours(function, file):
    has_file_name = file is None or function.startswith(stem(file).split("_")[0] + "_")
    return function if has_file_name else "%s:%s" % (stem(file), function)


def frame_of(address, symbol, binary, file, ours):
    """`binary` is None for an inlined function; then its source file shows whether it is ours."""
    function = MADE_BY_COMPILER.sub("", symbol)
    if int(address, 16) >> 63:
        return Frame(KERNEL, function, None)
    if stem(binary) == PROGRAM if binary else file in ours:
        return Frame(OURS, name_ours(function, file), file)
    return Frame(LIBRARY, "(%s)" % stem(binary) if function == "[unknown]" else function, None)


def read_block(lines):
    """A list of (address, symbol, binary, file), innermost frame first."""
    found = []
    for line in lines:
        source, frame = SOURCE.match(line), FRAME.match(line)
        if source and found:
            found[-1] = found[-1][:3] + (source.group(1),)
        elif frame:
            found.append(frame.groups() + (None,))
    return found


def shorten(frames):
    """Removes the frames that all stacks have, repeated frames, and the innermost frames of the kernel."""
    below = next((i for i, f in enumerate(frames) if f.name == ROOT), 0)
    frames = [f for f, before in zip(frames[below:], [None, *frames[below:]]) if f != before]
    user = [f for f in frames if f.kind != KERNEL]
    kernel = [f for f in frames if f.kind == KERNEL and not ENTRY.match(f.name)]
    return tuple(user + kernel[:KERNEL_DEPTH])


def fold(text, ours):
    """Returns a Counter of stacks. `text`: output of `perf script -F FIELDS`; `ours`: names of our source files."""
    stacks = Counter()
    for block in text.split("\n\n"):
        frames = [frame_of(*f, ours) for f in reversed(read_block(block.split("\n")))]
        if frames:
            stacks[shorten(frames)] += 1
    return stacks


# ---- stages: the first pattern that matches any frame determines the stage;

BY_FUNCTION = (
    ("wait for events, system calls", r"(?:__GI_)?_*(?:epoll_wait|poll|ppoll)$"),
    ("receive, system call", r"_*(?:libc_)?(?:recv|read|readv|recvmsg)$"),
    ("send, system call", r"_*(?:libc_)?(?:send|write|writev|sendmsg)$"),
    ("allocate and free", r"(?:__GI_)?_*(?:libc_)?(?:malloc|free|calloc|realloc)$|g_(?:malloc|slice|free|realloc)"),
    ("acknowledge", r"conn_in:on_pub(?:ack|rec|rel|comp)$|conn_send_ack$"),
)

# otherwise it is the innermost of our source files that is listed here.
BY_FILE = (
    ("decode", "decode packet reader topic utf8 property"),
    ("route", "publish message cache grants match matches router tree walk retained hash"),
    ("deliver, session", "deliver delivery batch backlog session session_send session_priv window queue sink slots core"
                         " hooks stock resident totals queue_owner"),
    ("encode", "encode writer"),
    ("conn", "conn conn_held conn_in conn_out conn_priv"),
    ("stream, loop", "stream buf worker mailbox timer loop tally"),
)
OTHER = "other"
STAGES = tuple(stage for stage, _ in BY_FUNCTION + BY_FILE) + (OTHER,)
STAGE_OF_FILE = {file: stage for stage, files in BY_FILE for file in files.split()}


def stage_of(stack):
    for stage, pattern in BY_FUNCTION:
        if any(re.match(pattern, f.name) for f in stack if f.kind != KERNEL):
            return stage
    files = (stem(f.file) for f in reversed(stack) if f.file)
    return next((STAGE_OF_FILE[file] for file in files if file in STAGE_OF_FILE), OTHER)


def stages(stacks):
    """A list of (stage, share of all samples), without stages that did not occur."""
    counts = Counter()
    for stack, n in stacks.items():
        counts[stage_of(stack)] += n
    total = sum(counts.values())
    return [(stage, counts[stage] / total) for stage in STAGES if counts[stage]]
