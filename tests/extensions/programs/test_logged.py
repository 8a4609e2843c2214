"""An exception that a framework logs and survives gets a warning and a trace."""

import asyncio
import logging
import sys
import traceback
from types import ModuleType

import pytest

from roamcheck import ModelError, Network, Program, check
from support.sampling import search
from support.tables import sample

LOG = logging.getLogger(__name__)


class UpstreamError(Exception):
    pass


def raise_key_error():
    raise KeyError("key")


def raise_reset():
    raise ConnectionResetError


def raise_wrapped_timeout():
    raise UpstreamError from TimeoutError()


def raise_after_timeout():
    try:
        raise TimeoutError
    except TimeoutError:
        raise_key_error()


def raise_own():
    raise UpstreamError


class Api(Program):
    overlaps = 0

    def __init__(self, work, expected=()):
        self.work = work
        self.expected_exceptions = expected

    async def handle(self, request):
        self.work()

    async def main(self):
        from aiohttp import web

        await asyncio.get_running_loop().create_server(web.Server(self.handle), port=80)


class Uvicorn(Api):
    dormant_timers = ("uvicorn.server.Server.main_loop",)

    async def main(self):
        import uvicorn

        async def app(scope, receive, send):
            self.work()

        config = uvicorn.Config(app, host="0.0.0.0", lifespan="off", log_config=None)
        await uvicorn.Server(config).serve()


class Client(Program):
    overlaps = 0

    def __init__(self, port):
        self.port = port

    async def main(self):
        reader, writer = await asyncio.open_connection("api", self.port)
        writer.write(b"GET / HTTP/1.1\r\nHost: api\r\n\r\n")
        await reader.readline()


def served(api, port=80):
    return Network({"api": api, "client": Client(port)}, transport="tcp")


class Worker(Program):
    def __init__(self, prints=False):
        self.prints = prints

    async def main(self):
        await asyncio.sleep(1)
        try:
            raise_key_error()
        except Exception:
            if self.prints:
                traceback.print_exc()
            else:
                LOG.exception("the job has failed")


class Careful(Program):
    async def main(self):
        try:
            raise_key_error()
        except KeyError:
            LOG.exception("no such job")


def assert_warns(result, kind="KeyError"):
    [warning] = [text for text in result.warnings if "only logs" in text]
    assert f"raises {kind} at test_logged.py:" in warning
    assert not result.passes_strict
    assert result.failure is None
    assert kind in str(result.warning_traces["logged_exception"])


@pytest.mark.parametrize(
    "run",
    [
        check,
        lambda network: check(network, deviations=1),
        lambda network: search(network, examples=4),
        lambda network: search(network, examples=1),  # which leaves none for deviations
    ],
)
def test_every_search_warns_and_has_a_trace(run):
    assert_warns(run(Network({"worker": Worker()})))


@pytest.mark.parametrize(("kind", "passes"), [("KeyError", True), ("TypeError", False)])
def test_deviations_pass_only_the_accepted_exception(kind, passes):
    label = f"logged-exception:{kind}"
    result = check(Network({"worker": Worker()}), deviations=1, strict=True, accept=label)
    assert result.ok == passes
    assert (f"accepted: {label}" in result.heading()) == passes


def test_a_printed_traceback_counts():
    assert_warns(check(Network({"worker": Worker(prints=True)})))


def test_it_counts_if_logging_is_off(monkeypatch):
    monkeypatch.setattr(LOG, "disabled", True)
    assert_warns(check(Network({"worker": Worker()})))


def test_an_exception_that_the_user_catches_by_name_is_handled():
    assert check(Network({"worker": Careful()})).passes_strict


def test_uvicorn():
    pytest.importorskip("uvicorn")
    result = check(served(Uvicorn(raise_key_error), 8000), deviations=0)
    assert result.exit_code == 3
    assert_warns(result)


@pytest.mark.parametrize(
    ("work", "kind"),
    [
        pytest.param(raise_own, "UpstreamError", marks=pytest.mark.slow),
        (raise_after_timeout, "KeyError"),
    ],
)
def test_aiohttp(work, kind):
    pytest.importorskip("aiohttp.web")
    assert_warns(check(served(Api(work)), deviations=0), kind)


@pytest.mark.parametrize(
    ("work", "expected"),
    sample(
        [
            (raise_reset, ()),
            (raise_wrapped_timeout, ()),
            (raise_key_error, (LookupError,)),
            (raise_own, ("UpstreamError",)),
        ],
        rows=1,
    ),
)
def test_what_is_exempt_or_expected_is_an_assumption(work, expected):
    pytest.importorskip("aiohttp.web")
    result = check(served(Api(work, expected)), deviations=0)
    assert result.passes_strict
    assert "api may log" in " ".join(result.heading())


def test_a_class_without_a_tuple_is_refused():
    with pytest.raises(ModelError, match="expected_exceptions must be a tuple"):
        check(served(Api(raise_own, KeyError)))


LIBRARY = """
import logging

def dispatch(handlers):
    try:
        handlers["key"]()
    except Exception:
        logging.getLogger("dispatcher").exception("unexpected")
"""


@pytest.mark.parametrize(
    ("handlers", "passes"),
    [({}, True), ({"key": raise_key_error}, False), ({"key": lambda missing: None}, False)],
)
def test_a_library_may_log_what_it_raises_itself(handlers, passes, tmp_path, monkeypatch):
    library = ModuleType(tmp_path.name)
    path = tmp_path / "site-packages" / f"{tmp_path.name}.py"
    path.parent.mkdir()
    path.write_text(LIBRARY)
    library.__file__ = str(path)
    monkeypatch.setitem(sys.modules, library.__name__, library)
    exec(compile(LIBRARY, path, "exec"), vars(library))

    class Caller(Program):
        async def main(self):
            library.dispatch(handlers)

    assert check(Network({"caller": Caller()}), deviations=0).passes_strict == passes
