import pytest

from support.brokers import Brokers


@pytest.fixture
def brokers(tmp_path, monkeypatch):
    monkeypatch.delenv("ROAMCHECK_SECRET", raising=False)
    for module in ("client", "service"):
        monkeypatch.setattr(f"roamcheck.server.broker.{module}.REDIAL_SECONDS", 0.005)
    with Brokers(tmp_path) as brokers:
        yield brokers
