"""Read the secret with which nodes authenticate their connections.

The secret is never a command-line argument, which other users could see in `ps`.
"""

from __future__ import annotations

import codecs
import os
from pathlib import Path

from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.support.quoting import printable

VARIABLE = "ROAMCHECK_SECRET"
MIN_BYTES = 16
MAX_BYTES = 4096


def read_secret(path: str | Path | None = None) -> bytes | None:
    """Return the secret from the file, else from the environment, else None. Raises UsageError.

    Surrounding whitespace is stripped. An empty variable is an error, so that a mistake in a script
    does not turn authentication off.
    """
    if path is not None:
        source = printable(str(path))
        try:
            with Path(path).open("rb") as file:
                data = file.read(MAX_BYTES + 1)
        except OSError as error:  # omit the path: the user may have passed the secret itself
            raise UsageError(f"cannot read the secret file: {error.strerror}") from None
    elif VARIABLE in os.environ:
        source = VARIABLE
        data = os.fsencode(os.environ[VARIABLE])
    else:
        return None
    secret = data.removeprefix(codecs.BOM_UTF8).strip()
    if len(secret) < MIN_BYTES or len(data) > MAX_BYTES:
        raise UsageError(
            f"{source}: expected a secret of {MIN_BYTES} to {MAX_BYTES} bytes;"
            " make one with `openssl rand -hex 32`"
        )
    return secret
