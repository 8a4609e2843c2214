"""Two copies of a program count as one state only if they react alike."""

import asyncio
import zlib
from contextvars import ContextVar
from copy import copy
from pathlib import Path

import pytest

from roamcheck import Network, Program, check, load
from roamcheck.model.classes.table import LocalStateTable, call_key, result_key

MODELS = Path(__file__).parent / "models"


class Packer(Program):
    """Only the compressor remembers the choice, until the last step."""

    overlaps = 0
    word = None

    async def main(self):
        await asyncio.sleep(1)
        self.stream = zlib.compressobj()
        head = self.stream.compress(self.choose([b"a", b"b"]))
        await asyncio.sleep(1)
        self.word = zlib.decompress(head + self.stream.flush())
        del self.stream, head
        while True:
            await asyncio.sleep(1)


class Ticker(Program):
    overlaps = 0

    async def main(self):
        while True:
            await asyncio.sleep(1)


def says_a(packer):
    return packer.word == b"a"


def says_b(packer):
    return packer.word == b"b"


def has_one_stream(packer):
    return not isinstance(getattr(packer, "stream", None), list)


def test_a_node_is_compared_by_history_only_while_it_holds_an_unreadable_object():
    nodes = {"packer": Packer(), "ticker": Ticker()}
    network = Network(nodes, sometimes=[says_a, says_b], always=[has_one_stream])
    result = check(network, max_states=200)
    assert result.properties["has_one_stream"].status == "holds"  # so both endless loops closed
    assert result.ok
    (line,) = [text for text in result.heading() if "history" in text]
    assert line.startswith("program packer: compared by its history of inputs")
    assert result.to_json()["compared_by_history"] == {"packer": "zlib.Compress"}


def reactions_by_two_histories(monkeypatch, network):
    """Yield what each state does on each input, if restored by its first history and by another."""
    others = {}
    inputs = {}
    tables = []
    intern = LocalStateTable.intern
    monkeypatch.setattr("roamcheck.programs.restoring.may_mix_histories", lambda *_: False)

    def recording_intern(table, definition, node, timers, derivation, *rest):
        state = intern(table, definition, node, timers, derivation, *rest)
        if derivation != state.derivation and derivation.previous is not state:
            others.setdefault(state, (table, derivation))
        tables.append(table)
        inputs.setdefault(derivation.previous, {})[call_key(derivation.call)] = derivation.call
        return state

    with monkeypatch.context() as patch:
        patch.setattr(LocalStateTable, "intern", recording_intern)
        check(network)
    for state, (table, derivation) in others.items():
        if table is not tables[-1]:  # the search has started again with a finer clock
            continue
        twin = copy(state)
        twin.derivation = derivation
        twin.reactions = {}
        twin.cached_copies = []
        for call in inputs.get(state, {}).values():
            yield [[*map(result_key, table.react(each, call))] for each in (state, twin)]


@pytest.mark.parametrize(
    "model",
    [
        "lock_service",
        pytest.param("reconnecting_client", marks=pytest.mark.slow),
    ],
)
def test_states_that_two_histories_reach_react_alike(monkeypatch, model):
    network = load(MODELS / f"{model}.py")
    pairs = [*reactions_by_two_histories(monkeypatch, network)]
    assert pairs
    assert all(first == second for first, second in pairs)


def test_that_audit_notices_a_reader_that_omits_state(monkeypatch):
    monkeypatch.setattr("roamcheck.programs.restoring.history_digest", lambda *_, **__: "")
    network = Network({"packer": Packer()}, always=[has_one_stream])
    pairs = reactions_by_two_histories(monkeypatch, network)
    assert any(first != second for first, second in pairs)


def test_a_state_does_not_depend_on_the_callers_context_or_debug_mode(monkeypatch):
    def digests():
        found = set()
        intern = LocalStateTable.intern

        def recording_intern(*arguments):
            state = intern(*arguments)
            found.add(state.digest)
            return state

        with monkeypatch.context() as patch:
            patch.setattr(LocalStateTable, "intern", recording_intern)
            check(Network({"packer": Packer()}, crashes={"packer": 1}, always=[has_one_stream]))
        return found

    expected = digests()
    with ContextVar("request").set("the caller's"):
        assert digests() == expected
    monkeypatch.setenv("PYTHONASYNCIODEBUG", "1")
    assert digests() == expected
