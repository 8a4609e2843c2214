# The kernels of the compiled and Spark engines: what all of them share.
#
# Kernels run without the GIL and do not allocate, so callers pass in all output and scratch arrays.
# An array must be contiguous and have exactly the declared element type, or the call raises. The
# package `checker/engines/compiled` defines the terms row, candidate, patch and check.

# A value id has 16 bits while all ids fit, and 32 bits after that. A kernel that takes rows is
# compiled once for each. All other arrays have one type, which keeps the build short.
ctypedef fused ValueId:
    u16
    u32

cdef extern from "kernels/addresses.h" nogil:
    # Element `index` of the array at `address`.
    u64 load_u64(u64 address, i64 index)
    u32 load_u32(u64 address, i64 index)
    void store_u64(u64 address, i64 index, u64 value)
    void store_u32(u64 address, i64 index, u32 value)
    # The same for elements that another thread may be using.
    u64 atomic_load_u64(u64 address, i64 index)
    u32 atomic_load_u32(u64 address, i64 index)
    void atomic_store_u64(u64 address, i64 index, u64 value)
    # Lower an element to at most `value`.
    void atomic_min_u32(u64 address, i64 index, u32 value)
    # Compare-and-swap an element from `old` to `value`, and return whether that succeeded.
    bint swap_u64(u64 address, i64 index, u64 old, u64 value)
    # Keep the compiler and the processor from moving a later load before an earlier one.
    void order_loads()
    # Compare `value` with the eight words at a 64-byte-aligned address, and return a bit mask.
    u64 match_bucket(u64 address, u64 value)
    # The index of the lowest set bit. `bits` must not be 0.
    i64 trailing_zeros(u64 bits)
    # The address need not be valid.
    void prefetch_line(u64 address)


cdef inline u64 spread_bits(u64 key) noexcept nogil:
    """Return a multiplicative hash of `key`. Its top bits are the best."""
    return key * 0x9E3779B97F4A7C15ULL


cdef inline bint has_bit(const u64 *words, i64 index) noexcept nogil:
    return words[index >> 6] >> (index & 63) & 1


cdef inline void set_bit(u64 *words, i64 index) noexcept nogil:
    words[index >> 6] |= <u64>1 << (index & 63)
