"""The one extension module: the hot loops of all packages, compiled by Cython at installation.

roamcheck also works without it. Ask `is_built` before importing `extension`.
"""

from functools import cache


@cache
def is_built() -> bool:
    """Return whether `roamcheck.native.extension` can be imported and used."""
    try:
        from . import extension  # noqa: F401
    except ImportError:
        return False
    return True
