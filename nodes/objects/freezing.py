"""Convert an object, and all that it refers to, into an immutable value that can be compared.

The checker stores node states as the resulting forms, which `forms.py` describes.
"""

from __future__ import annotations

from collections.abc import Collection
from functools import cached_property

from roamcheck import native
from roamcheck.nodes.runtime import runtime_of
from roamcheck.nodes.support.records import record

from .forms import Form, UnsupportedState, digest
from .hash_tables import has_current_hashes
from .references import References
from .text import path_to
from .thawing import thaw
from .traversal import FreezeOptions, run_freezer

if HAS_IMAGES := native.is_built():
    from roamcheck.native import extension

__all__ = ["Form", "Frozen", "UnsupportedState", "digest", "freeze"]
# The most bytes of cache keys (the images in `freeze`) to keep. The cached forms take a few times
# as much memory.
MAX_IMAGE_BYTES = 4_000_000


@record()
class Frozen:
    """The result of `freeze`: a form, and facts about the value that were found on the way."""

    form: Form
    is_thawable: bool
    has_order: bool  # whether the form records an order that `unordered` would disregard
    holds_node: bool
    unreadable: str = ""  # the class name of the first object that a lenient form has left out

    @cached_property
    def digest(self) -> str:
        """The form's hash, for use as a key. A tuple would be hashed in full at each lookup."""
        return digest(self.form)


def freeze(
    value: object,
    references: References,
    *,
    unordered: bool = False,
    ignore: Collection[str] = (),
    copies_containers: bool = False,
    lenient: bool = False,
) -> Frozen:
    """Return the form of everything that is reachable from `value`.

    `unordered` sorts dict entries and attributes, and disregards the identity of frozen objects.
    `ignore` names attributes to omit. `copies_containers` copies module-level containers instead
    of referring to them. Raises UnsupportedState for an unreadable object, unless `lenient`.
    """
    # Look for a cached form. The cache key is the value's *image*, a byte string that native code
    # computes quickly (native/images.pxi). Skip the cache if the checker has replaced objects'
    # hashes, since images do not show that.
    image = None
    if HAS_IMAGES and not (unordered or ignore or references.hashes):
        image = extension.image_of(value, references, copies_containers, has_current_hashes)
        known: Frozen | None = references.by_image.get(image)
        if known is not None:
            return known
    options = FreezeOptions(unordered=unordered, ignore=ignore, copies_containers=copies_containers)
    freezer, form = run_freezer(value, references, options)
    if freezer.holds_node and (rest := runtime_of(type(value)).holding_rest(value, freezer.links)):
        with rest:
            freezer, form = run_freezer(value, references, options)
    if freezer.unreadable and not lenient:
        unreadable, reason = freezer.unreadable[0]
        raise UnsupportedState(reason, path_to(unreadable, form, references))
    is_thawable = freezer.is_thawable
    if is_thawable and freezer.needs_trial and not lenient:
        try:  # pickling may lose state, so require a copy to have the same form
            _, form_of_copy = run_freezer(thaw(form, references), references, options)
            is_thawable = form_of_copy == form
        except UnsupportedState:
            is_thawable = False
    frozen = Frozen(
        form=form,
        is_thawable=is_thawable,
        has_order=freezer.has_order,
        holds_node=freezer.holds_node,
        unreadable=freezer.unreadable[0][0][1] if freezer.unreadable else "",
    )
    if image is not None:
        references.image_bytes += len(image)
        if references.image_bytes > MAX_IMAGE_BYTES:
            references.by_image.clear()
            references.image_bytes = 0
        references.by_image[image] = frozen
    return frozen


def fingerprint(
    value: object, references: References, ignore: Collection[str] = ()
) -> tuple[bytes | str, bool]:
    """Return a cheap key that changes with the value, and whether it omits unreadable parts."""
    if HAS_IMAGES and not (ignore or references.hashes):
        image = extension.image_of(value, references, False, has_current_hashes)
        if image is not None:
            return image, False
    frozen = freeze(value, references, ignore=ignore, lenient=True)
    return frozen.digest, bool(frozen.unreadable)
