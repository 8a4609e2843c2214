"""Writes that arrive together, inputs during the first step, and the budget of overlaps."""

import asyncio

import pytest

from roamcheck import ALL, Network, Program, check
from roamcheck.nodes.errors import ModelError
from roamcheck.programs.runtime.overlaps import BUDGET_SPENT
from support.sampling import search


class Reader(Program):
    overlaps = 0

    def __init__(self, size=None):
        self.size = size
        self.reads = []

    async def main(self):
        await asyncio.start_server(self.serve, port=7)

    async def serve(self, reader, writer):
        self.writer = writer
        while data := await reader.read(self.size or 100):
            self.reads.append(data)


class Writer(Program):
    overlaps = 0

    def __init__(self, data=b"abc", pause=0):
        self.data = data
        self.pause = pause

    async def main(self):
        _, writer = await asyncio.open_connection("reader", 7)
        for byte in self.data:
            writer.write(bytes([byte]))
            await asyncio.sleep(self.pause)
        writer.close()


def stream(writer, reader=None, **options):
    return Network({"reader": reader or Reader(), "writer": writer}, transport="tcp", **options)


def never_reads(text):
    def differs(reader):
        return reader.reads != text.encode().split(b"_")

    differs.__name__ = text
    return differs


def assumptions(result):
    return result.to_json()["program_assumptions"]


@pytest.mark.parametrize("pause", [0, 1])
def test_consecutive_writes_arrive_in_every_grouping(pause):
    groupings = ["a_b_c", "ab_c", "a_bc", "abc"]
    result = check(stream(Writer(pause=pause), always=[*map(never_reads, [*groupings, "ac"])]))
    assert [result[each].status for each in groupings] == ["violated"] * 4
    assert result["ac"].status == "holds"
    text = str(result["ab_c"].trace)
    assert "reader receives b'ab' (several writes) from writer" in text
    assert "cut off" not in text


@pytest.mark.parametrize(("pause", "status"), [(1, "violated"), (2, "holds")])
def test_latency_decides_whether_writes_can_meet(pause, status):
    result = check(stream(Writer(b"ab", pause), latency=(1, 2), always=[never_reads("ab")]))
    assert result["ab"].status == status
    assert ("several writes" in str(result["ab"].trace)) == (status == "violated")


def test_fairness_does_not_force_writes_together():
    def has_joined(reader):
        return reader.reads == [b"ab"]

    result = check(stream(Writer(b"ab"), eventually_always=[has_joined]))
    assert result["has_joined"].status == "violated"


@pytest.mark.parametrize(("data", "is_named"), [(b"abcde", False), (b"abcdef", True)])
def test_a_verdict_says_if_some_groupings_were_skipped(data, is_named):
    result = check(stream(Writer(data), Reader(size=1)))
    text = "a read of reader gets at most 4 writes, or all in flight"
    assert (text in assumptions(result)) == is_named


class Starter(Program):
    """Notes how far its set-up has got when a job or a timer ends."""

    seen = None

    def __init__(self, source="job", overlaps=1):
        self.source = source
        self.overlaps = overlaps
        self.progress = 0

    async def set_up(self):
        for _ in range(6):
            await asyncio.sleep(0)
            self.progress += 1

    async def main(self):
        task = asyncio.create_task(self.set_up())
        await (asyncio.to_thread(int) if self.source == "job" else asyncio.sleep(1))
        self.seen = self.progress
        await task


def never_midway(starter):
    return starter.seen != 4


@pytest.mark.parametrize(("source", "first"), [("job", False), ("timer", True)])
def test_an_input_overlaps_the_first_step(source, first):
    result = check(Network({"starter": Starter(source)}, always=[never_midway]), first=first)
    trace = result["never_midway"].trace
    assert "(an overlap)" in str(trace)
    assert len(trace.model.initial_states) == 2


@pytest.mark.parametrize(("overlaps", "is_named"), [(0, True), (1, False), (ALL, False)])
def test_the_budget_is_named_only_if_it_has_kept_an_input_out(overlaps, is_named):
    result = check(Network({"starter": Starter(overlaps=overlaps)}))
    assert (BUDGET_SPENT.format("starter") in assumptions(result)) == is_named


class SlowReader(Reader):
    overlaps = 1

    async def main(self):
        asyncio.get_running_loop().call_later(1, int)
        await asyncio.sleep(0)
        await super().main()


def test_a_pause_in_the_first_step_refuses_no_dial():
    assert check(stream(Writer(b""), SlowReader())).ok


def test_search_finds_both():
    network = stream(Writer(), always=[never_reads("a_bc")])
    assert search(network, seed=1, first=True)["a_bc"].status == "violated"
    network = Network({"starter": Starter()}, always=[never_midway])
    assert (
        search(network, seed=1, examples=2000, steps=20, first=True)["never_midway"].status
        == "violated"
    )


class LateAttribute(Program):
    async def main(self):
        asyncio.get_running_loop().call_later(1, int)
        await asyncio.sleep(0)
        self.count = 0


def test_a_property_need_not_cope_with_a_first_step_that_is_half_done():
    nodes = {"a": LateAttribute()}
    holding = [lambda a: a.count == 0, lambda net: net.nodes["a"].count == 0]
    result = check(Network(nodes, always=holding))
    assert result.exit_code == 0
    assert "in the first step of a" in str(result.to_json()["program_assumptions"])
    assert search(Network(nodes, always=holding), examples=10).exit_code == 3
    assert check(Network(nodes, sometimes=[lambda a: a.count == 1])).exit_code == 1
    with pytest.raises(ModelError, match="misspelt"):
        check(Network(nodes, always=[lambda a: a.misspelt == 0]))
