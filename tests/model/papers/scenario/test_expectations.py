"""Parsing, serialization and validation of a scenario's `[expect]` tables."""

import json

import pytest

from roamcheck.model.papers.scenario import (
    Expectation,
    Expected,
    Scenario,
    ScenarioError,
    as_data,
    from_data,
    parse_scenario,
    to_toml,
)

HEADER = """\
format = "roamcheck-scenario/1"
name = "alone"
network.leaders = ["b"]
"""
PROTOCOLS = ("modular", "mft-pubsub")


def parse(text: str) -> Scenario:
    return parse_scenario(HEADER + text, where="x.toml", known_protocols=PROTOCOLS)


def test_scenarios_single_expected_verdict_table_applies_to_the_default_protocol() -> None:
    scenario = parse(
        '[expect]\nno-duplicate = "violated"\ndelivered = { violated-within = 12 }\nwell-formed ='
        ' "holds"\n'
    )
    expected = (
        Expected("delivered", True, 12),
        Expected("no-duplicate", True),
        Expected("well-formed", False),
    )
    assert scenario.expect == (Expectation(None, None, expected),)


def test_each_expected_verdict_table_selects_its_protocol_and_interpretations() -> None:
    scenario = parse(
        '[[expect]]\ndelivered = "violated"\n[[expect]]\nprotocol = "modular"\nreadings ='
        ' "amended"\n'
    )
    assert scenario.expect == (
        Expectation(properties=(Expected("delivered", True),)),
        Expectation("modular", "amended"),
    )


@pytest.mark.parametrize(
    "text",
    [
        "",
        "[expect]",
        '[expect]\nreadings = "printed"\ndelivered = { violated-within = 0 }',
        "[[expect]]",
    ],
)
def test_expected_verdicts_of_a_scenario_survive_serialization(text: str) -> None:
    scenario = parse(text)
    assert parse_scenario(to_toml(scenario), where="x.toml") == scenario
    assert (
        from_data(json.loads(json.dumps(as_data(scenario), sort_keys=True)), "x.jsonl") == scenario
    )


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (
            '[expect]\ndelivered = "hold"',
            (
                '5: expect.delivered = "hold": no such expectation; write "holds", "violated" or {'
                " violated-within = 12 }"
            ),
        ),
        (
            "[expect]\ndelivered = true",
            (
                '5: expect.delivered = true: no such expectation; write "holds", "violated" or {'
                " violated-within = 12 }"
            ),
        ),
        (
            "[[expect]]\ndelivered.violated-within = -1",
            (
                "5: [expect, number 1] delivered.violated-within = -1: not a number of steps; write"
                ' "holds", "violated" or { violated-within = 12 }'
            ),
        ),
        (
            "[expect]\ndelivered.within = 3",
            "5: [expect.delivered] within = 3: unknown key; the only choice is violated-within",
        ),
        (
            '[expect]\nreadings = "amend"',
            (
                '5: expect.readings = "amend": no such choice; did you mean amended? choices are'
                " printed, amended"
            ),
        ),
        (
            '[expect]\nprotocol = "modula"',
            (
                '5: expect.protocol = "modula": no such protocol; did you mean modular? protocols'
                " are modular, mft-pubsub"
            ),
        ),
        (
            '[[expect]]\n[[expect]]\nprotocol = "mft-pubsub"',
            (
                "5: [expect, number 2]: duplicates entry 1 (same protocol and readings); merge the"
                " two entries"
            ),
        ),
        ("expect = 3", "4: expect = 3: not a table; keys are protocol, readings, "),
        (
            "[expect]\ndelievered = 3",
            (
                "5: expect.delievered = 3: unknown key; did you mean delivered? keys are protocol,"
                " readings, "
            ),
        ),
    ],
)
def test_invalid_expected_verdict_in_a_scenario_gives_a_one_line_error(
    text: str, message: str
) -> None:
    with pytest.raises(ScenarioError) as caught:
        parse(text)
    assert str(caught.value).startswith(f"x.toml:{message}")
