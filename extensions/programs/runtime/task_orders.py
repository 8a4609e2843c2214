"""Tell whether the order in which a program cancels or gathers some tasks can matter.

Most loops over a set of tasks only cancel them. Trying every order would then multiply the runs of
a step, and change nothing.
"""

from __future__ import annotations

import ast
import asyncio
from collections.abc import Sequence
from enum import Enum, auto
from functools import lru_cache
from types import BuiltinMethodType, CodeType, CoroutineType, FrameType
from typing import Any

from roamcheck.nodes.analysis.origins import origin_of
from roamcheck.nodes.analysis.set_usage import (
    called_name,
    catches,
    has_real_loggers,
    is_logging,
    syntax_at,
)


class Purpose(Enum):
    CANCEL = auto()  # `for task in tasks: task.cancel()`
    GATHER = auto()  # `await gather(*tasks)`, whose results are dropped


def is_indifferent(user: FrameType, members: Sequence[Any]) -> bool:
    """Return whether `members` are tasks whose order cannot matter to the frame that reads them."""
    if not all(issubclass(type(member), asyncio.Task) for member in members):
        return False
    purpose = purpose_at(user.f_code, user.f_code.co_filename, user.f_lasti)
    if purpose is Purpose.CANCEL:
        # The order is irrelevant if at most one task runs code when it is cancelled.
        return has_real_loggers(user, (ast.For,)) and sum(map(reacts_to_cancel, members)) <= 1
    # `gather` raises the first exception that it finds, so order matters if two tasks have failed.
    return purpose is Purpose.GATHER and sum(map(has_failed, members)) <= 1


@lru_cache(1024)
def purpose_at(code: CodeType, file: str, offset: int) -> Purpose | None:
    """Return the purpose of the iteration at `offset`, if it is a known one.

    `file` only completes the cache key, since code objects from different files can be equal.
    """
    for node, parents in syntax_at(code, offset):
        # The position of a loop is that of its iterable.
        is_iterable = getattr(parents[node], "iter", None) is node
        match parents[node] if is_iterable else node:
            case ast.For(ast.Name(task), source, body, []) if only_cancels(body, task):
                is_whole = called_name(source) in ("list", "tuple", "copy", "all_tasks")
                if is_whole or isinstance(source, ast.Name | ast.Attribute | ast.BinOp):
                    return Purpose.CANCEL
            case ast.Call(_, [ast.Starred(ast.Name() | ast.Attribute())]) if (
                called_name(node) == "gather"
            ):
                if type(parents[node]) is ast.Await and type(parents[parents[node]]) is ast.Expr:
                    return Purpose.GATHER
    return None


def only_cancels(body: Sequence[ast.stmt], task: str) -> bool:
    body = [statement for statement in body if not is_logging(statement)]
    match body:
        case [ast.If(test, inner, [])] if ast.unparse(test) == f"not {task}.done()":
            return only_cancels(inner, task)
    return [*map(ast.unparse, body)] == [f"{task}.cancel()"]


def has_failed(task: Any) -> bool:
    return task._state == "CANCELLED" or task._exception is not None


@lru_cache(1024)
def handles_cancel(code: CodeType, file: str, offset: int) -> bool:
    """Return whether the `await` at an offset is in a statement that acts on a cancellation.

    `file` only completes the cache key, since code objects from different files can be equal.
    """
    for node, parents in syntax_at(code, offset):
        while node in parents and not isinstance(node, ast.AsyncFunctionDef):
            match node := parents[node]:
                case ast.With(items) | ast.AsyncWith(items):
                    if any(called_name(item.context_expr) != "timeout" for item in items):
                        return True
                case ast.Try(_, handlers, _, last) | ast.TryStar(_, handlers, _, last):
                    if not all(map(is_logging, last)) or not all(map(lets_cancel_pass, handlers)):
                        return True
        return False
    return catches(code)


def lets_cancel_pass(handler: ast.ExceptHandler) -> bool:
    *logs, last = handler.body
    if all(map(is_logging, logs)) and ast.unparse(last) == "raise":
        return True
    kinds = getattr(handler.type, "elts", [handler.type])
    names = [ast.unparse(kind).rpartition(".")[2] if kind else "" for kind in kinds]
    return all(n == "Exception" or (n.endswith("Error") and "Cancel" not in n) for n in names)


def reacts_to_cancel(task: Any) -> bool:
    """Return whether cancelling a task may run more code, such as an `except` block or a waiter."""
    for callback, _ in task._callbacks or ():
        if type(callback) is not BuiltinMethodType or type(callback.__self__) is not set:
            return True  # only a set's method, such as `tasks.discard`, is harmless
    awaited = task.get_coro()
    while type(awaited) is CoroutineType:
        frame: Any = awaited.cr_frame  # None once it has ended
        is_checked = frame is not None and origin_of(frame.f_globals).is_checked
        if is_checked and handles_cancel(frame.f_code, frame.f_code.co_filename, frame.f_lasti):
            return True
        if is_checked and not has_real_loggers(frame, (ast.Try, ast.TryStar)):
            return True
        awaited = awaited.cr_await
    # The cancellation is passed on to what the task awaits, such as another task.
    is_simple = awaited is None or type(awaited).__name__ == "FutureIter"
    waiter = task._fut_waiter
    return not (is_simple and (waiter is None or type(waiter).__name__ == "Future"))
