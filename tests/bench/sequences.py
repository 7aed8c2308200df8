#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""sequences.py - the generators of ./dev bench --backlog notice what is wrong with a queue"""
import json
import os
import subprocess
import zlib

from lib.daemon import BUILD, for_test
from lib.tap import run, test
from noise import Client, payload


def sequence(daemon, *words):
    """What it complains of."""
    done = subprocess.run([os.path.join(BUILD, "tests/bench/sequence"), *map(str, (*daemon.addresses[0], *words))],
                          capture_output=True, text=True, check=False)
    assert done.returncode == bool(done.stderr), done
    daemon.await_idle()
    return done.stderr


@test
def a_gap_a_repetition_another_order_and_a_surplus_are_noticed(daemon):
    for ranges, complaint in ((((0, 4), (4, 9)), ""), (((0, 4), (5, 9)), "message 4 is due"),
                              (((0, 4), (3, 9)), "message 4 is due"), (((4, 9), (0, 4)), "message 0 is due"),
                              (((0, 10),), "at message 9 an unexpected packet")):
        daemon.client("backlog").disconnect()
        assert not sequence(daemon, "subscribe")
        assert not any(sequence(daemon, "fill", *one) for one in ranges)
        said = sequence(daemon, "drain", 0, 9)
        assert complaint in said and bool(said) == bool(complaint), (ranges, said)


@test
def payloads_are_json_of_200_bytes_with_varying_values(daemon):
    client = daemon.client()
    client.subscribed("backlog")
    assert not sequence(daemon, "fill", 0, 20)
    payloads = [client.receive().payload for _ in range(20)]
    assert {len(payload) for payload in payloads} == {200}, payloads
    assert len({json.loads(payload)["temperature"] for payload in payloads}) > 15


def read_noise(daemon, numbers, size=100, quiet_s=60):
    """How many of the numbers 0 to 2 are missing, or a complaint."""
    with Client(daemon, "reader") as reader, Client(daemon, "source") as source:
        reader.subscribe("noise")
        source.send(numbers, size, lambda _: "noise")
        daemon.await_idle()
        try:
            return reader.count_missing([range(3)], 100, quiet_s)
        except AssertionError as error:
            return str(error)


@test
def noise_does_not_compress_and_its_reader_notices_faults(daemon):
    assert len(zlib.compress(b"".join(payload(number, 5000) for number in range(20)))) > 99000
    assert read_noise(daemon, [0, 1, 2]) == 0
    assert read_noise(daemon, [0, 2], quiet_s=0.1) == 1
    assert read_noise(daemon, [0, 1, 1]) == "message 1 comes after 1"
    assert read_noise(daemon, [0, 1, 2], size=99) == "message 0 is wrong"


run(for_test)
