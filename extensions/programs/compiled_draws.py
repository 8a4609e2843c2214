"""Find the compiled function that makes a program unrepeatable, and propose a stub to replace it.

The checker must be able to repeat a program's steps, so it makes `os.urandom` repeatable. But
OpenSSL and the like get random bytes directly from the operating system. Comparing values would not
find such a call: a private key cannot be read, and two runs differ only once the public key is
sent, perhaps steps later.

So the call is found by experiment. Each function that leads to compiled code is a suspect. One run
records what the suspects return. In further runs some suspects are stubbed: they return the
recorded results. A minimal set whose stubbing makes the runs agree is the cause. This also shows
that stubs for those functions would take effect.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from pkgutil import resolve_name
from types import BuiltinFunctionType, FrameType, MethodDescriptorType, ModuleType
from typing import Any

from roamcheck.nodes.analysis.bytecode import SUSPENDS
from roamcheck.nodes.analysis.origins import (
    Origin,
    is_roamcheck,
    is_standard,
    origin_of,
    top_level,
)
from roamcheck.nodes.class_node import Node
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.guards.barrier import find_caller
from roamcheck.nodes.guards.stubs import Stubs
from roamcheck.nodes.objects.references import References
from roamcheck.nodes.support.inspection import is_module
from roamcheck.nodes.support.tracers import Tracing
from roamcheck.nodes.values.identity import SCALARS

from .runtime.frames import function_name, is_program_code, module_of

MAX_SUSPECTS = 30  # each suspect costs two runs of the program's whole history
CONFIRMATIONS = 4  # runs that must agree, since a small draw may repeat by chance
MAX_CONSTANT = 80  # the most characters that a constant in a proposed stub may have
COMPILED = (BuiltinFunctionType, MethodDescriptorType)
CONSTANT = "lambda node, *_, value="  # the start of a stub that returns a constant
# Known stubs for `cryptography`, keyed by the end of a function's dotted name. In a stub, "{0}"
# stands for the function's class or module, and "{1}" for its full name.
KEY_BYTES = {"X25519": 32, "Ed25519": 32, "X448": 56, "Ed448": 57}
CIPHERS = ("AESGCM", "AESGCMSIV", "AESCCM", "AESOCB3", "AESSIV")
KNOWN_STUBS = {
    **{
        f"{curve}PrivateKey.generate": f"lambda node: {{0}}.from_private_bytes(os.urandom({size}))"
        for curve, size in KEY_BYTES.items()
    },
    **{
        f"{cipher}.generate_key": "lambda node, bit_length: os.urandom(bit_length // 8)"
        for cipher in CIPHERS
    },
    "ChaCha20Poly1305.generate_key": "lambda node: os.urandom(32)",
    "ec.generate_private_key": (
        "lambda node, curve, backend=None:"
        ' {0}.derive_private_key(1 + int.from_bytes(os.urandom(16), "big"), curve)'
    ),
    # An RSA key cannot be derived from bytes, so generate one key when the model is imported.
    "rsa.generate_private_key": CONSTANT + "{0}.generate_private_key(65537, 2048), **__: value",
    "ECPrivateKey.sign": (
        "lambda node, key, data, signature_algorithm,"
        ' sign=pkgutil.resolve_name("{1}"): sign(key, data,'
        " type(signature_algorithm)(signature_algorithm.algorithm, deterministic_signing=True))"
    ),
}


@dataclass
class Suspect:
    """A function that is compiled, or calls one that is."""

    path: str  # the function's key in a node's `stubs`
    definition: str  # its own dotted name, which differs if `path` is an alias
    place: str  # where it is first called, as in "at model.py:7"
    results: list[Any] = field(default_factory=list)  # what it returned in the recorded run
    has_plain_arguments: bool = True
    returns_count_of_bytes: bool = True  # f(n) returns n bytes, as `os.urandom` does

    @property
    def name(self) -> str:
        """The last two parts of the dotted name, such as "X25519PrivateKey.generate"."""
        return ".".join(self.definition.split(".")[-2:])

    @property
    def known_stub(self) -> str | None:
        return KNOWN_STUBS.get(self.name) if top_level(self.definition) == "cryptography" else None

    def stub(self) -> str | None:
        """Return the source of a stub, if one is known or the results suggest one."""
        if self.known_stub:
            return self.known_stub.format(self.name.partition(".")[0], self.definition)
        # A result that depends on an object, as a signature does on its key, cannot be made up.
        if not self.results or not self.has_plain_arguments:
            return None
        first = self.results[0]
        if type(first) is bytes and not first.isascii():
            if self.returns_count_of_bytes:
                return "lambda node, count: os.urandom(count)"
            return f"lambda node, *_, **__: os.urandom({len(first)})"
        if type(first) is str and re.fullmatch("([0-9a-f]{2}){8,}", first):
            return f"lambda node, *_, **__: os.urandom({len(first) // 2}).hex()"
        if type(first) in SCALARS and len(repr(first)) <= MAX_CONSTANT:
            return f"{CONSTANT}{first!r}, **__: value"
        return None

    def imports(self, namespace: Mapping[str, object]) -> Iterator[str]:
        """Yield the imports that the stub needs in a module with these globals."""
        stub = self.stub() or ""
        for module in ("os", "pkgutil"):
            if f"{module}." in stub and namespace.get(module) is not sys.modules[module]:
                yield f"import {module}"
        if "{0}" in (self.known_stub or ""):
            parent, owner, _ = self.definition.rsplit(".", 2)
            if namespace.get(owner) is not resolve_name(f"{parent}.{owner}"):
                yield f"from {parent} import {owner}"

    def recording(self) -> Callable[..., Any]:
        """Return a stub that calls the function, and keeps its results."""
        function = resolve_name(self.path)

        def record(_: Node, /, *arguments: Any, **options: Any) -> Any:
            result = function(*arguments, **options)
            self.results.append(result)
            given = [*arguments, *options.values()]
            self.has_plain_arguments &= all(type(each) in SCALARS for each in given)
            is_sized = self.has_plain_arguments and type(result) is bytes
            self.returns_count_of_bytes &= is_sized and arguments == (len(result),)
            return result

        return record

    def replayer(self) -> Callable[..., Any]:
        """Return a stub that gives the recorded results again."""
        results = iter(self.results)
        return lambda *_, **__: next(results, None)


def compiled_draws(kind: type[Node], run: Callable[[], object]) -> list[Suspect]:
    """Return the functions that make the results of `run` differ, if compiled code does that.

    `run` executes a program of class `kind` from its start.
    """

    def outcome(stubs: dict[str, Callable[..., Any]]) -> object:
        try:
            with Stubs(kind, References(), stubs):
                return run()
        except ModelError:  # for example, a recorded object is used up and an earlier step fails
            return object()

    def agrees(stubbed: Sequence[Suspect]) -> bool:
        outcomes = (outcome({s.path: s.replayer() for s in stubbed}) for _ in range(CONFIRMATIONS))
        return all(each == recorded for each in outcomes)

    suspects = sorted(suspects_in(kind, partial(outcome, {})), key=lambda s: not s.known_stub)
    del suspects[MAX_SUSPECTS:]
    if not suspects:
        return []
    recorded = outcome({each.path: each.recording() for each in suspects})
    # Try small sets first: stubbing a function that returns a stateful object, such as a cipher,
    # can make a trial fail.
    trials = [[each for each in suspects if each.known_stub]]
    trials += [[each] for each in suspects]
    trials += [suspects[:count] for count in range(2, len(suspects) + 1)]
    needed = next(filter(agrees, trials), [])
    for suspect in reversed(needed):  # drop later calls first: they may just relay an earlier draw
        if agrees(rest := [each for each in needed if each is not suspect]):
            needed = rest
    return needed


def suspects_in(kind: type[Node], run: Callable[[], object]) -> list[Suspect]:
    """Call `run`, and return the stubbable functions that led to a library's compiled code.

    They are in call order, since a later call may merely pass on an earlier call's random value.
    """
    found: list[Suspect | None] = []
    visited = set()

    def watch(frame: FrameType, event: str, function: Any) -> None:
        if event != "c_call" or not is_program_code(frame) or not is_from_library(function):
            return
        if (site := (frame.f_code, frame.f_lasti)) not in visited:
            visited.add(site)
            found.extend([library_entry(kind, frame), compiled_function(kind, frame, function)])

    with Tracing(watch, is_profile=True):
        run()
    suspects: dict[str, Suspect] = {}
    for suspect in filter(None, found):
        with suppress(ModelError):  # skip what cannot be stubbed, such as an immutable class
            Stubs(kind, References(), {suspect.path: suspect.replayer()})
            suspects.setdefault(suspect.path, suspect)
    return [suspect for path, suspect in suspects.items() if path not in kind.stubs]


def is_from_library(function: BuiltinFunctionType) -> bool:
    """Return whether a compiled function may be from outside Python and roamcheck."""
    owner = function.__self__
    if is_module(owner):
        # A library's compiled submodule may have a standard name, such as "hmac", but then
        # `sys.modules` does not list it under that name.
        return sys.modules.get(owner.__name__) is not owner or not is_standard(owner)
    kind: Any = owner if issubclass(type(owner), type) else type(owner)
    return owner is None or not (is_standard(kind) or is_roamcheck(kind))


def library_entry(kind: type[Node], frame: FrameType) -> Suspect | None:
    """Return the outermost call of the library that is running in `frame`, or None.

    The walk up the stack stops early at a coroutine, generator or dunder method, since those cannot
    be stubbed.
    """
    if origin_of(frame.f_globals) is not Origin.LIBRARY:
        return None
    package = top_level(module_of(frame))
    entry = None
    caller = frame
    while top_level(module_of(caller)) == package and caller.f_back is not None:
        code = caller.f_code
        # Stubbing the result of a coroutine or of `__init__` would not repeat its effects.
        if code.co_flags & SUSPENDS or code.co_name.startswith("__"):
            break
        entry, caller = caller, caller.f_back
    if entry is None:
        return None
    function = entry.f_globals.get(entry.f_code.co_qualname)  # None for a method
    return called_by(kind, caller, function_name(entry), function)


def compiled_function(kind: type[Node], caller: FrameType, function: Any) -> Suspect | None:
    """Return a `Suspect` for a compiled function, or None if its dotted name cannot be found.

    A compiled function seldom knows its module, so this searches the names that `caller` uses.
    """
    names = caller.f_code.co_names
    if any(caller.f_globals.get(name) is function for name in names):
        definition = exported_name(function)
        return called_by(kind, caller, definition, function) if definition else None
    # The function may belong to a global that the caller uses, to a module that the caller imports,
    # or to the class of the function's `__self__`.
    owners: list[Any] = [*map(caller.f_globals.get, names), *map(sys.modules.get, names)]
    owners += type(function.__self__).__mro__
    visited = set()
    for owner in owners:  # the list grows during the loop
        if id(owner) in visited or not issubclass(type(owner), type | ModuleType):
            continue
        visited.add(id(owner))
        members = vars(owner)
        member: Any = members.get(function.__name__)
        if type(member) is staticmethod:
            member = member.__func__
        if type(member) in COMPILED and member.__qualname__ == function.__qualname__:
            if isinstance(owner, type):
                home = exported_name(owner) or f"{owner.__module__}.{owner.__qualname__}"
                return called_by(kind, caller, f"{home}.{function.__name__}")
            if member is function:
                return called_by(kind, caller, f"{owner.__name__}.{function.__name__}")
        owners += map(members.get, names)
    return None


def exported_name(definition: Any) -> str | None:
    """Return the shortest dotted name of a library's class or function; a public one if any."""
    name = definition.__name__
    paths = [
        f"{module_name}.{name}"
        for module_name, module in [*sys.modules.items()]
        if is_module(module)
        and vars(module).get(name) is definition
        and origin_of(vars(module)) is Origin.LIBRARY
    ]
    return min(paths, key=lambda path: ("._" in f".{path}", len(path)), default=None)


def called_by(
    kind: type[Node], caller: FrameType, definition: str, function: object = None
) -> Suspect:
    """Return a `Suspect` for the function that `caller` calls, with the name to stub it by.

    That name is usually `definition`, such as "library.draw". But if a module `helper` has done
    `from library import draw`, it is "helper.draw". The modules that define the program's class and
    its bases need no such alias.
    """
    module = module_of(caller)
    path = definition
    if function is not None and all(base.__module__ != module for base in kind.__mro__):
        aliases = (name for name, value in caller.f_globals.items() if value is function)
        path = next((f"{module}.{alias}" for alias in aliases), definition)
    return Suspect(path, definition, find_caller(caller).place)


def refusal(node: str, kind: type[Node], draws: Sequence[Suspect]) -> str:
    """Return the error text, which names the unrepeatable calls and the stubs to add."""
    calls = " and ".join(f"{draw.name}() {draw.place}" for draw in draws)
    text = f"{node} calls {calls}, whose compiled code gives another result in each run"
    stubs = [draw.stub() for draw in draws]
    if None in stubs:
        paths = " and ".join(f'"{draw.path}"' for draw in draws)
        return f"{text}; add {paths} to {kind.__name__}.stubs, and draw from os.urandom instead"
    entries = (f'"{draw.path}": {stub}' for draw, stub in zip(draws, stubs, strict=True))
    place, assignment = "to", "stubs ="
    if vars(kind)["_declared_stubs"]:  # inherited stubs are kept anyway
        place, assignment = "after the stubs of", "stubs |="
    lines = [f"{text}; add this line {place} class {kind.__name__}:"]
    lines.append(f"    {assignment} {{{', '.join(entries)}}}")
    if any(str(stub).startswith(CONSTANT) for stub in stubs):
        lines.append("Every call in every node then gets the same value.")
    namespace = getattr(sys.modules.get(kind.__module__), "__dict__", {})
    imports = dict.fromkeys(line for draw in draws for line in draw.imports(namespace))
    if imports:
        lines += ["The file of that class also needs:", *(f"    {line}" for line in imports)]
    return "\n".join(lines)
