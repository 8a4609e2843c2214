"""A class node needs no warning for the order of a set that only its log shows."""

import pytest

from roamcheck import check

MODEL = """
import io, logging
from dataclasses import dataclass
from roamcheck import Inject, Network, Node

log = logging.LoggerAdapter(logging.getLogger("group"), {{}})

@dataclass
class Roster:
    members: set

class Journal:
    def info(self, text):
        self.text = text

class Group(Node):
    def __init__(self):
        self.members = set("abcdefg")
        self.journal = Journal()
        self.log = logging.getLogger("own")
        self.sent = 0

    def numbered(self):
        return self.sent

    def receive(self, sender, message):
        s = {members}
        {use}

class Member(Node):
    def receive(self, sender, message):
        pass

def network():
    nodes = {{"group": Group(), "a": Member(), **{{name: Member() for name in "bcdefg"}}}}
    return Network(nodes, moves=[Inject("group", "go")])
"""
STORED_OR_BUILT = pytest.mark.parametrize("members", ["self.members", "set('abcdefg')"])


def warnings_of(use, members, folder):
    path = folder / "group.py"
    path.write_text(MODEL.format(use=use, members=members))
    return check(path).warnings


@STORED_OR_BUILT
@pytest.mark.parametrize(
    "use",
    [
        "log.info(f'members: {s}')",
        "self.log.critical('members: {}'.format(s), exc_info=False)",
        "logging.getLogger('x').debug('%s', ', '.join(s) or 'none')",
        "log.info('members', extra={'all': list(s)})",
        "log.info(f'{Roster(s)}')",
        "print(*s, sep=', ')",
        "for member in s: log.info('%s', member)",
    ],
)
def test_logged_set(use, members, tmp_path):
    assert not warnings_of(use, members, tmp_path)


@STORED_OR_BUILT
@pytest.mark.parametrize(
    "use",
    [
        "self.journal.info(', '.join(s))",
        "for member in s: self.journal.info(member)",
        "log.info(self.journal.info(list(s)))",
    ],
)
def test_order_that_is_also_kept(use, members, tmp_path):
    assert {"its orders" in warning for warning in warnings_of(use, members, tmp_path)} == {True}


@pytest.mark.parametrize(("message", "count"), [("1", 0), ("self.sent", 1), ("self.numbered()", 1)])
def test_broadcast_that_logs_and_counts(message, count, tmp_path):
    use = f"for to in s: log.debug(to); self.send(to, {message}); self.sent += 1"
    assert len(warnings_of(use, "set('abcdefg')", tmp_path)) == count


@pytest.mark.parametrize(
    ("members", "cure"),
    [("self.members", "sorted(self.members)"), ("{None, *'abcdef'}", "[None, *'abcdef']")],
)
def test_both_cures_of_the_advice_work(members, cure, tmp_path):
    use = "self.order = [*s]"
    (warning,) = warnings_of(use, members, tmp_path)
    assert "sorted(...) if the members can be compared" in warning
    assert warning.endswith("a list")
    assert not warnings_of(use, cure, tmp_path)
