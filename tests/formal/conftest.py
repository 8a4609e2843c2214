import pytest

from formal import jar
from support.outside import skip_if_named


@pytest.fixture(scope="session")
def tlc_jar():
    """Get TLC, or fail the test, so that green means that everything ran."""
    skip_if_named("tlc")
    try:
        jar.set_up()
    except SystemExit as refusal:
        pytest.fail(refusal.code, pytrace=False)
