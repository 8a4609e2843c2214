"""Check the packages and local folders that a sweep or a comparison needs."""

from importlib.util import find_spec
from pathlib import Path

from roamcheck.checker.questions.sweeps import NO_SPARK
from roamcheck.checker.support.extras import install_hint
from roamcheck.checker.support.storage.outputs import claim_folder
from roamcheck.checker.support.windows import refuse_on_windows
from roamcheck.checker.sweeps.stores.locations import parse_location
from roamcheck.nodes.errors import EngineSetupError, UsageError


def require_extra(folder: str, *, on_spark: bool) -> None:
    """Raise EngineSetupError if pyspark or pyarrow is needed but missing.

    The message names the smallest pip extra that supplies the package.
    """
    if on_spark:
        refuse_on_windows("Spark", f"pass --master {NO_SPARK}")
    has_pyarrow = find_spec("pyarrow") is not None
    if on_spark and find_spec("pyspark") is None:
        advice = install_hint("spark")
        if isinstance(parse_location(folder), Path):  # only Spark can open a URI
            condition = "" if has_pyarrow else ", which needs only the extra `sweeps`"
            advice = f"pass --master {NO_SPARK}{condition}, or {advice}"
        raise EngineSetupError(f"pyspark is not installed: {advice}")
    if not has_pyarrow:
        advice = install_hint("spark" if on_spark else "sweeps")
        raise EngineSetupError(f"pyarrow is not installed: {advice}")


def local_folder(option: str, value: str | None) -> Path | None:
    """Return the writable folder that a path or a `file:` URI names. Raises RoamcheckError."""
    if value is None:
        return None
    if not isinstance(location := parse_location(value), Path):
        raise UsageError(f"{option} must be a folder on this machine, got {value}")
    # Keep a plain path as the user spelled it, since it is printed.
    path = Path(value) if Path(value).absolute() == location else location
    claim_folder(path)
    return path
