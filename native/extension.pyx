# cython: language_level=3, boundscheck=False, wraparound=False, initializedcheck=False
# cython: cdivision=True, auto_pickle=False, annotation_typing=False
"""All native code, as one module: each further module would repeat Cython's support code.

Every check imports this module, so it must not import NumPy or any other part of roamcheck.
"""

cimport cython
from libc.stdint cimport int32_t as i32, int64_t as i64
from libc.stdint cimport uint8_t as u8, uint16_t as u16, uint32_t as u32, uint64_t as u64
