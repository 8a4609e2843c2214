"""Without `nodes`, a hunt has the number of brokers that the model's file fixes."""

from functools import partial

import pytest

from roamcheck import hunt, pubsub

CLASSES = pubsub.Broker, pubsub.Subscriber
single = pubsub.model(*CLASSES, brokers=1)
unfixed = pubsub.model(*CLASSES)


def wrapped(graph=None, events=1):
    return single(graph, events=events)


def with_default(graph=None, size=1):
    return pubsub.model(*CLASSES, brokers=size)(graph)


@pytest.mark.parametrize(
    ("model", "options", "nodes", "is_fixed"),
    [
        (single, {}, [1, 1], True),
        (wrapped, {}, [1, 1], True),
        (partial(unfixed, brokers=2), {}, [2, 2], True),
        (single, {"nodes": "2-3"}, [2, 3], False),
        (single, {"params": {"brokers": 2}}, [2, 2], False),
        (unfixed, {}, [2, 32], False),
        (with_default, {}, [2, 32], False),
    ],
)
def test_the_size_of_a_hunt(model, options, nodes, is_fixed):
    result = hunt(model, examples=1, properties="no_phantom", **options)
    assert result.to_json()["hunt"]["nodes"] == nodes
    assert ("as the model fixes" in result.system.bounds()) == is_fixed
