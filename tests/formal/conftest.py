import pytest

from formal.jar import REMEDY, jar_path
from support.outside import skip_if_named


@pytest.fixture(scope="session")
def tlc_jar():
    """Fail the test if TLC is missing, so that green means that everything ran."""
    skip_if_named("tlc")
    if not jar_path().is_file():
        pytest.fail(f"There is no {jar_path()}; `make check-formal` downloads it. {REMEDY}")
