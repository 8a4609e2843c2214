"""A program that keeps a result of `id` gets numbers, with or without the released stub."""

import pytest

from support.one_program import OneProgram

THING = "class Thing: pass"
STUB = '"builtins.id": Program.stable_id'
MEMBERS = f"stubs = {{{STUB}}}"


@pytest.mark.parametrize("kept", ["id(self)", "f'at {id(self):x}'", "{id(self): 1}"])
def test_a_kept_result_needs_no_stub(kept, tmp_path):
    body = f"id(Thing())\nawait asyncio.sleep(1)\nself.result = {kept}"
    for members in ("", MEMBERS):
        result = OneProgram(body, module=THING, members=members).check(tmp_path)
        assert result.ok
        assert not result.warnings


def test_live_objects_have_lasting_and_distinct_numbers(tmp_path):
    body = """
        things = [Thing(), Thing(), [], [], None, self, asyncio.current_task()]
        numbers = [id(thing) for thing in things]
        await asyncio.sleep(1)
        assert numbers[::-1] == [id(thing) for thing in reversed(things)]
        self.result = len(set(numbers))
    """
    assert OneProgram(body, "subject.result == 7", THING).check(tmp_path).ok


def test_the_owner_of_a_number_is_part_of_the_state(tmp_path):
    body = """
        things = [Thing(), Thing()]
        number = id(things[self.choose([0, 1])])
        await asyncio.sleep(1)
        self.result = id(things[0]) == number
    """
    assert not OneProgram(body, "subject.result", THING).check(tmp_path).ok


def test_numbers_are_reused_so_that_an_endless_program_converges(tmp_path):
    body = "while True:\n    self.result = id(Thing())\n    await asyncio.sleep(1)"
    assert OneProgram(body, module=THING).check(tmp_path).ok


def test_deepcopy_and_tables_from_an_import_keep_working(tmp_path):
    module = """
        import copy
        class Ring:
            def __deepcopy__(self, memo):
                memo[id(self)] = other = Ring()
                other.next = copy.deepcopy(self.next, memo)
                return other
        NAMES = {id(Ring): "ring"}
    """
    body = """
        ring = Ring()
        ring.next = ring
        other = copy.deepcopy(ring)
        self.result = other.next is other and NAMES[id(Ring)]
    """
    program = OneProgram(body, "subject.result == 'ring'", module)
    assert program.check(tmp_path, accept="import-time-value:NAMES").ok
