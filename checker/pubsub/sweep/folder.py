"""The output folder of a sweep.

    sweep.json    the sweep's options and its number of configurations
    plan/         the jobs by chunk: `explore.parquet` and `search.parquet`
    jobs/         one row per job (see `tables` for the schemas)
    violations/   one row per violation

A chunk is finished when its file exists in `jobs/`. Its contents depend only on the sweep's inputs,
so a repeated or concurrent attempt writes the same results.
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

from .jobs import Job, JobLimits, config_from_json, make_chunks, signature
from .tables import os_error_text, read_chunks, read_parquet, write_parquet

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
class SweepFolder:
    """Reads and writes the manifest, plan and results of one sweep."""

    path: Path

    def prepare(self, options: Mapping[str, Any], jobs: Sequence[Job], resume: bool) -> bool:
        """Initialize the folder or verify that it holds this sweep; return whether to resume.

        Raises FileError.
        """
        manifest = {
            "format": FORMAT,
            "asked": dict(options),
            "questions": len(jobs),
            "signature": signature([job.config_json for job in jobs]),
        }
        stored = self.manifest()
        if stored is None:
            require_writable_folder(self.path)
            # After `discard_if_empty`, an archive and the user's own files may be left.
            is_vacated = has_archive(self.path) and not self.finished_chunks()
            if self.path.is_dir() and any(self.path.iterdir()) and not is_vacated:
                raise FileError(
                    f"{self.path}: not empty and not a sweep folder (it has no {MANIFEST}); name"
                    " another with --out"
                )
        elif reuse_or_archive(
            self.path,
            manifest_inputs(stored),
            manifest_inputs(manifest),
            kind="sweep",
            files=(*TABLES, "traces", MANIFEST),
            resume=resume,
        ):
            return True
        write_manifest(self.path / MANIFEST, manifest)
        return False

    def discard_if_empty(self) -> None:
        """Remove the files of a sweep that finished no job, and the folder if it is then empty."""
        if self.finished_chunks():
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

    def write_plan(self, phase: str, jobs: Iterable[Job], limits: JobLimits) -> list[str]:
        """Write a phase's jobs in chunks and return the chunk names, most expensive first.

        Raises FileError.
        """
        planned = make_chunks(jobs, limits)
        names = [f"{phase}-{number:06}" for number in range(len(planned))]
        groups = (
            pa.Table.from_pylist(plan_rows(*item), PLAN)
            for item in zip(names, planned, strict=True)
        )
        write_parquet(self.path / "plan" / f"{phase}.parquet", groups, PLAN)
        return names

    def read_chunk(self, name: str) -> list[Job]:
        """Return the planned jobs of one chunk. Raises FileError."""
        phase, _, number = name.partition("-")
        path = self.path / "plan" / f"{phase}.parquet"
        try:
            with pq.ParquetFile(path) as plan:
                rows = plan.read_row_group(int(number)).to_pylist()
        except (OSError, pa.ArrowException) as error:
            raise FileError(
                f"{path}: cannot be read: {os_error_text(error)}; check that all executors can"
                " access this folder"
            ) from None
        configs = (
            None if row["asked"] is None else config_from_json(json.loads(row["asked"]))
            for row in rows
        )
        return [
            Job(row["number"], row["place"], config, row["readings"], row["seed"], row["error"])
            for row, config in zip(rows, configs, strict=True)
        ]

    def is_finished(self, name: str) -> bool:
        """Return whether the named chunk's results are written."""
        return (self.path / "jobs" / f"{name}.parquet").exists()

    def finished_chunks(self) -> list[str]:
        """Return the sorted names of the chunks whose results are written."""
        return (
            sorted(path.stem for path in (self.path / "jobs").glob("[!.]*.parquet"))
            if (self.path / "jobs").is_dir()
            else []
        )

    def remove_partial_files(self) -> None:
        """Delete temporary files, and the violation files of unfinished chunks."""
        finished = {*self.finished_chunks()}
        for path in [
            *self.path.glob("*/.*.parquet.*"),
            *(self.path / "violations").glob("*.parquet"),
        ]:
            if path.name.startswith(".") or path.stem not in finished:
                path.unlink(missing_ok=True)

    def verify_files(self) -> None:
        """Raise FileError if a result file is corrupt, before resuming relies on it."""
        for name in self.finished_chunks():
            for table in ("jobs", "violations"):
                path = self.path / table / f"{name}.parquet"
                if path.exists():
                    read_parquet(path, ["job"])

    def rows(self, table: str, columns: list[str] | None = None) -> list[dict[str, Any]]:
        """Return all rows of a table in job order. Raises FileError."""
        return read_chunks(self.path, table, self.finished_chunks(), columns)


def plan_rows(name: str, chunk: Iterable[Job]) -> list[dict[str, Any]]:
    """Return the plan table's rows for one chunk."""
    return [
        {
            "chunk": name,
            "number": job.number,
            "place": job.origin,
            "readings": job.readings,
            "seed": job.seed,
            "asked": None if job.config is None else job.config_json,
            "error": job.error,
        }
        for job in chunk
    ]


def manifest_inputs(manifest: Mapping[str, Any]) -> dict[str, object]:
    """Return everything in a manifest that the results depend on."""
    return {**manifest["asked"], "checksum of the scenarios": manifest.get("signature")}
