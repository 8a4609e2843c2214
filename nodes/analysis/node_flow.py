"""Find which attributes a function and its helpers read from the protocol nodes passed to it.

The bytecode is interpreted abstractly, on shapes (`node_shapes.py`). Each stack entry has a shape
per instruction, and each variable has one shape for the whole call.

If an operation with no rule here touches a node, the analysis gives up by raising `Escapes`.
Otherwise the function's result depends only on the nodes' classes and on the recorded reads.
"""

from __future__ import annotations

import builtins
import re
from abc import ABCMeta
from collections.abc import Iterator
from dis import Bytecode, Instruction, hasfree, hasjump, haslocal, stack_effect
from functools import reduce
from inspect import CO_ASYNC_GENERATOR, CO_COROUTINE, CO_GENERATOR
from types import CodeType, FunctionType
from typing import Any

from roamcheck.nodes.support.inspection import closure_of, is_module

from .node_shapes import (
    METHOD_RESULTS,
    Escapes,
    Items,
    Known,
    Marker,
    Method,
    Nested,
    Parts,
    Shape,
    Tracked,
    element,
    items_of,
    join,
    library_result,
    may_hold_nodes,
    require_no_nodes,
    tuple_of,
    widen,
)

# Names through which code can reach a node without the analysis noticing. `obj` is the attribute in
# which an AttributeError keeps its object.
REFLECTION = {"locals", "vars", "eval", "exec", "super", "f_locals", "__closure__", "obj"}
# The analysis gives up beyond these limits, and so on any recursion.
MAX_DEPTH = 16
MAX_CALLS = 500
# Patterns of instruction names. DISCARDS at most drop values, ONE_RESULT push one value, NO_RESULT
# push none, TESTS branch on a value's truth, and ENDS_BLOCK never fall through.
DISCARDS = re.compile(
    r"POP_(TOP|ITER)|END_FOR|NOP|NOT_TAKEN|RESUME|EXTENDED_ARG|COPY_FREE_VARS|POP_JUMP_IF_.*NONE"
    r"|JUMP_(FORWARD|BACKWARD.*)"
)
ONE_RESULT = re.compile(
    r"(BINARY|UNARY|BUILD|FORMAT)_.*|(COMPARE|CONTAINS|IS)_OP|CONVERT_VALUE"
    r"|CALL_(INTRINSIC_1|FUNCTION_EX)"
)
NO_RESULT = re.compile(r"(SET|MAP)_ADD|(SET|DICT)_UPDATE|STORE_SUBSCR|RAISE_VARARGS|RERAISE")
TESTS = re.compile(r"POP_JUMP_IF_(TRUE|FALSE)|TO_BOOL")
ENDS_BLOCK = re.compile(r"RETURN_VALUE|RAISE_VARARGS|RERAISE|JUMP_(FORWARD|BACKWARD.*)")
DROPS_SECOND = [("SWAP", 2), ("POP_TOP", None)]  # after an exception in an inlined comprehension
VARIABLE_ACCESS = re.compile(r"(LOAD|STORE|DELETE|MAKE)_(FAST_AND_CLEAR|FAST|DEREF|CELL)")

Stack = list[Shape]
Variables = dict[str, Shape]


class NodeFlow:
    """Collects what functions read from nodes. Its methods raise Escapes.

    The functions are interpreted abstractly. A *shape* says where in a value the nodes are; None is
    a value without any. `Escapes` means that a node is used in a way that the analysis cannot
    follow.
    """

    def __init__(self) -> None:
        self.attributes: set[str] = set()  # read from any node
        self.uncalled: set[str] = set()  # the `attributes` used as `node.x`, not `node.x()`
        self.net_attributes: set[str] = set()  # read from a property's `net` argument
        self.compares_nodes = False  # whether two nodes are compared with `is`
        self.may_slice = False  # whether `nodes[i]` was seen, where `i` might be a slice
        self.depth = 0  # of the calls being analyzed
        self.calls = 0  # analyzed so far

    def follow(self, function: Any, arguments: Stack, keywords: Variables) -> None:
        """Analyze an outermost call. Raises Escapes if its result may hold a node."""
        require_no_nodes(self.call(function, arguments, keywords))
        # `nodes[i]` was assumed to be one node, but is a list if `i` is a slice. So give up if any
        # attribute that was read also exists on `list`.
        if self.may_slice and self.attributes.intersection(dir(list)):
            raise Escapes

    def call(self, function: Any, arguments: Stack, keywords: Variables) -> Shape:
        """Return the shape of a Python function's result."""
        if type(function) is not FunctionType:
            raise Escapes
        code = function.__code__
        variables = bind(code, arguments, keywords)
        variables |= {name: Known(value) for name, value in closure_of(function).items()}
        return self.run(code, variables, vars(builtins) | function.__globals__)

    def run(self, code: CodeType, variables: Variables, namespace: dict[str, Any]) -> Shape:
        """Return the shape of a code object's result. Code that sees no node is not analyzed.

        `variables` has the shapes of its parameters and captured variables, and `namespace` has its
        globals.
        """
        if not any(map(may_hold_nodes, variables.values())):
            return None
        self.depth += 1
        self.calls += 1
        if self.depth > MAX_DEPTH or self.calls > MAX_CALLS:
            raise Escapes
        # Reflection, such as `locals()`, can reach a node unseen. Async code is not modelled.
        if REFLECTION & {*code.co_names} or code.co_flags & (CO_COROUTINE | CO_ASYNC_GENERATOR):
            raise Escapes
        result = CallAnalysis(self, code, variables, namespace).result()
        self.depth -= 1
        return result

    def attribute(self, owner: Shape, name: str, is_called: bool = False) -> Shape:
        """Record that an attribute is read, and return its shape."""
        if owner is Tracked.NODE:
            self.attributes.add(name)
            if not is_called:
                self.uncalled.add(name)
        elif owner is Tracked.NET:
            self.net_attributes.add(name)
            return Tracked.NODES_BY_NAME if name == "nodes" else None
        elif owner is Tracked.NODES_BY_NAME:
            return Method(name)
        elif isinstance(owner, Known) and is_module(owner.value):
            return look_up(vars(owner.value), name)
        else:
            require_no_nodes(owner)
        return None

    def operator(self, op: Instruction, operands: Stack) -> Shape:
        """Return the shape of the result of an operator, or of a BUILD instruction."""
        match op.opname, operands:
            case "BUILD_SLICE", _:
                require_no_nodes(*operands)
                return Marker.SLICE
            case "BUILD_TUPLE", _:
                return tuple_of(operands)
            case "BUILD_LIST", _:
                return items_of(element(tuple_of(operands))) if operands else Marker.NEW_LIST
            case "BINARY_SLICE", [container, *limits]:
                require_no_nodes(*limits)
                return self.subscript(container, Marker.SLICE)
            case "BINARY_OP", [container, index] if op.argrepr == "[]":
                return self.subscript(container, index)
            case "CONTAINS_OP", [key, Tracked.NODES_BY_NAME]:
                require_no_nodes(key)
            case "IS_OP", [Tracked.NODE, Tracked.NODE]:
                self.compares_nodes = True
            # `x is None` and `not nodes` reveal nothing about the fields of a node.
            case ("IS_OP", [_, Known(None)]) | ("UNARY_NOT", [Items()]):
                pass
            case _:
                require_no_nodes(*operands)
        return None

    def subscript(self, container: Shape, index: Shape) -> Shape:
        """Return the shape of `container[index]`."""
        require_no_nodes(index)
        match container, index:
            case Tracked.NODES_BY_NAME, _:
                return Tracked.NODE
            case Items(), Marker.SLICE | Known(slice()):
                return container
            case Items(item), Known(int()):
                return item
            case Items(Tracked.NODE), _:  # an unknown index: assume that it is not a slice
                self.may_slice = True
                return Tracked.NODE
            case Parts(parts), Known(int(position)) if 0 <= position < len(parts):
                return parts[position]
        require_no_nodes(container)
        return None


class CallAnalysis:
    """Interprets the bytecode of one call abstractly, to find what it reads from nodes.

    The stack and `variables` hold shapes; see `NodeFlow`. `flow` collects the reads, and
    `namespace` has the code's globals. `growth` is an instruction's net effect on the height of the
    stack.
    """

    def __init__(
        self, flow: NodeFlow, code: CodeType, variables: Variables, namespace: dict[str, Any]
    ) -> None:
        self.flow = flow
        self.code = code
        self.variables = variables
        self.namespace = namespace
        self.bytecode: Any = Bytecode(code)
        self.ops: list[Instruction] = [*self.bytecode]
        self.position = {op.offset: index for index, op in enumerate(self.ops)}  # by byte offset
        self.returned: Stack = []  # the shape at each `return`
        self.yielded: Stack = []  # the shape at each `yield`

    def result(self) -> Shape:
        """Propagate the stacks to a fixed point, and return the shape of the call's result."""
        stacks: dict[int, Stack] = {0: []}  # before each instruction, by its index
        pending = {0}  # the instructions whose stack has changed since they were last visited
        while pending:
            index = min(pending)
            pending.remove(index)
            for target, stack in self.successors(index, stacks[index]):
                known = stacks.get(target, stack)
                # All paths to an instruction have one stack height, unless the analysis has gone
                # wrong.
                if len(known) != len(stack):
                    raise Escapes
                if (joined := [*map(join, known, stack)]) != stacks.get(target):
                    stacks[target] = joined
                    pending.add(target)
        if self.code.co_flags & CO_GENERATOR:
            require_no_nodes(*self.returned)
            return items_of(reduce(join, self.yielded or [None]))
        return widen(reduce(join, self.returned or [None]))

    def successors(self, index: int, before: Stack) -> Iterator[tuple[int, Stack]]:
        """Yield each instruction that may run next, with its stack."""
        op = self.ops[index]
        for entry in self.bytecode.exception_entries:
            # Skip a handler that needs a deeper stack. One covers a generator expression's return,
            # which cannot raise.
            if entry.start <= op.offset < entry.end and entry.depth <= len(before):
                handler = self.position[entry.target]
                # The interpreter unwinds, and pushes perhaps an offset and then the exception.
                stack = before[: entry.depth] + [None] * (1 + entry.lasti)
                # This handler discards the entry below the exception: a comprehension's partial
                # result.
                if [(o.opname, o.arg) for o in self.ops[handler : handler + 2]] == DROPS_SECOND:
                    stack[-2] = None
                yield handler, stack
        may_jump = op.opcode in hasjump
        for jumps in (False, True) if may_jump else (False,):
            stack = [*before]
            self.execute(op, stack, stack_effect(op.opcode, op.arg, jump=jumps))
            if jumps or not ENDS_BLOCK.fullmatch(op.opname):
                yield self.position[op.argval] if jumps else index + 1, stack

    def execute(self, op: Instruction, stack: Stack, growth: int) -> None:
        """Apply an instruction, which adds `growth` entries, to the stack."""
        name = op.opname
        if op.opcode in haslocal + hasfree:
            self.access_variables(op, stack)
        elif DISCARDS.fullmatch(name):
            pop(stack, -growth)
        elif ONE_RESULT.fullmatch(name):
            stack.append(self.flow.operator(op, pop(stack, 1 - growth)))
        elif NO_RESULT.fullmatch(name):
            require_no_nodes(*pop(stack, -growth))
        elif TESTS.fullmatch(name):
            element(stack[-1])  # a container may be tested, but not a node
            if name == "TO_BOOL":
                stack[-1] = None
            pop(stack, -growth)
        elif not (self.move_data(op, stack, growth) or self.use_function(op, stack, growth)):
            require_no_nodes(*stack)  # an unknown instruction may use any entry
            stack[:] = [None] * (len(stack) + growth)

    def move_data(self, op: Instruction, stack: Stack, growth: int) -> bool:
        """Apply `op` if it loads a value or works on a container, and return whether it did."""
        match op.opname:
            case "LOAD_CONST" | "LOAD_SMALL_INT" | "LOAD_COMMON_CONSTANT":
                stack.append(self.constant(op.argval))
            case "LOAD_GLOBAL":
                # Before a call, LOAD_GLOBAL and LOAD_ATTR also push a padding entry, NULL.
                stack += [look_up(self.namespace, op.argval), *[Marker.NULL] * (growth - 1)]
            case "LOAD_ATTR":
                member = self.flow.attribute(stack.pop(), op.argval, is_called=growth > 0)
                stack += [member, *[Marker.NULL] * growth]
            case "COPY":
                # The list gets an alias, so it can no longer be assumed to be empty (NEW_LIST).
                stack[-op.argval] = widen(stack[-op.argval])
                stack.append(stack[-op.argval])
            case "SWAP":
                stack[-1], stack[-op.argval] = stack[-op.argval], stack[-1]
            case "GET_ITER":
                # An index or NULL lies above the iterator.
                stack[-1:] = [items_of(element(stack[-1])), *[Marker.NULL] * growth]
            case "FOR_ITER":
                iterator = stack[-2] if stack[-1] is Marker.NULL else stack[-1]
                stack.append(element(iterator))  # on leaving the loop, END_FOR drops it
            case "LIST_APPEND":
                appended = items_of(stack.pop())
                stack[-op.argval] = join(stack[-op.argval], appended)
            case "LIST_EXTEND":
                appended = items_of(element(stack.pop()))
                stack[-op.argval] = join(stack[-op.argval], appended)
            case "UNPACK_SEQUENCE":
                source = stack.pop()
                if isinstance(source, Parts) and len(source.parts) == op.argval:
                    stack += reversed(source.parts)
                else:
                    stack += [element(source)] * op.argval
            case "UNPACK_EX":
                require_no_nodes(stack.pop())
                stack += [None] * (1 + growth)
            case _:
                return False
        return True

    def use_function(self, op: Instruction, stack: Stack, growth: int) -> bool:
        """Apply `op` if it makes, calls or leaves a function, and return whether it did."""
        match op.opname:
            case "PUSH_NULL" | "RETURN_GENERATOR":
                stack.append(Marker.NULL)
            case "MAKE_FUNCTION" | "SET_FUNCTION_ATTRIBUTE":
                *defaults, function = pop(stack, 1 - growth)
                require_no_nodes(*defaults)
                stack.append(function)
            case "CALL" | "CALL_KW":
                names = keyword_names(stack.pop()) if op.opname == "CALL_KW" else ()
                # Below the arguments lie the callee, and either `self` or NULL.
                operands: Stack = [s for s in pop(stack, op.argval + 2) if s is not Marker.NULL]
                callee, *arguments = operands
                keywords = dict(zip(names, pop(arguments, len(names)), strict=True))
                stack.append(self.call(callee, arguments, keywords))
            case "RETURN_VALUE":
                self.returned.append(stack.pop())
            case "YIELD_VALUE":
                self.yielded.append(stack[-1])
                stack[-1] = None
            case _:
                return False
        return True

    def access_variables(self, op: Instruction, stack: Stack) -> None:
        """Load or store variables. One instruction may name two."""
        names = op.argval if isinstance(op.argval, tuple) else (op.argval,)
        accesses = VARIABLE_ACCESS.findall(op.opname)
        # Give up on an instruction that `VARIABLE_ACCESS` does not recognize.
        if len(accesses) != len(names):
            raise Escapes
        for name, (verb, mode) in zip(names, accesses, strict=True):
            is_cell = mode != "DEREF" and name in self.code.co_cellvars + self.code.co_freevars
            # An inlined comprehension saves the variable here, and stores it back afterwards.
            if mode == "FAST_AND_CLEAR":
                stack.append(Marker.SAVED)
            elif verb == "LOAD":  # a cell goes into a closure; see `call_nested`
                stack.append(None if is_cell else self.variables.setdefault(name, None))
            elif verb == "STORE" and (shape := stack.pop()) is not Marker.SAVED:
                # A variable has one shape for the whole call, so every store must agree with it.
                known = self.variables.setdefault(name, widen(shape))
                if is_cell or known != widen(shape):
                    raise Escapes

    def constant(self, value: Any) -> Shape:
        """Return a constant's shape. If it is a nested function's code, analyze that code now."""
        if not isinstance(value, CodeType):
            return Known(value)
        # Code that is not analyzed may call this nested function, so it must not return a node.
        if not Nested(value).is_comprehension:
            require_no_nodes(self.call_nested(value, [], {}))
        return Nested(value)

    def call_nested(self, code: CodeType, arguments: Stack, keywords: Variables) -> Shape:
        """Return the shape of the result of a nested function, which sees this call's variables."""
        captured = {name: self.variables.setdefault(name, None) for name in code.co_freevars}
        return self.flow.run(code, captured | bind(code, arguments, keywords), self.namespace)

    def call(self, callee: Shape, arguments: Stack, keywords: Variables) -> Shape:
        """Return the shape of a call's result."""
        if not any(map(may_hold_nodes, (callee, *arguments, *keywords.values()))):
            return None
        match callee:
            case Nested(code):
                return self.call_nested(code, arguments, keywords)
            case Known(FunctionType() as function):
                return self.flow.call(function, arguments, keywords)
            case Method(name) if (name, len(arguments)) in METHOD_RESULTS and not keywords:
                require_no_nodes(*arguments)
                return METHOD_RESULTS[name, len(arguments)]
            case Known(function):
                require_no_nodes(*keywords.values())
                return self.call_library(function, arguments, keywords)
        raise Escapes

    def call_library(self, function: Any, arguments: Stack, keywords: Variables) -> Shape:
        """Return the shape of a built-in's result, if it is known not to inspect whole nodes."""
        match arguments:
            case [Tracked.NODE] if function is type:
                return None
            case [Tracked.NODE, Known(kind)] if function is isinstance:
                if type(kind) in (type, ABCMeta):  # another metaclass may inspect the instance
                    return None
            case [Tracked.NODE, Known(str(name)), *default] if function in (getattr, hasattr):
                require_no_nodes(*default)
                return self.flow.attribute(Tracked.NODE, name)
            case [Known() | Nested() as mapped, Items(item)] if function is map:
                return items_of(self.call(mapped, [item], {}))
            case [Items(item) as items] if function in (min, max, sorted):
                # Without a key, whole nodes would be compared.
                if keywords.keys() - {"reverse"} != {"key"}:
                    raise Escapes
                require_no_nodes(self.call(keywords["key"], [item], {}))
                return items if function is sorted else item
        return library_result(function, arguments, keywords)


def bind(code: CodeType, arguments: Stack, keywords: Variables) -> Variables:
    """Return the shapes of a function's named parameters.

    `arguments` and `keywords` are the shapes (abstract values) that a call passes. Raises Escapes
    if one would go to `*args` or `**kwargs`, where it cannot be followed.
    """
    names = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
    if len(arguments) > code.co_argcount or keywords.keys() - names[code.co_posonlyargcount :]:
        raise Escapes
    passed = dict(zip(names, arguments, strict=False)) | keywords
    return {name: widen(passed.get(name)) for name in names}


def keyword_names(shape: Shape) -> tuple[str, ...]:
    """Return the names of a call's keyword arguments, which are loaded as one constant."""
    if not isinstance(shape, Known):
        raise Escapes
    return tuple(shape.value)


def look_up(namespace: dict[str, Any], name: str) -> Shape:
    """Return a global's value as a known constant, or None (unknown) if it is not defined."""
    return Known(namespace[name]) if name in namespace else None


def pop(stack: Stack, count: int) -> Stack:
    """Remove and return the top entries."""
    if not 0 <= count <= len(stack):
        raise Escapes
    return [stack.pop() for _ in range(count)][::-1]
