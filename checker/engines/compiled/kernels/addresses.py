"""LLVM intrinsics for loads, stores and atomic operations on raw addresses.

Kernels use them to select one of many arrays, because indexing a tuple of arrays costs more than
the load itself.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from llvmlite import ir
from numba import types
from numba.core.types import Type
from numba.extending import intrinsic

Operands = Sequence[ir.Value]
CodeGenerator = Callable[..., ir.Value]
Intrinsic = tuple[object, CodeGenerator]  # the Numba signature and its implementation

INT8, INT64, INT32, INT1 = ir.IntType(8), ir.IntType(64), ir.IntType(32), ir.IntType(1)
BUCKET = ir.VectorType(INT64, 8)
FOR_WRITING, HIGH_LOCALITY, DATA_CACHE = (
    ir.Constant(ir.IntType(32), choice) for choice in (1, 3, 1)
)


def _pointer(
    builder: ir.IRBuilder, llvm_type: ir.Type, address: ir.Value, index: ir.Value
) -> ir.Value:
    return builder.gep(builder.inttoptr(address, llvm_type.as_pointer()), [index])


@intrinsic
def load_u64(typingctx: object, address: Type, index: Type) -> Intrinsic:
    """Load element `index` of the uint64 array at `address`."""
    return types.uint64(
        types.uint64, types.int64
    ), lambda context, builder, signature, args: builder.load(_pointer(builder, INT64, *args))


@intrinsic
def load_u32(typingctx: object, address: Type, index: Type) -> Intrinsic:
    """Load element `index` of the uint32 array at `address`."""
    return types.uint32(
        types.uint64, types.int64
    ), lambda context, builder, signature, args: builder.load(_pointer(builder, INT32, *args))


@intrinsic
def store_u64(typingctx: object, address: Type, index: Type, value: Type) -> Intrinsic:
    """Store `value` in element `index` of the uint64 array at `address`."""
    return types.void(types.uint64, types.int64, types.uint64), _store(INT64)


@intrinsic
def store_u32(typingctx: object, address: Type, index: Type, value: Type) -> Intrinsic:
    """Store `value` in element `index` of the uint32 array at `address`."""
    return types.void(types.uint64, types.int64, types.uint32), _store(INT32)


def _store(llvm_type: ir.Type) -> CodeGenerator:
    def generate(
        context: Any, builder: ir.IRBuilder, signature: object, args: Operands
    ) -> ir.Value:
        builder.store(args[2], _pointer(builder, llvm_type, args[0], args[1]))
        return context.get_dummy_value()

    return generate


@intrinsic
def swap_if_zero_u64(typingctx: object, address: Type, index: Type, value: Type) -> Intrinsic:
    """Compare-and-swap an array element from 0 to `value`; return its previous value."""

    def generate(
        context: Any, builder: ir.IRBuilder, signature: object, args: Operands
    ) -> ir.Value:
        zero = ir.Constant(INT64, 0)
        return builder.extract_value(
            builder.cmpxchg(
                _pointer(builder, INT64, args[0], args[1]), zero, args[2], "acq_rel", "acquire"
            ),
            0,
        )

    return types.uint64(types.uint64, types.int64, types.uint64), generate


@intrinsic
def atomic_min_u32(typingctx: object, address: Type, index: Type, value: Type) -> Intrinsic:
    """Atomically lower an array element to at most `value`; return its previous value."""

    def generate(
        context: Any, builder: ir.IRBuilder, signature: object, args: Operands
    ) -> ir.Value:
        return builder.atomic_rmw(
            "umin", _pointer(builder, INT32, args[0], args[1]), args[2], "monotonic"
        )

    return types.uint32(types.uint64, types.int64, types.uint32), generate


@intrinsic
def atomic_load_u64(typingctx: object, address: Type, index: Type) -> Intrinsic:
    """Load a uint64 array element that another thread may be writing."""

    def generate(
        context: Any, builder: ir.IRBuilder, signature: object, args: Operands
    ) -> ir.Value:
        return builder.load_atomic(_pointer(builder, INT64, args[0], args[1]), "acquire", 8)

    return types.uint64(types.uint64, types.int64), generate


@intrinsic
def atomic_load_u32(typingctx: object, address: Type, index: Type) -> Intrinsic:
    """Load a uint32 array element that another thread may be writing."""

    def generate(
        context: Any, builder: ir.IRBuilder, signature: object, args: Operands
    ) -> ir.Value:
        return builder.load_atomic(_pointer(builder, INT32, args[0], args[1]), "monotonic", 4)

    return types.uint32(types.uint64, types.int64), generate


@intrinsic
def match_bucket(typingctx: object, address: Type, value: Type) -> Intrinsic:
    """Compare `value` with the eight uint64 at a 64-byte-aligned address; return a bit mask."""

    def generate(
        context: Any, builder: ir.IRBuilder, signature: object, args: Operands
    ) -> ir.Value:
        words = builder.load(builder.inttoptr(args[0], BUCKET.as_pointer()), align=64)
        broadcast = ir.Constant(BUCKET, ir.Undefined)
        for k in range(8):
            broadcast = builder.insert_element(broadcast, args[1], ir.Constant(INT32, k))
        return builder.zext(
            builder.bitcast(builder.icmp_unsigned("==", words, broadcast), INT8), INT64
        )

    return types.uint64(types.uint64, types.uint64), generate


@intrinsic
def trailing_zeros(typingctx: object, bits: Type) -> Intrinsic:
    """Return the index of the lowest set bit. `bits` must not be 0."""
    return types.int64(types.uint64), lambda context, builder, signature, args: builder.cttz(
        args[0], ir.Constant(INT1, 1)
    )


@intrinsic
def prefetch(typingctx: object, address: Type) -> Intrinsic:
    """Prefetch the cache line at `address`, which need not be valid."""

    def generate(
        context: Any, builder: ir.IRBuilder, signature: object, args: Operands
    ) -> ir.Value:
        pointer = builder.inttoptr(args[0], INT8.as_pointer())
        llvm_type = ir.FunctionType(ir.VoidType(), [pointer.type, INT32, INT32, INT32])
        builder.call(
            builder.module.declare_intrinsic("llvm.prefetch", [pointer.type], llvm_type),
            [pointer, FOR_WRITING, HIGH_LOCALITY, DATA_CACHE],
        )
        return context.get_dummy_value()

    return types.void(types.uint64), generate
