import pytest

from roamcheck.checker.engines import auto


@pytest.fixture(params=["reference", "memoized", "compiled"])
def engine(request, monkeypatch):
    """The `engine` argument that selects each local engine in turn."""
    monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 0 if request.param == "compiled" else 10**9)
    return "reference" if request.param == "reference" else "tabled"
