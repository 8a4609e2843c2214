"""`typing.override`, which Python 3.11 lacks. Type checkers bring `typing_extensions` with them."""

from typing import TYPE_CHECKING

__all__ = ["override"]

if TYPE_CHECKING:
    from typing_extensions import override
else:

    def override(method):
        return method
