#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""flames.py - tests of stacks.py and flamegraph.py with samples in the format of `perf script`"""
import xml.etree.ElementTree as ElementTree

from lib.tap import run, test
from perf import flamegraph, stacks
from perf.stacks import KERNEL, LIBRARY, OURS, Frame

FILES = {"worker.c", "stream.c", "conn.c", "conn_in.c", "conn_publish.c", "session.c", "session_send.c", "window.c", "delivery.h"}

# The format of perf script: innermost frame first; inlined functions have no binary.
LOOP = """\
	           2649a turn
  worker.c:190 (inlined)
	           2649a on_dispatch
  worker.c:231 (inlined)
	           54788 g_main_context_dispatch (/usr/lib/libglib-2.0.so.0.7400.6)
  ??:0
	           54a17 [unknown] (/usr/lib/libglib-2.0.so.0.7400.6)
	            8ff3 main (/usr/sbin/vibemqd)
  main.c:98
"""
SEND = """
	ffffffff82027000 tcp_sendmsg.constprop.0 ([kernel.kallsyms])
  [kernel.kallsyms][ffffffff82027000]
	ffffffff81e2f330 __x64_sys_sendto ([kernel.kallsyms])
  [kernel.kallsyms][ffffffff81e2f330]
	ffffffff821ed511 do_syscall_64 ([kernel.kallsyms])
	ffffffff81000130 entry_SYSCALL_64_after_hwframe ([kernel.kallsyms])
	          10ab59 __libc_send
  send.c:28 (inlined)
	          10ab59 __send (/usr/lib/libc.so.6)
  send.c:27
	           17c73 send_some.part.0.isra.0 (/usr/sbin/vibemqd)
  stream.c:172
""" + LOOP
PUBACK = """
	           1fa24 %s
  %s (inlined)
	           1fa24 finish.lto_priv.0 (/usr/sbin/vibemqd)
  window.c:228
	           15a94 on_puback (/usr/sbin/vibemqd)
  conn_in.c:141
""" + LOOP
TAKE = """
	           1fa24 take.lto_priv.1 (/usr/sbin/vibemqd)
  session_send.c:228
	           1fa24 take.lto_priv.1 (/usr/sbin/vibemqd)
  session_send.c:200
""" + LOOP


def names(stack):
    return [f.name for f in stack]


def only(text):
    folded = stacks.fold(text, FILES)
    assert len(folded) == 1, folded
    return next(iter(folded))


@test
def a_stack_begins_at_the_loop_and_has_no_system_call_entry():
    stack = only(SEND)
    assert names(stack) == ["worker:on_dispatch", "worker:turn", "stream:send_some", "__send", "__libc_send",
                            "tcp_sendmsg"], stack
    assert [f.kind for f in stack] == [OURS] * 3 + [LIBRARY] * 2 + [KERNEL], stack


@test
def repeated_frames_are_merged_and_unknown_functions_have_the_name_of_their_library():
    assert stacks.fold(SEND * 3 + TAKE, FILES)[only(SEND)] == 3
    assert only(TAKE)[-1] == Frame(OURS, "session_send:take", "session_send.c")
    assert names(only(TAKE)).count("session_send:take") == 1
    assert names(only("\t 54a17 [unknown] (/usr/lib/libglib-2.0.so.0)\n")) == ["(libglib-2)"]


@test
def a_function_has_its_file_name_unless_it_begins_with_it():
    stack = only(PUBACK % ("delivery_clear", "delivery.h:12"))
    assert names(stack)[2:] == ["conn_in:on_puback", "window:finish", "delivery_clear"], stack


@test
def deep_kernel_stacks_are_cut():
    deep = "\n" + "".join("\tffffffff8202%04x f%d ([kernel.kallsyms])\n" % (i, i) for i in range(40)) + LOOP
    kernel = [f for f in only(deep) if f.kind == KERNEL]
    assert names(kernel) == ["f%d" % i for i in range(39, 39 - stacks.KERNEL_DEPTH, -1)], kernel


@test
def stages_follow_from_system_calls_then_functions_then_files():
    text = SEND * 4 + PUBACK % ("delivery_clear", "delivery.h:12") + PUBACK % ("__libc_free", "malloc.c:3") + TAKE * 2
    shares = dict(stacks.stages(stacks.fold(text, FILES)))
    assert shares == {"send, system call": 0.5, "acknowledge": 0.125, "allocate and free": 0.125,
                      "deliver, session": 0.25}, shares


# ---- the flame graph

def drawn(folded):
    """Returns the rectangle and the text of each box, by the name in its tooltip."""
    root = ElementTree.fromstring("\n".join(flamegraph.svg(folded, "a < b", "versions")))
    groups = [list(g) for g in root if g.tag.endswith("}g")]
    assert any(t.text == "a < b" for t in root), "no title"
    return {g[0].text.split(": ")[0]: (g[1].attrib, g[2].text if len(g) > 2 else "") for g in groups}


def ours(*functions):
    return tuple(Frame(OURS, f, None) for f in functions)


@test
def the_width_of_a_box_is_its_share_and_it_is_above_its_caller():
    boxes = drawn({ours("turn", "read"): 250, ours("turn", "flush"): 500, ours("turn"): 250})
    turn, read, flush = (boxes[name][0] for name in ("turn", "read", "flush"))
    width = float(turn["width"])
    assert abs(float(flush["width"]) - width / 2) < 1 and abs(float(read["width"]) - width / 4) < 1, boxes
    assert int(read["y"]) == int(flush["y"]) == int(turn["y"]) - flamegraph.ROW, boxes
    assert float(flush["x"]) == float(turn["x"]) < float(read["x"]), boxes


@test
def boxes_that_are_too_narrow_are_left_out():
    boxes = drawn({ours("turn"): 9970, ours("seldom"): 29, ours("often"): 31})
    assert set(boxes) == {"turn", "often"}, boxes


@test
def a_text_is_no_wider_than_its_box():
    boxes = drawn({ours("turn"): 940, ours("a_function_with<a>_long_name"): 50, ours("narrow"): 10})
    assert boxes["turn"][1] == "turn" and boxes["narrow"][1] == "", boxes
    box, words = boxes["a_function_with<a>_long_name"]
    assert words.endswith("…") and "a_function_with<a>".startswith(words[:-1]), words
    assert len(words) * flamegraph.LETTER < float(box["width"]), words


run()
