"""The folder of a sweep: what it asks, which chunks are done, and what another sweep
must not touch.

    sweep.json      what is asked, and how many jobs there are
    plan/
            the jobs that are explored and those that are searched, in chunks: `explore.parquet`,
            `search.parquet`
    jobs/           one row a job          (tables.py says what is in them)
    violations/     one row a violation

A chunk is done when its file is in `jobs/`.  What is in a chunk depends on what is asked alone,
so that a second attempt, or one that was taken for dead, writes the same file again.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from shutil import rmtree
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq

from roamcheck.checker.files import FileError, require_writable_folder
from roamcheck.checker.manifests import read_manifest, reject_newer, write_manifest
from roamcheck.checker.resume import has_archive, reuse_or_archive
from roamcheck.model import formats

from .jobs import Budget, Job, chunks, question_from, signature
from .tables import read, rows_of, why, write

FORMAT = formats.SWEEP
MANIFEST = "sweep.json"
TABLES = ("plan", "jobs", "violations")
EXPLORE, SEARCH = "explore", "search"
PLAN = pa.schema(
    [
        ("chunk", pa.string()),
        ("number", pa.int64()),
        ("place", pa.string()),
        ("readings", pa.string()),
        ("seed", pa.int64()),
        ("asked", pa.string()),
        ("error", pa.string()),
    ]
)


@dataclass(frozen=True, slots=True)
class Folder:
    """Of one sweep."""

    path: Path

    def begin(self, asked: Mapping[str, Any], jobs: Sequence[Job], resume: bool) -> bool:
        """Make it the folder of this sweep, or see that it is; whether there is
        something to go on from.  Raises FileError.
        """
        manifest = {
            "format": FORMAT,
            "asked": dict(asked),
            "questions": len(jobs),
            "signature": signature([job.asked for job in jobs]),
        }
        stored = self.manifest()
        if stored is None:
            require_writable_folder(self.path)
            # After `forget`, an archive and the user's own files may be left.
            is_vacated = has_archive(self.path) and not self.done()
            if self.path.is_dir() and any(self.path.iterdir()) and not is_vacated:
                raise FileError(
                    f"{self.path}: not empty, and no folder of a sweep (it has no {MANIFEST}); name"
                    " another with --out"
                )
        elif reuse_or_archive(
            self.path,
            inputs(stored),
            inputs(manifest),
            kind="sweep",
            files=(*TABLES, "traces", MANIFEST),
            resume=resume,
        ):
            return True
        write_manifest(self.path / MANIFEST, manifest)
        return False

    def forget(self) -> None:
        """Remove the files of a sweep that finished no job, and the folder if it is then empty."""
        if self.done():
            return
        for table in TABLES:
            rmtree(self.path / table, ignore_errors=True)
        with suppress(OSError):
            (self.path / MANIFEST).unlink()
            self.path.rmdir()

    def manifest(self) -> dict[str, Any] | None:
        """Return the contents of sweep.json, or None if there is none. Raises FileError."""
        path = self.path / MANIFEST
        manifest = read_manifest(path, FORMAT)
        if manifest is not None:
            if not isinstance(manifest.get("asked"), dict):
                raise FileError(f'{path}: damaged: "asked" is not an object; name another folder')
            reject_newer(path, FORMAT, manifest["asked"].get("version"))
        return manifest

    def plan(self, phase: str, jobs: Iterable[Job], budget: Budget) -> list[str]:
        """Write the jobs of a phase in chunks; the chunks' names, costly ones first.

        Raises FileError.
        """
        found = chunks(jobs, budget)
        names = [f"{phase}-{number:06}" for number in range(len(found))]
        groups = (
            pa.Table.from_pylist(plan_rows(*item), PLAN) for item in zip(names, found, strict=True)
        )
        write(self.path / "plan" / f"{phase}.parquet", groups, PLAN)
        return names

    def chunk(self, name: str) -> list[Job]:
        """The jobs of one chunk, from the plan.  Raises FileError."""
        phase, _, number = name.partition("-")
        path = self.path / "plan" / f"{phase}.parquet"
        try:
            with pq.ParquetFile(path) as plan:
                rows = plan.read_row_group(int(number)).to_pylist()
        except (OSError, pa.ArrowException) as error:
            raise FileError(
                f"{path}: cannot be read: {why(error)}; do all executors see this folder?"
            ) from None
        asked = (
            None if row["asked"] is None else question_from(json.loads(row["asked"]))
            for row in rows
        )
        return [
            Job(row["number"], row["place"], of, row["readings"], row["seed"], row["error"])
            for row, of in zip(rows, asked, strict=True)
        ]

    def is_done(self, name: str) -> bool:
        """The chunk is written."""
        return (self.path / "jobs" / f"{name}.parquet").exists()

    def done(self) -> list[str]:
        """The chunks that are written, in order."""
        return (
            sorted(path.stem for path in (self.path / "jobs").glob("[!.]*.parquet"))
            if (self.path / "jobs").is_dir()
            else []
        )

    def tidy(self) -> None:
        """Remove what a kill has left half done."""
        finished = {*self.done()}
        for path in [
            *self.path.glob("*/.*.parquet.*"),
            *(self.path / "violations").glob("*.parquet"),
        ]:
            if path.name.startswith(".") or path.stem not in finished:
                path.unlink(missing_ok=True)

    def see(self) -> None:
        """Read what is there, so that a damaged file is told before anything leans on it.

        Raises FileError.
        """
        for name in self.done():
            for table in ("jobs", "violations"):
                path = self.path / table / f"{name}.parquet"
                if path.exists():
                    read(path, ["job"])

    def rows(self, table: str, columns: list[str] | None = None) -> list[dict[str, Any]]:
        """All rows of a table, in the order of the jobs.  Raises FileError."""
        return rows_of(self.path, table, self.done(), columns)


def plan_rows(name: str, chunk: Iterable[Job]) -> list[dict[str, Any]]:
    """A chunk's rows of the plan."""
    return [
        {
            "chunk": name,
            "number": job.number,
            "place": job.place,
            "readings": job.readings,
            "seed": job.seed,
            "asked": None if job.question is None else job.asked,
            "error": job.error,
        }
        for job in chunk
    ]


def inputs(manifest: Mapping[str, Any]) -> dict[str, object]:
    """Return everything in a manifest that the results depend on."""
    return {**manifest["asked"], "checksum of the scenarios": manifest.get("signature")}
