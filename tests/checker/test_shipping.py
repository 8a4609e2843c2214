"""Shipped models load without the driver's files. No JVM is needed."""

import importlib
import pickle
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import roamcheck
from roamcheck.checker.cluster import bundle
from roamcheck.checker.cluster.failures import translate_spark_error
from roamcheck.checker.shipping import ShippingError, ship, ship_system
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.learned import Learned
from support.tables import sample

MODEL = """
import importlib
from dataclasses import dataclass
from pathlib import Path
from roamcheck import Network, Inject
HERE = Path(__file__).parent
{top}

@dataclass(frozen=True)
class Counter:
    n: int = 0

    def receive(self, sender, message):
        {handler}
        return Counter(self.n + STEP)

def not_seven(c):
    return c.n != 7

def counter(events=1, source=None):
    return Network(dict(c=Counter()), [], [Inject("c", i) for i in range(events)],
        always=[not_seven])
"""
# Each case obtains STEP = 7 in another way: (top of the module, handler, further file).
CASES = {
    "absolute": ("from tuning import STEP", "", "tuning.py"),
    "relative": ("from .tuning import STEP", "", "proto/tuning.py"),
    "namespace": ("from space.tuning import STEP", "", "space/tuning.py"),
    "lazy": ("", "from tuning import STEP", "tuning.py"),
    "lazy-relative": ("", "from .tuning import STEP", "proto/tuning.py"),
    "lazy-statement": ("lazy from .tuning import STEP", "", "proto/tuning.py"),
    "lazy-module": ("lazy import tuning, absent", "STEP = tuning.STEP", "tuning.py"),
    "lazy-submodule": ("lazy import proto.tuning", "STEP = proto.tuning.STEP", "proto/tuning.py"),
    "dynamic": ("", "STEP = importlib.import_module(f'tuning{message}').STEP", "tuning0.py"),
    "plug-in": ("", "STEP = importlib.import_module('.' + chr(120), 'proto').STEP", "proto/x.py"),
    "sys-path": (
        "import sys; sys.path.insert(0, str(HERE.parent / 'lib')); from tuning import STEP",
        "",
        "lib/tuning.py",
    ),
    "data": ("STEP = int((HERE / 'step.txt').read_text())", "", "proto/step.txt"),
    "data-pattern": ("", "STEP = int((HERE / f'd/{message}.txt').read_text())", "proto/d/0.txt"),
    "data-folder": ("", "STEP = int(next((HERE / 'd').iterdir()).read_text())", "proto/d/any"),
    "data-in-cwd": ("", "STEP = int(Path('step.txt').read_text())", "step.txt"),
    "resource": (
        "from importlib.resources import files",
        "STEP = int(files('proto').joinpath('step.txt').read_text())",
        "proto/step.txt",
    ),
}
EXECUTOR = """
import pickle, sys, roamcheck
try:
    result = roamcheck.check(pickle.load(sys.stdin.buffer).load(), engine="reference")
    print(type(result.verdicts["not_seven"]).__name__)
except roamcheck.RoamcheckError as error:
    print(f"{type(error).__name__}: {error}")
"""


def write(path, text):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(text)
    importlib.invalidate_caches()


def write_model(top="", handler="", file=None, root="."):
    write(f"{root}/proto/__init__.py", "")
    write(f"{root}/proto/net.py", MODEL.format(top=top, handler=handler))
    if file:
        write(f"{root}/{file}", "STEP = 7" if file.endswith(".py") else "7")


@pytest.fixture(autouse=True)
def execute(tmp_path, monkeypatch):
    """Return a function that deletes the driver's files and checks a model in a new process."""
    driver, executor = tmp_path / "driver", tmp_path / "executor"
    driver.mkdir()
    for stale in ("tuning", "tuning0", "space/__init__", "proto/__init__", "proto/net"):
        write(executor / f"{stale}.py", "STEP = 1")
    monkeypatch.delenv("PYTHONDONTWRITEBYTECODE", raising=False)  # the loader then adds a finder
    monkeypatch.chdir(driver)
    monkeypatch.syspath_prepend(driver)
    monkeypatch.syspath_prepend(driver / "site-packages")

    def run(shipped):
        content = pickle.dumps(shipped)
        monkeypatch.chdir(executor)
        shutil.rmtree(driver, ignore_errors=True)
        command = [sys.executable, "-c", "import tuning, space, proto.net" + EXECUTOR]
        process = subprocess.run(command, input=content, capture_output=True, check=False)
        assert process.returncode == 0, process.stderr.decode()
        return process.stdout.decode().strip()

    yield run
    for name in list(sys.modules):
        if name.partition(".")[0] in ("proto", "tuning", "space", "bulky"):
            del sys.modules[name]


def imported_function():
    return importlib.import_module("proto.net").counter


@pytest.mark.parametrize("case", sample(CASES, rows=2))
def test_file_is_shipped_with_what_it_needs_and_hides_stale_modules(case, execute):
    write_model(*CASES[case])
    assert execute(ship("proto/net.py")) == "Violated"


@pytest.mark.parametrize(
    "case", sample(["lazy-relative", "dynamic", "plug-in", "data-pattern"], rows=2)
)
def test_function_is_shipped_with_what_it_needs(case, execute):
    write_model(*CASES[case])
    assert execute(ship(imported_function())) == "Violated"


@pytest.mark.parametrize("case", ["lazy-statement", "lazy-module", "lazy-submodule"])
@pytest.mark.parametrize("target", ["proto/net.py", imported_function])
def test_a_lazy_import_is_shipped_like_any_other(target, case, execute):
    write_model(*CASES[case])
    assert execute(ship(target() if callable(target) else target)) == "Violated"


@pytest.mark.parametrize("target", ["proto.net:counter", "mine.py:counter", imported_function])
def test_package_installed_only_on_the_driver_is_shipped(target, execute):
    write_model(*CASES["lazy-relative"], root="site-packages")
    write("mine.py", "from proto.net import counter")
    assert execute(ship(target() if callable(target) else target)) == "Violated"


@pytest.mark.parametrize("file", [None, "proto/net.py"])
def test_network_keeps_assigned_globals_and_class_identity(file, execute, monkeypatch):
    write(
        "tuning.py",
        "import functools\nclass Token: pass\nSTEP = 1\n@functools.cache\ndef step(): return STEP",
    )
    write_model(
        "from tuning import Token", "import tuning; STEP = tuning.step() * (tuning.Token is Token)"
    )
    monkeypatch.setattr(roamcheck, "_IMPORT_TIME", float("inf"))  # the files count as unedited
    network = imported_function()()
    sys.modules["tuning"].STEP = 7
    assert execute(ship_system(roamcheck.load(file or network))) == "Violated"


def test_classes_keep_their_slots_and_qualified_names(execute):
    write_model(
        "import typing\nclass Wire:\n    class Ping(typing.NamedTuple): n: int\n"
        "@dataclass(frozen=True, slots=True)\n"
        "class Box(typing.Generic[typing.AnyStr]): item: tuple",
        "STEP = Box(Wire.Ping(7)).item.n"
        " * (Wire.Ping.__qualname__ == 'Wire.Ping' and not Wire.Ping.__dictoffset__)",
    )
    assert execute(ship(imported_function())) == "Violated"


@pytest.mark.parametrize("by_value", [False, True])
def test_handler_that_mutates_a_global_is_refused_on_executors(by_value, execute):
    write_model("SEEN = []", "SEEN.append(1); STEP = len(SEEN)")
    message = execute(ship(imported_function() if by_value else "proto/net.py"))
    assert message.startswith("ModelError")
    assert "SEEN" in message


def test_system_is_shipped_as_loaded_although_its_file_was_edited(execute):
    write_model(*CASES["absolute"])
    system = roamcheck.load("proto/net.py")
    write("tuning.py", "STEP = 1")
    assert execute(ship_system(system)) == "Violated"


@pytest.mark.parametrize(
    ("handler", "file", "message"),
    sample(
        [
            (
                "STEP = int((HERE / chr(120)).read_text())",
                "proto/x",
                "reads 'proto/x', which was not",
            ),
            (
                "STEP = int((HERE / 'big.txt').read_text())",
                "proto/big.txt",
                "reads 'proto/big.txt'",
            ),
            ("STEP = __import__(chr(120)).STEP", "x.py", "reads 'x.py', which was not shipped"),
            (
                "from bulky import STEP",
                "site-packages/bulky.py",
                "imports bulky, which is compiled",
            ),
        ],
        rows=2,
    ),
)
def test_missing_input_is_an_error_even_if_the_model_catches_it(
    handler, file, message, execute, monkeypatch
):
    monkeypatch.setattr(bundle, "MAX_DATA_BYTES", 0)
    monkeypatch.setattr(bundle, "MAX_LIBRARY_BYTES", 0)
    write_model("", f"try: {handler}\n        except Exception: STEP = 1", file)
    (line,) = execute(ship("proto/net.py")).splitlines()
    assert line.startswith(f"ShippingError: the model {message}")
    assert isinstance(translate_spark_error(RuntimeError(f"task failed\n{line}")), ShippingError)


def test_unpicklable_function_loads_locally_and_is_refused_for_executors():
    write_model("import threading; LOCK = threading.Lock()", "STEP = LOCK.locked()")
    shipped = ship(imported_function())
    assert shipped.load().name == "counter"
    with pytest.raises(ShippingError, match=r"^cannot ship the model: .*lock.*FILE.py:NAME'$"):
        pickle.dumps(shipped)


def test_digest_covers_named_files_only():
    write_model(*CASES["data"])
    write("other.txt", "1")
    digests = [ship("proto/net.py").digest]
    write("proto/notes.txt", "unrelated")
    assert ship("proto/net.py").digest == digests[0]
    assert b"unrelated" not in pickle.dumps(ship("proto/net.py"))
    digests.append(ship("proto/net.py", [{"source": "other.txt"}]).digest)
    write("proto/step.txt", "8")
    assert len({*digests, ship("proto/net.py").digest}) == 3


@pytest.mark.parametrize(
    "use",
    [
        "copy.copy(Counter())",
        "copy.copy(Plain())",
        "Counter.__annotations__, Plain.__annotations__, tuning.__annotations__",
        "tuning.warn()",
        "Mode.A | Mode.B, ~Mode.A",
        "isinstance(1, Plain)",
        "roamcheck.check(counter)",
    ],
)
@pytest.mark.filterwarnings("ignore:old")
def test_digest_ignores_what_python_caches_on_classes_and_modules(use):
    top = "import abc, copy, enum, roamcheck, tuning\nSTEP = 7\nclass Plain(abc.ABC): pass\n"
    write_model(top + "class Mode(enum.Flag): A = 1; B = 2", "Plain, Mode, tuning")
    write("tuning.py", "import warnings\ndef warn(): warnings.warn('old')")
    function = imported_function()
    before = ship(function)
    assert before.pickled is not None
    exec(use, function.__globals__)
    assert ship(function).digest == before.digest


def test_digest_of_a_function_is_the_same_in_every_process():
    script = MODEL.format(top="STEP = 7", handler="") + (
        "from roamcheck.checker.shipping import ship\n"
        "import roamcheck\n"
        "print(ship(counter).digest)\n"
        "roamcheck.check(counter)\n"
        "print(ship(counter).digest)\n"
        "STEP = 8\n"
        "print(ship(counter).digest)\n"
    )
    write("script.py", script)
    first, second = (subprocess.check_output([sys.executable, "script.py"]).split() for _ in "12")
    assert first == second
    assert first[0] == first[1] != first[2]


def test_system_keeps_its_settings_and_digest():
    write_model(*CASES["relative"])
    network = roamcheck.load("proto.net", params={"events": 2}, world="ideal", losses=1)
    network = network.select(["not_seven"])
    network = network.with_learned(Learned(outcomes={"any": 3}))
    for system in (network, roamcheck.load("figure-1b", protocol="phoenix")):
        copy = pickle.loads(pickle.dumps(ship_system(system))).load()
        assert (copy.describe(), copy.digest()) == (system.describe(), system.digest())
        assert (copy.selected, copy.learned) == (system.selected, system.learned)


def test_broken_model_is_reported_on_the_driver():
    write_model("1 / 0")
    with pytest.raises(ModelError, match=r"^ZeroDivisionError.*\n.*net.py:7 in <module>: 1 / 0$"):
        ship("proto/net.py")


def test_a_file_that_is_too_large_to_ship_is_known_by_its_content(tmp_path, monkeypatch):
    def digest(folder, content):
        (tmp_path / folder).mkdir()
        monkeypatch.chdir(tmp_path / folder)
        Path("big.csv").write_bytes(content)
        return bundle.BundleBuilder([], ["big.csv"]).build().digest

    monkeypatch.setattr(bundle, "MAX_DATA_BYTES", 1)
    monkeypatch.setattr(bundle, "BLOCK_BYTES", 4)
    original = digest("original", b"1,2\n3,4\n")
    assert digest("clone", b"1,2\r\n3,4\r\n") == original != digest("edit", b"1,2\n3,5\n")
