"""The kernels take one array type each, so their callers must convert what they are given."""

import numpy as np
import pytest

from roamcheck.checker.engines.compiled.graphs import scc

# Two cycles, 0 -> 1 -> 0 and 3 -> 3, joined through state 2.
EDGES = [(0, 1), (1, 0), (1, 2), (2, 3), (3, 3)]


@pytest.mark.parametrize("dtype", [np.uint16, np.int32, np.uint32, np.int64])
def test_cycles_are_found_in_strided_edge_arrays_of_any_integer_type(dtype: type) -> None:
    source, target = np.array(EDGES, dtype).T
    assert not source.flags.contiguous
    labels = scc.components(source, target, 4).tolist()
    assert labels[0] == labels[1]
    assert len(set(labels)) == 3
    cyclic = scc.on_cycles_of_edges(source, target, np.ones(4, np.uint8))
    assert cyclic.states.tolist() == [0, 1, 3]
