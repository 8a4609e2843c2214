"""States with an engine of SQLAlchemy are known by its pool, wherever the program keeps it."""

import asyncio

import pytest

from roamcheck import Network, Program, check
from roamcheck.programs.live.ending import EXECUTION, SETTLING

sqlalchemy = pytest.importorskip("sqlalchemy")
orm = pytest.importorskip("sqlalchemy.orm")
ENGINE = sqlalchemy.create_engine("sqlite:///known.db")


@pytest.fixture(autouse=True)
def short_executions(monkeypatch):
    monkeypatch.setattr(EXECUTION, "steps", 100)
    monkeypatch.setattr(EXECUTION, "last_step", 100)
    monkeypatch.setattr(SETTLING, "seconds", 1)


class Poller(Program):
    overlaps = 0
    is_done = False

    def __init__(self, is_global, rows):
        self.is_global = is_global
        self.rows = rows

    async def main(self):
        engine = ENGINE if self.is_global else sqlalchemy.create_engine("sqlite:///known.db")
        while True:
            with engine.connect() as self.connection, orm.Session(engine) as self.session:
                pass  # both stay in the state
            self.poll(engine)
            await asyncio.sleep(1)

    def poll(self, engine):
        """Count the rounds in a temporary table, which only the pooled connection has."""
        with engine.begin() as connection:
            run = connection.exec_driver_sql
            if self.rows:
                run("CREATE TEMP TABLE IF NOT EXISTS rounds (n)")
                run("INSERT INTO rounds VALUES (1)")
                self.is_done = run("SELECT count(*) FROM rounds").scalar() >= self.rows


def is_done(poller):
    return poller.is_done


@pytest.mark.parametrize("is_global", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_an_idle_engine_closes_a_cycle_under_a_stated_assumption(is_global):
    network = Network({"poller": Poller(is_global, rows=0)}, eventually_always=[is_done])
    result = check(network, deviations=0)
    assert result.properties["is_done"].trace.loop_start is not None
    assert "connections in their pools" in " ".join(str(result).split())


@pytest.mark.parametrize("is_global", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_the_state_of_a_pooled_connection_counts(is_global):
    network = Network({"poller": Poller(is_global, rows=8)}, eventually_always=[is_done])
    assert check(network, deviations=0).ok


class Keeper(Program):
    async def main(self):
        self.engine = sqlalchemy.create_engine("sqlite://", poolclass=sqlalchemy.StaticPool)
        await asyncio.sleep(1)


def test_an_engine_with_another_pool_is_merely_unreadable():
    assert check(Network({"keeper": Keeper()}, always=[lambda keeper: True]), deviations=0).ok
