/* What Cython cannot express: atomic operations, prefetching and vector comparisons.
 *
 * Arrays are given by address, because a kernel selects one of many shards for each state.
 */
#include <stdint.h>

#if defined(__SSE2__) || (defined(_M_X64) && !defined(_M_ARM64EC))
#define HAS_SSE2
#include <emmintrin.h>
#endif

#define ELEMENT(type, address, index) ((type *)(uintptr_t)(address) + (index))

static inline uint64_t load_u64(uint64_t address, int64_t index) {
    return *ELEMENT(uint64_t, address, index);
}

static inline uint32_t load_u32(uint64_t address, int64_t index) {
    return *ELEMENT(uint32_t, address, index);
}

static inline void store_u64(uint64_t address, int64_t index, uint64_t value) {
    *ELEMENT(uint64_t, address, index) = value;
}

static inline void store_u32(uint64_t address, int64_t index, uint32_t value) {
    *ELEMENT(uint32_t, address, index) = value;
}

#if defined(_MSC_VER) && !defined(__clang__)
#include <intrin.h>

/* On a 64-bit processor, an aligned volatile access is atomic. */
static inline uint64_t atomic_load_u64(uint64_t address, int64_t index) {
    return *ELEMENT(volatile uint64_t, address, index);
}

static inline uint32_t atomic_load_u32(uint64_t address, int64_t index) {
    return *ELEMENT(volatile uint32_t, address, index);
}

static inline void atomic_store_u64(uint64_t address, int64_t index, uint64_t value) {
    *ELEMENT(volatile uint64_t, address, index) = value;
}

static inline int swap_u64(uint64_t address, int64_t index, uint64_t old, uint64_t value) {
    volatile __int64 *cell = ELEMENT(volatile __int64, address, index);
    return (uint64_t)_InterlockedCompareExchange64(cell, (__int64)value, (__int64)old) == old;
}

static inline int swap_u32(uint64_t address, int64_t index, uint32_t old, uint32_t value) {
    volatile long *cell = ELEMENT(volatile long, address, index);
    return (uint32_t)_InterlockedCompareExchange(cell, (long)value, (long)old) == old;
}

static inline int64_t trailing_zeros(uint64_t bits) {
    unsigned long index;
    _BitScanForward64(&index, bits);
    return index;
}

#ifdef HAS_SSE2
#define order_loads() _ReadWriteBarrier()
#define prefetch_line(address) _mm_prefetch(ELEMENT(const char, address, 0), _MM_HINT_T0)
#else
#define order_loads() __dmb(_ARM64_BARRIER_ISHLD)
#define prefetch_line(address) __prefetch(ELEMENT(const char, address, 0))
#endif

#else /* GCC and Clang */

static inline uint64_t atomic_load_u64(uint64_t address, int64_t index) {
    return __atomic_load_n(ELEMENT(uint64_t, address, index), __ATOMIC_RELAXED);
}

static inline uint32_t atomic_load_u32(uint64_t address, int64_t index) {
    return __atomic_load_n(ELEMENT(uint32_t, address, index), __ATOMIC_RELAXED);
}

static inline void atomic_store_u64(uint64_t address, int64_t index, uint64_t value) {
    __atomic_store_n(ELEMENT(uint64_t, address, index), value, __ATOMIC_RELAXED);
}

static inline int swap_u64(uint64_t address, int64_t index, uint64_t old, uint64_t value) {
    return __sync_bool_compare_and_swap(ELEMENT(uint64_t, address, index), old, value);
}

static inline int swap_u32(uint64_t address, int64_t index, uint32_t old, uint32_t value) {
    return __sync_bool_compare_and_swap(ELEMENT(uint32_t, address, index), old, value);
}

#define trailing_zeros(bits) __builtin_ctzll(bits)
#define order_loads() __atomic_thread_fence(__ATOMIC_ACQUIRE)

/* GCC deletes calls to a function that only prefetches. Results stay right, but inserting takes
 * three times as long. The empty assembly statement counts as an effect, and keeps the calls. */
static inline void prefetch_line(uint64_t address) {
    __builtin_prefetch(ELEMENT(char, address, 0), 1, 3);
    __asm__ __volatile__("");
}

#endif

static inline void atomic_min_u32(uint64_t address, int64_t index, uint32_t value) {
    uint32_t old = atomic_load_u32(address, index);
    while (old > value && !swap_u32(address, index, old, value)) {
        old = atomic_load_u32(address, index);
    }
}

static inline uint64_t match_bucket(uint64_t address, uint64_t value) {
#ifdef HAS_SSE2
    /* SSE2 compares only 32-bit halves. Two shuffles gather the low and the high halves of four
     * keys, and a key matches if both do. */
    const __m128i *pairs = ELEMENT(const __m128i, address, 0);
    __m128i wanted = _mm_set1_epi64x((int64_t)value);
    __m128 a = _mm_castsi128_ps(_mm_cmpeq_epi32(pairs[0], wanted));
    __m128 b = _mm_castsi128_ps(_mm_cmpeq_epi32(pairs[1], wanted));
    __m128 c = _mm_castsi128_ps(_mm_cmpeq_epi32(pairs[2], wanted));
    __m128 d = _mm_castsi128_ps(_mm_cmpeq_epi32(pairs[3], wanted));
    __m128 first = _mm_and_ps(_mm_shuffle_ps(a, b, 0x88), _mm_shuffle_ps(a, b, 0xDD));
    __m128 second = _mm_and_ps(_mm_shuffle_ps(c, d, 0x88), _mm_shuffle_ps(c, d, 0xDD));
    return (uint64_t)(_mm_movemask_ps(first) | _mm_movemask_ps(second) << 4);
#else
    uint64_t mask = 0;
    for (int k = 0; k < 8; k++) {
        mask |= (uint64_t)(load_u64(address, k) == value) << k;
    }
    return mask;
#endif
}
