"""Show `runtime/races.py` the updates that a job makes with a SELECT and a later write.

Such a pair loses an update if the written value comes from the one that was read. That cannot be
followed through the program, so it is inferred: the query asked for just that column, or the job
has computed a number since, or the value is a text that the job was not given.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any, NamedTuple

from roamcheck.nodes.class_node import handler_effects
from roamcheck.nodes.values.identity import attributes
from roamcheck.programs.runtime.races import Access, AccessWatch, Kind, users_frames
from roamcheck.programs.runtime.refusals import RUNNING

SELECT = re.compile(r"\s*select (.*?) from (\w+)(.*)", re.DOTALL)
WRITE = re.compile(r"\s*(?:update(?: or \w+)?|(?:insert or )?replace into|insert into) (\w+)(.*)")
SET = re.compile(r"(.*?\bset )(.*?)( where .*)?")
DATE = re.compile(r"\d{4}-\d\d-\d\d")


class Query(NamedTuple):
    table: str
    columns: list[str]
    read: Access
    operations: int  # how much arithmetic the job had done
    is_in_transaction: bool


def note_statement(connection: Any, sql: str, parameters: Any = ()) -> None:
    if RUNNING.job is not None and (watch := RUNNING.job.watch) is not None and type(sql) is str:
        text = " ".join(re.sub(r'["`\[\]]', "", sql).lower().split()).removesuffix(";")
        handler_effects("job").unguarded(note, watch, connection, text, parameters)


def note(watch: AccessWatch, connection: Any, sql: str, parameters: Any) -> None:
    database = getattr(getattr(connection, "_session", None), "inode", connection)
    if not connection.in_transaction:  # which would have made another connection wait, or fail
        watch.queries = [each._replace(is_in_transaction=False) for each in watch.queries]
    if found := SELECT.match(sql):
        row = found[2], *values_in(found[3], sql, parameters)
        if read := watch.access(row, Kind.READ):
            columns = re.findall(r"\w+|\*", found[1])
            protected = connection.in_transaction
            watch.queries.append(Query(found[2], columns, read, watch.operations, protected))
            if not protected:
                watch.add(database, read)
    elif found := WRITE.match(sql):
        queries = [q for q in watch.queries if q.table == found[1] and not q.is_in_transaction]
        for query in queries[-1:]:
            if is_derived(watch, query, sql, parameters):
                watch.add(database, query.read)
                watch.note(database, query.read.key, Kind.STORE)


def is_derived(watch: AccessWatch, query: Query, sql: str, parameters: Any) -> bool:
    """Return whether a write stores something that may come from the result of `query`."""
    if found := SET.fullmatch(sql):
        pairs = [
            [*map(str.strip, each.split("=", 1))] for each in found[2].split(",") if "=" in each
        ]
        # `n = n + 1` is atomic, and so is a write that tests the old value or a version.
        condition = re.findall(r"\w+", found[3] or "")
        if any(column in condition for column, _ in pairs):
            return False
        blind = [
            c
            for c, value in pairs
            if not re.search(rf"(?<![:@$])(?<!excluded\.)\b{re.escape(c)}\b", value)
        ]
        columns = [c for c in blind if {c, "*"} & {*query.columns}]
        values = values_in(sql if "excluded." in sql else found[2], sql, parameters)
    else:
        columns = query.columns if "replace into" in sql else []
        values = values_in(sql, sql, parameters)
    given = [*given_texts()]
    return bool(columns) and (
        query.columns == columns != ["*"]
        or (watch.operations > query.operations and any(type(v) in (int, float) for v in values))
        or any(
            type(v) in (str, bytes) and v not in given and not DATE.match(str(v)) for v in values
        )
    )


def values_in(part: str, sql: str, parameters: Any) -> list[Any]:
    """Return the numbers and the parameters in a part of a statement."""
    numbers = [*map(int, re.findall(r"\b\d+\b", part))]
    if isinstance(parameters, dict):
        names = re.findall(r"[:@$](\w+)", part)
        return numbers + [value for name, value in parameters.items() if name.lower() in names]
    start = sql[: sql.rfind(part)].count("?")
    known = parameters if type(parameters) in (tuple, list) else ()
    return [*numbers, *known[start : start + part.count("?")]]


def given_texts() -> Iterator[object]:
    """Yield the job's constants, and its arguments with their fields."""
    frames = users_frames()
    for frame in frames:
        yield from frame.f_code.co_consts
    for frame in frames[-1:]:
        code = frame.f_code
        for name in code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]:
            value = frame.f_locals.get(name)
            parts = value if type(value) is dict else attributes(value)
            yield from (each for each in (value, *parts.values()) if type(each) in (str, bytes))
