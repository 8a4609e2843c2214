"""The names that enter the digests of programs stay as release 0.3 had them."""

import asyncio
import re

from roamcheck import Network, Program
from roamcheck.model.classes.lowering import class_nodes
from roamcheck.nodes.outcomes import HandlerCall


class Timed(Program):
    async def main(self):
        self.began = asyncio.get_running_loop().time()


def test_a_state_names_the_classes_of_its_runtime_as_stored_traces_do():
    nodes = class_nodes(Network({"p": Timed()}), merges_dicts=False)
    (started,) = nodes.table.react(nodes.initial_states[0]["p"], HandlerCall("p", "start"))
    modules = set(re.findall(r"'(roamcheck\.[\w.]+):", repr(started.state.form)))
    names = ("addresses", "clock", "loop", "readings", "settings", "sockets")
    assert modules == {f"roamcheck.nodes.programs.{name}" for name in names}
