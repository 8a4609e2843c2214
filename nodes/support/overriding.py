"""Provide `typing.override`, which Python 3.11 lacks.

Only type checkers import `typing_extensions`, which they bundle, so it is not a dependency.
"""

from typing import TYPE_CHECKING

__all__ = ["override"]

if TYPE_CHECKING:
    from typing_extensions import override
else:

    def override(method):
        return method
