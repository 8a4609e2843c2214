"""Compile a `Network` into a `Model` whose steps interleave deliveries, timeouts and moves.

`layout` defines the slots, `execution` runs the handlers of one atomic step, and `steps` wraps that
as guarded actions with footprints. Scenarios use these three too. `network_layout`,
`network_compiler`, `properties` and `validation` are specific to user-defined networks.
"""
