# SPDX-License-Identifier: Apache-2.0
"""main.py - the command line"""
import argparse
import sys

from .conversion import Conversion, guess_version
from .output import printable
from .reading import NotText, read


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="mosquitto2vibemq", description="Translates a mosquitto.conf into a vibemqd.yaml.",
        epilog="Exit status: 0 if the meaning is the same, 1 if it has changed, 2 if nothing was written.")
    parser.add_argument("--mosquitto", choices=("2.0", "2.1"),
                        help="the version whose defaults apply; by default 2.0, unless the file needs 2.1")
    parser.add_argument("conf", metavar="MOSQUITTO.CONF")
    arguments = parser.parse_args()
    try:
        lines = read(arguments.conf)
        conversion = Conversion(arguments.conf, arguments.mosquitto or guess_version(lines))
        conversion.translate(lines)
    except (OSError, NotText) as error:
        text = "%s: %s" % (error.filename, error.strerror) if isinstance(error, OSError) and error.strerror else error
        print(printable(str(text)), file=sys.stderr)
        return 2
    sys.stdout.buffer.write(conversion.to_yaml().encode())
    for message in conversion.report.messages():
        print(printable(message), file=sys.stderr)
    return 1 if conversion.report.changes else 0
