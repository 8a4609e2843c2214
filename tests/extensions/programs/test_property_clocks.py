"""A property sees the clocks of its programs, and never the machine's."""

import time
from pathlib import Path

import pytest

from roamcheck import Network, Node, check, load, replay
from roamcheck.nodes.errors import ModelError
from support.sampling import search
from support.tables import sample

LEASES = Path(__file__).parent / "models" / "leases.py"
CLOCKS = ["time", "alias", "reference", "nanoseconds", "datetime", "bound", "gmtime", "loop"]


def checked(model, **parameters):
    return check(load(f"{LEASES}:{model}", params=parameters), max_states=500)


def violated(result):
    assert all(each.status != "unknown" for each in result.properties.values())
    return {name for name, each in result.properties.items() if each.status == "violated"}


@pytest.mark.parametrize("clock", CLOCKS)
def test_the_time_counts_although_no_attribute_changes(clock):
    result = checked("one", clock=clock)
    assert violated(result) == {"lasts"}
    assert not result.warnings


def test_a_stub_of_the_clock_applies():
    result = checked("one", skewed=True)
    assert len(result.properties["lasts"].trace.steps) == 2


@pytest.mark.parametrize(
    "name", sample(["by_methods", "by_body", "by_net", "by_net_in_a_method"], rows=2)
)
def test_latency_gives_a_common_clock_without_the_absolute_time(name):
    result = checked("two", name=name, wait=3)
    assert not violated(result)
    assert not result.warnings
    assert ("a", "level") not in result.system.learned.runtime_settings
    assert violated(checked("two", name=name, wait=2)) == {name}


def test_separate_clocks_serve_if_the_answer_does_not_depend_on_them():
    assert violated(checked("two", wait=0, latency=0)) == {"by_methods"}
    assert not violated(checked("two", name="all_expire", latency=0))


@pytest.mark.parametrize(
    ("name", "advice"),
    [
        ("by_methods", "set latency"),
        ("by_body", "set latency"),
        ("of_no_program", "takes no program"),
        ("of_another_clock", "no such clock"),
    ],
)
def test_an_unknown_time_is_refused(name, advice):
    with pytest.raises(ModelError, match=f"{name} reads the clock at leases.py.*{advice}"):
        checked("two", name=name, latency=0)


@pytest.mark.parametrize(
    ("name", "clock"),
    [
        ("lasts", "time"),
        pytest.param("lasts", "datetime", marks=pytest.mark.slow),
        ("avoids_a_second", "time"),
    ],
)
def test_a_violation_between_timers_gets_advice_that_works(name, clock):
    [warning] = checked("asleep", name=name, clock=clock).warnings
    assert "set tick" in warning
    result = checked("asleep", name=name, clock=clock, tick=1)
    assert result.properties[name].status == "violated"


def test_every_kind_of_property_sees_time_pass_without_a_timer():
    assert violated(checked("kinds")) == {"never_ends", "is_held"}


def test_search_and_replay_see_the_clocks(tmp_path):
    result = search(load(f"{LEASES}:two", params={"wait": 2}), examples=3, seed=1)
    result.properties["by_methods"].trace.save(tmp_path / "trace.json")
    assert replay(tmp_path / "trace.json", f"{LEASES}:two").property == "by_methods"


class Clockless(Node):
    pass


def test_harmless_is_not_advised_for_the_machines_clock():
    result = check(Network({"a": Clockless()}, always=[lambda a: time.time() > 0]))
    [warning] = [text for text in result.warnings if "time.time" in text]
    assert "machine's clock" in warning
    assert "harmless" not in warning
