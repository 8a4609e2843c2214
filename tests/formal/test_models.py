"""The models in spec/formal/ run without flags, and end as its README says."""

import pytest

from formal import tlc

OUTCOMES = {"LostEvent": "Delivered", "EndlessRun": "liveness", "RepairPasses": None}


def test_every_model_has_an_outcome_here_and_a_row_in_the_readme():
    configs = {path.stem for path in tlc.SPECIFICATION.glob("*.cfg")}
    assert configs - {"Algorithms", "Repair"} == OUTCOMES.keys()
    readme = (tlc.SPECIFICATION / "README.md").read_text(encoding="utf-8")
    assert [model for model in OUTCOMES if f"| `{model}` |" not in readme] == []


@pytest.mark.usefixtures("tlc_jar")
@pytest.mark.parametrize(
    ("model", "outcome"),
    [
        pytest.param(model, outcome, marks=[] if model == "LostEvent" else [pytest.mark.slow])
        for model, outcome in OUTCOMES.items()
    ],
)
def test_tlc_gives_the_stated_outcome(model, outcome):
    output = tlc.run([model])
    assert tlc.violation(output) == outcome
    assert ('"receives"' in output) == (outcome is not None)  # a counterexample names its steps
