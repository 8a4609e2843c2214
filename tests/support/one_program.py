"""A model file with one program, whose `main` is given as text."""

import textwrap

from roamcheck import check

TEMPLATE = """\
import _socket, _thread, asyncio, atexit, logging, os, platform, queue, random, secrets, socket
import ssl, subprocess, sys, threading, time, uuid, warnings, weakref
from roamcheck import Network, Program
{module}
class Subject(Program):
    overlaps = 0
    result = None
{members}
    async def main(self):
{body}

def as_expected(subject):
    return {expected}

def network():
    return Network(
        {{"subject": Subject()}},
        transport="tcp",
        eventually_always=[as_expected],
{options}
    )
"""


class OneProgram:
    """`module`, `members` and `options` go into the file, the class and the call of `Network`."""

    def __init__(self, body, expected="True", module="", members="", options=""):
        self.source = TEMPLATE.format(
            body=textwrap.indent(textwrap.dedent(body), 8 * " "),
            expected=expected,
            module=textwrap.dedent(module),
            members=textwrap.indent(textwrap.dedent(members), 4 * " "),
            options=options,
        )

    def write(self, folder):
        path = folder / "subject.py"
        path.write_text(self.source)
        return path

    def check(self, folder, **options):
        return check(self.write(folder), **options)

    def location(self, text):
        """Return the place of the last line that contains the text."""
        lines = enumerate(self.source.splitlines(), 1)
        return f"subject.py:{max(number for number, line in lines if text in line)}"
