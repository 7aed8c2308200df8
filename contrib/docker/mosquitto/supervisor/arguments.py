# SPDX-License-Identifier: Apache-2.0
"""arguments.py - the command line of mosquitto"""
import argparse
import sys
from dataclasses import dataclass
from typing import NoReturn, Optional


@dataclass
class Arguments:
    config_file: Optional[str]
    ports: list[int]
    daemon: bool
    quiet: bool
    verbose: bool
    test_config: bool
    version: bool


class Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        self.print_usage(sys.stderr)
        self.exit(64, "mosquitto: %s\n" % message)


def port(text: str) -> int:
    if not 1 <= int(text) <= 65535:
        raise ValueError
    return int(text)


def parse() -> Arguments:
    parser = Parser(prog="mosquitto", allow_abbrev=False, description="Runs vibemqd with a mosquitto.conf.")
    parser.add_argument("-c", "--config-file", metavar="FILE", help="without it, only local clients can connect")
    parser.add_argument("-d", "--daemon", action="store_true", help="go on in the background")
    parser.add_argument("-p", "--port", dest="ports", metavar="PORT", type=port, action="append", default=[],
                        help="for local clients, if the file has no listener")
    parser.add_argument("-q", "--quiet", action="store_true", help="the broker logs only errors")
    parser.add_argument("-v", "--verbose", action="store_true", help="the broker logs everything")
    parser.add_argument("--test-config", action="store_true", help="convert and check the file, and exit")
    parser.add_argument("--version", action="store_true", help="print the version of vibemqd")
    return Arguments(**vars(parser.parse_args()))
