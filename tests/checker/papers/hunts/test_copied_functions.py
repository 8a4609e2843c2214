"""A hunt recognizes an unedited copy from `init --variant` by its code, and not by its prose."""

import pytest

from roamcheck.checker.papers.hunts.reach import instructions


def function(docstring, result='"sent"'):
    namespace = {}
    source = f"""
def handle(queue):
    {docstring}
    def size():
        {docstring}
        return len(queue)
    if size() > 2:
        return {result}
"""
    exec(source, namespace)
    return namespace["handle"]


@pytest.mark.parametrize("docstring", ["'Answer a query.'", "'sent'", "# none"])
def test_a_reworded_docstring_is_no_edit(docstring):
    assert instructions(function(docstring)) == instructions(function("'Reply to a query.'"))


@pytest.mark.parametrize("result", ["'kept'", "None", "queue"])
def test_another_result_is_an_edit(result):
    assert instructions(function("'Reply.'", result)) != instructions(function("'Reply.'"))
