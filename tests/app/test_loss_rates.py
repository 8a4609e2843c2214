"""All commands read a rate of loss alike, and one that cannot use it names one that can."""

import pytest

from roamcheck.checker.probability.rates import parse_losses
from roamcheck.nodes.errors import UsageError

pytestmark = pytest.mark.in_ci


def test_a_percentage_is_the_same_rate_as_its_fraction():
    assert parse_losses(["0%,0,0.7%,0.007, 20% ,100%"]) == [0, 0.007, 0.2, 1]
    assert parse_losses(["a->b=5%"]) == [{("a", "b"): 0.05}]


@pytest.mark.parametrize("text", ["20", "-1%", "%", "5%%", "nan%", "snan", "inf%", "1e-9999999%"])
def test_what_is_no_rate_is_refused(text):
    with pytest.raises(UsageError):
        parse_losses([text])
