# cython: language_level=3, boundscheck=False, wraparound=False, initializedcheck=False
# cython: cdivision=True, auto_pickle=False, annotation_typing=False
"""All native code, as one module: each further module would repeat Cython's support code.

Every check imports this module, so it must not import NumPy or any other part of roamcheck.

Code that can run inside a handler must not `return` from a `try` that has an `except`. Cython then
stores the exception that any caller is handling in the running generator, which is node state.
"""

# setup.py passes the digest of sources.py to the C compiler, so that a stale build is recognized.
cdef extern from *:
    const unsigned long long ROAMCHECK_SOURCE_DIGEST

SOURCE_DIGEST = ROAMCHECK_SOURCE_DIGEST

cimport cython
from libc.stdint cimport int32_t as i32, int64_t as i64
from libc.stdint cimport uint8_t as u8, uint16_t as u16, uint32_t as u32, uint64_t as u64

include "memoized.pxi"
include "forms.pxi"
include "identity.pxi"
include "images.pxi"
include "guards.pxi"
include "interception.pxi"
include "set_reads.pxi"
include "kernels/common.pxi"
include "kernels/tables.pxi"
include "kernels/steps.pxi"
include "kernels/stubborn.pxi"
include "kernels/expand.pxi"
include "kernels/predicates.pxi"
include "kernels/rows.pxi"
include "kernels/visited.pxi"
include "kernels/graph.pxi"
include "kernels/symmetry.pxi"
include "kernels/normal.pxi"
include "kernels/frontier.pxi"
include "kernels/probability.pxi"
include "kernels/zones.pxi"
