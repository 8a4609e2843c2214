"""A check classifies each loaded module once, however often it raises the barrier."""

import sys
import time
from collections import Counter
from importlib.machinery import ExtensionFileLoader, ModuleSpec
from types import LazyImportType, ModuleType

import pytest

from roamcheck import Inject, Network, Node, check, native
from roamcheck.nodes.guards import barrier, lazy_imports
from roamcheck.nodes.guards.loaded_modules import LoadedModules, may_hold


class Sink(Node):
    def receive(self, sender, message):
        self.last = message


def new_module(name):
    module = ModuleType(name)
    module.__file__ = f"/site-packages/{name}.py"
    return module


def test_checks_classify_each_module_once(monkeypatch):
    names = [f"library{number}" for number in range(20)]
    for name in names:
        monkeypatch.setitem(sys.modules, name, new_module(name))
    counts = Counter()
    for finder in barrier.foreign_extensions, lazy_imports.user_modules:

        def counted(module, finder=finder, test=finder.test):
            counts[finder, id(module)] += 1
            return test(module)

        monkeypatch.setattr(finder, "test", counted)
    for _ in range(3):
        assert check(Network({"a": Sink()}, moves=[Inject("a", 1)])).ok
        barrier.foreign_extensions()  # the barrier stops asking once it has met an extension
    addresses = {id(sys.modules[name]) for name in names}
    assert [count for (_, address), count in counts.items() if address in addresses] == [1] * 40


def test_a_module_that_takes_the_place_of_another_is_tested(monkeypatch):
    wanted = LoadedModules(lambda module: getattr(module, "__doc__", None) == "wanted")
    monkeypatch.setitem(sys.modules, "library", None)
    for number in range(20):
        sys.modules["library"] = None  # frees the module, whose address the next one may get
        sys.modules["library"] = new_module("library")
        sys.modules["library"].__doc__ = "wanted" if number % 2 else "other"
        assert len(wanted()) == number % 2


def test_an_extension_is_tested_again_once_it_has_its_spec(monkeypatch):
    monkeypatch.setitem(sys.modules, "driver", driver := ModuleType("driver"))
    assert driver not in barrier.foreign_extensions()
    driver.__spec__ = ModuleSpec("driver", ExtensionFileLoader("driver", "driver.so"))
    assert driver in barrier.foreign_extensions()


@pytest.mark.skipif(not native.is_built(), reason="needs the extension")
def test_only_modules_with_an_alias_or_a_lazy_import_are_searched():
    plain, aliased, late = map(new_module, ("plain", "aliased", "late"))
    aliased.now = time.time
    exec("lazy import this", vars(late))
    assert type(vars(late)["this"]) is LazyImportType
    modules = [plain, aliased, late, None]
    assert may_hold(modules, {id(time.time)}) == [False, True, True, True]
    assert may_hold(modules) == [False, False, True, True]
