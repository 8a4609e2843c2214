"""SQLAlchemy runs unmodified, and other packages can be sealed like it."""

import sys

import pytest

from roamcheck import Network, Node, check, replay
from roamcheck.nodes.errors import ModelError
from support.commands import roamcheck
from support.one_program import OneProgram

ORM = """
import asyncio, json
from sqlalchemy import ForeignKey, select
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column, relationship, selectinload
from roamcheck import Network, Program

class Base(DeclarativeBase): pass
class User(Base):
    __tablename__ = "users"
    id: Mapped[int] = mapped_column(primary_key=True)
    visits: Mapped[int] = mapped_column(default=0)
    posts = relationship("Post", backref="user")
class Post(Base):
    __tablename__ = "posts"
    id: Mapped[int] = mapped_column(primary_key=True)
    user_id: Mapped[int] = mapped_column(ForeignKey("users.id"))

URL = "sqlite+aiosqlite:///a.db"
ENGINE = create_async_engine(URL)

class App(Program):
    overlaps = 0
    user = None
    def __init__(self, is_global, visitors):
        self.is_global, self.visitors = is_global, visitors
    async def main(self):
        engine = ENGINE if self.is_global else create_async_engine(URL)
        sessions = async_sessionmaker(engine, expire_on_commit=False)
        async with engine.begin() as connection:
            await connection.run_sync(Base.metadata.create_all)
        async with sessions.begin() as session:
            session.add(User(id=1, posts=[Post()]))  # fails if another program's row is seen
        async def visit():
            async with sessions.begin() as session:
                (await session.get(User, 1)).visits += 1
        await asyncio.gather(*(visit() for _ in range(self.visitors)))
        async with sessions() as session:
            self.user = await session.scalar(select(User).options(selectinload(User.posts)))
            assert self.user.posts[0].user is self.user
            self.text = json.dumps(self.user.visits)  # no set, although the column has some

def counted(app: App):
    return app.user is not None and app.user.visits == app.visitors

def model(is_global=False, visitors=0, names="a"):
    nodes = {name: App(is_global, visitors) for name in names}
    return Network(nodes, eventually_always=[counted])
"""
# Each call differs from the last in a way that changes no result, as with a memo table.
LIBRARY = """
__version__ = "1.2"
CALLS = []
MISSING = []
SPECIAL = {id(MISSING)}
def is_missing(value): return id(value) in SPECIAL
class Tally:
    count = 0
    def add(self):
        CALLS.append(self)
        self.count += 1
        return self.count
"""


def check_orm(folder, *options):
    pytest.importorskip("sqlalchemy")
    (folder / "orm.py").write_text(ORM)
    done = roamcheck("check", "orm.py", "--strict", *options, cwd=folder)
    return done.returncode, " ".join(done.stdout.split())


@pytest.mark.slow
def test_the_orm_runs_and_its_release_is_stated(tmp_path):
    sqlalchemy = pytest.importorskip("sqlalchemy")
    code, text = check_orm(tmp_path)
    assert code == 0, text
    assert f"the globals of sqlalchemy {sqlalchemy.__version__} are only caches" in text
    assert "while it holds an unreadable object of sqlalchemy" in text


@pytest.mark.slow
def test_each_program_has_its_own_version_of_a_global_engine(tmp_path):
    options = "--set", "is_global=true", "--set", "names=ab", "--deviations", "0"
    code, text = check_orm(tmp_path, *options)
    assert code == 0, text


@pytest.mark.slow
def test_a_global_engine_survives_an_exhaustive_search(tmp_path):
    code, text = check_orm(tmp_path, "--set", "is_global=true")
    assert code == 0, text
    assert "the globals of sqlalchemy 2." in text


@pytest.mark.slow
def test_a_lost_update_is_found(tmp_path):
    code, text = check_orm(tmp_path, "--set", "visitors=2", "--deviations", "1", "--first")
    assert code == 1, text
    assert "counted is violated" in text


@pytest.mark.slow
def test_a_trace_leaves_out_what_a_global_engine_stores(tmp_path):
    pytest.importorskip("sqlalchemy")
    module = "import sqlalchemy\nENGINE = sqlalchemy.create_engine('sqlite://')"
    path = OneProgram("ENGINE.connect().close()", "False", module).write(tmp_path)
    done = roamcheck("check", path, cwd=tmp_path)
    assert done.returncode == 1, done.stderr
    assert "while it holds an unreadable" in " ".join(done.stdout.split())
    assert "global ENGINE" not in done.stdout


@pytest.fixture
def library(tmp_path, monkeypatch):
    folder = tmp_path / "site-packages"
    folder.mkdir()
    (folder / "tallies.py").write_text(LIBRARY)
    monkeypatch.syspath_prepend(folder)
    yield
    sys.modules.pop("tallies", None)


def check_tally(folder, tally, sealed):
    body = f"tally = {tally}\ntally.add()\nawait asyncio.sleep(1)\nself.result = tally.add()"
    module = "import tallies\nTALLY = tallies.Tally()"
    program = OneProgram(body, "subject.result == 2", module, options=f"sealed={sealed}")
    done = roamcheck("check", program.write(folder), "--strict", cwd=folder)
    return done.returncode, " ".join((done.stdout + done.stderr).split())


@pytest.mark.parametrize("tally", ["tallies.Tally()", "TALLY"])
def test_a_named_package_shares_its_globals_but_not_its_objects(tally, library, tmp_path):
    code, text = check_tally(tmp_path, tally, ["tallies"])
    assert code == 0, text
    assert "the globals of tallies 1.2 are only caches" in text
    assert sys.modules["tallies"].CALLS


def test_a_program_with_numbered_ids_leaves_a_sealed_package_its_addresses(library, tmp_path):
    body = "self.key = id(self)\nself.result = tallies.is_missing(tallies.MISSING)"
    program = OneProgram(body, "subject.result", "import tallies", options="sealed=['tallies']")
    assert program.check(tmp_path).ok


STAMPING_LIBRARY = """
import time
COMPILED = {}
CALLS = []
def compile_once():
    if not COMPILED:
        COMPILED["at"] = time.perf_counter()
def is_first():
    time.perf_counter()
    CALLS.append(None)
    return len(CALLS) == 1
def alternate():
    CALLS.append(None)
    for _ in range(1 + len(CALLS) % 2):
        time.perf_counter()
"""


@pytest.fixture
def stamping_library(tmp_path, monkeypatch):
    folder = tmp_path / "site-packages"
    folder.mkdir()
    (folder / "stamps.py").write_text(STAMPING_LIBRARY)
    monkeypatch.syspath_prepend(folder)
    yield
    sys.modules.pop("stamps", None)


def stamping_program(call):
    """The date makes the clock absolute before the library's first use, which then moves it."""
    body = f"""
        time.gmtime()
        await asyncio.sleep(1)
        self.answer = stamps.{call}()
        self.result = repr(time.time())
    """
    return OneProgram(body, "not subject.result", "import stamps", options="sealed=['stamps']")


@pytest.mark.parametrize("options", [{}, {"deviations": 0}])
def test_a_trace_replays_with_the_caches_of_a_sealed_package_empty(
    options, stamping_library, tmp_path
):
    path = stamping_program("compile_once").write(tmp_path)
    trace = check(path, **options).traces["as_expected"]
    trace.save(tmp_path / "trace.jsonl")
    sys.modules["stamps"].COMPILED.clear()
    assert replay(tmp_path / "trace.jsonl", path).violation == trace.violation
    assert sys.modules["stamps"].COMPILED


@pytest.mark.parametrize("call", ["is_first", "alternate"])
def test_reading_the_clock_excuses_no_other_state_of_a_sealed_package(
    call, stamping_library, tmp_path
):
    with pytest.raises(ModelError, match="does something else when it runs again"):
        stamping_program(call).check(tmp_path)


def test_no_other_package_is_sealed_unless_named(library, tmp_path):
    code, text = check_tally(tmp_path, "TALLY", [])
    assert code == 0, text
    assert "sealed" not in text.replace(tmp_path.name, "")
    assert not sys.modules["tallies"].CALLS


@pytest.mark.parametrize("name", ["talies", "subject"])
def test_a_name_that_is_no_library_gets_a_warning(name, library, tmp_path):
    code, text = check_tally(tmp_path, "TALLY", [name])
    assert code != 0
    assert f"{name!r} in sealed had no effect" in text


class Idle(Node):
    def start(self):
        pass


@pytest.mark.parametrize(
    ("sealed", "message"),
    [
        ("peewee", "sealed must be a list"),
        (["peewee.fields"], "sealed must name whole packages"),
        (["peewee"], "sealed needs a Program"),
    ],
)
def test_bad_values_are_refused(sealed, message):
    with pytest.raises(ModelError, match=message):
        check(Network({"a": Idle()}, sealed=sealed, terminates=True))


def test_to_compile_a_statement_takes_no_time(tmp_path):
    pytest.importorskip("sqlalchemy")
    body = """
        before = time.time_ns()
        str(sqlalchemy.text("select 1").compile())
        self.result = int(time.time_ns()) - int(before)
    """
    program = OneProgram(body, "subject.result == 1_000", "import sqlalchemy")
    done = roamcheck("check", program.write(tmp_path), "--deviations", "0", cwd=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
