"""To accept one subject of a warning must not hide another."""

import pytest

from roamcheck import check

MODEL = """
import os
from roamcheck import Network, Node
A, B, C = os.getpid(), os.urandom(4), list({{"x", "y"}})
FIRST = SECOND = 0
class Peer(Node):
    def start(self):
        self.seen = {read}
def fine(a):
    global FIRST, SECOND
    FIRST += 1
    SECOND += 1
    return getattr(a, "seen", None) != "never"
def model():
    return Network({{"a": Peer()}}, always=[fine])
"""


@pytest.mark.parametrize("read", ["(A, B, C)", "f'{C}{B}{A}'", "B if A else C[0]"])
def test_each_value_and_each_changed_global_has_its_own_warning(read, tmp_path):
    file = tmp_path / "two.py"
    file.write_text(MODEL.format(read=read))
    found = {(w.code, str(w.subject).rpartition(".")[2]) for w in check(file).warnings}
    assert found >= {("import-time-value", name) for name in "ABC"}
    assert found >= {("shared-state", name) for name in ("FIRST", "SECOND")}
