"""Intercept calls to the operating system before they happen, so that a check can refuse them.

Python's audit events cover most such calls, but not `os._exit`, a write to an open file or an SQL
statement. Replacing `os._exit` in its module would miss `from os import _exit`, and likewise the
`write` that a CSV writer has kept. The guards' hook would miss every call that comes from C, as
from `print`.

So roamcheck's C extension intercepts the C function itself, which all references share. For the
same reason, a method that is written in Python has its `__code__` replaced.

In three cases, only the attribute of the module or class is replaced: if the extension is missing,
if Cython compiled the function, or if the class inherits the method.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable
from functools import partial
from types import FrameType, FunctionType
from typing import Any

from roamcheck import native
from roamcheck.nodes.errors import require_ctypes
from roamcheck.nodes.support.native_types import force_attribute

if native.is_built():
    from roamcheck.native import extension

# A listener gets the name of the event or function, the calling frame, and the positional
# arguments, including a method's `self`. If it returns anything but None, the function is skipped
# and that value is its result.
Listener = Callable[[str, FrameType | None, tuple[Any, ...]], object]
# For each internal module, the public module through which users call its functions.
PUBLIC_MODULES = {
    "posix": "os",
    "nt": "os",
    "_signal": "signal",
    "_io": "builtins",
    "_struct": "struct",
    "numpy._core._multiarray_umath": "numpy",
}
LIBRARIES = ("numpy", "pyarrow", "grpc", "zmq", "confluent_kafka")
LOAD_EXTENSION = "_imp.exec_dynamic"


def listen_to_events(events: Iterable[str], listener: Listener) -> dict[str, Callable[..., None]]:
    """Pass these audit events to `listener`. Python cannot remove such a hook.

    Return the table that the hook consults: an event is ignored while its entry is taken out.
    """
    require_ctypes()  # every check of user code passes here

    def notify(event: str, *arguments: object) -> None:
        listener(event, sys._getframe().f_back, arguments)

    def filter_event(event: str, arguments: tuple[object, ...]) -> None:
        if event in table:
            listener(event, sys._getframe().f_back, arguments)

    table: dict[str, Any] = {event: partial(notify, event) for event in events}
    if native.is_built():
        extension.add_audit_listeners(table)
    else:
        sys.addaudithook(filter_event)
    return table


class Diversions:
    """Passes the calls of the functions in `paths` to `listener`, between `install` and `remove`.

    A path is "module.function" or "module.Class.method". Its module need not be loaded yet. A colon
    ends the name of a module in a package, as in "package.module:function". "module.Class.*" stands
    for the constructor and all public methods, which are only replaced in their class.

    `library_paths` returns further paths, and is called only after one of `LIBRARIES` is loaded.
    `on_load` gets each extension module that is loaded, before its code runs.
    """

    def __init__(
        self,
        paths: list[str],
        library_paths: Callable[[], Iterable[str]],
        listener: Listener,
        on_load: Callable[[object], None],
    ) -> None:
        self.paths = paths
        self.library_paths = library_paths
        self.listener = listener
        self.on_load = on_load
        self.installed: set[str] = set()
        self.replaced: list[tuple[object, str, object]] = []  # the owner, name and original
        self.overrides: list[tuple[type, str]] = []
        self.loading: set[object] = set()

    def install(self) -> None:
        paths = {*self.paths, LOAD_EXTENSION}
        if any(name in sys.modules for name in LIBRARIES):
            paths.update(self.library_paths())
        # Reverse sorting puts a class's methods before the class. Once the class is replaced, its
        # methods could no longer be found.
        for path in sorted(paths - self.installed, reverse=True):
            module, _, member = path.partition(":" if ":" in path else ".")
            *classes, name = member.split(".")
            owner: Any = sys.modules.get(module)
            if owner is None or any(owner is each for each in self.loading):
                continue
            for kind in classes:
                owner = getattr(owner, "__dict__", {}).get(kind)
            if name == "*" and owner is not None:
                self.installed.add(path)
                self.replace_methods(path, owner)
                continue
            function: Any = getattr(owner, "__dict__", {}).get(name)
            if function is None and not (isinstance(owner, type) and hasattr(owner, name)):
                continue
            self.installed.add(path)
            if function is None:  # intercepting the base's method would slow all of its objects
                setattr(owner, name, self.wrapper(path, getattr(owner, name)))
                self.overrides.append((owner, name))
                continue
            notify = partial(self.notify, path, bool(classes))
            if classes and isinstance(function, FunctionType) and not function.__closure__:
                self.replace_code(function, notify)
                continue
            if native.is_built() and extension.intercept_function(function, notify):
                continue
            wrapper = self.wrapper(path, function)
            for holder in (owner, sys.modules.get(PUBLIC_MODULES.get(module, ""))):
                if getattr(holder, name, None) is function:
                    self.replaced.append((holder, name, function))
                    force_attribute(holder, name, wrapper)

    def replace_methods(self, path: str, kind: type) -> None:
        for name, method in [*vars(kind).items()]:
            if callable(method) and (name in ("__init__", "__exit__") or not name.startswith("_")):
                self.replaced.append((kind, name, method))
                force_attribute(kind, name, self.wrapper(path, method))

    def replace_code(self, method: FunctionType, notify: Callable[..., object]) -> None:
        code = method.__code__
        original = FunctionType(code, method.__globals__, None, method.__defaults__)
        original.__kwdefaults__ = method.__kwdefaults__
        self.replaced += [
            (method, "__code__", code),
            (method, "__kwdefaults__", method.__kwdefaults__),
        ]
        method.__kwdefaults__ = {"_notify": notify, "_original": original}
        method.__code__ = forward.__code__.replace(co_qualname=code.co_qualname)

    def remove(self) -> None:
        if native.is_built():
            extension.restore_functions()
        while self.replaced:
            force_attribute(*self.replaced.pop())
        while self.overrides:
            delattr(*self.overrides.pop())
        self.installed.clear()

    def notify(self, path: str, is_method: bool, *arguments: object) -> object:
        return self.intercept(path, sys._getframe().f_back, arguments[not is_method :])

    def wrapper(self, path: str, function: Callable[..., object]) -> Callable[..., object]:
        def call(*arguments: object, **options: object) -> object:
            result = self.intercept(path, sys._getframe().f_back, arguments)
            return function(*arguments, **options) if result is None else result

        return call

    def intercept(self, path: str, frame: FrameType | None, arguments: tuple[Any, ...]) -> object:
        if path != LOAD_EXTENSION:
            return self.listener(path, frame, arguments)
        # An extension module is being loaded, as when a handler first imports `sqlite3`. Its
        # functions exist only afterwards, so load it here and then intercept them.
        [module] = arguments
        name = module.__name__
        if module not in self.loading:
            self.on_load(module)
        # Without our C extension, leave NumPy alone while it loads: it would warn that one of its C
        # functions has been replaced.
        is_library = name.startswith(LIBRARIES if native.is_built() else "pyarrow")
        if module in self.loading or not (
            is_library or any(p.startswith(name) for p in self.paths)
        ):
            return None
        self.loading.add(module)
        try:
            return sys.modules["_imp"].exec_dynamic(module)
        finally:
            self.loading.remove(module)
            self.install()


def forward(*arguments: object, _notify: Any, _original: Any, **options: object) -> object:
    result = _notify(*arguments)
    return _original(*arguments, **options) if result is None else result
