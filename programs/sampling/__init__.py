"""`search` for networks with programs.

A program cannot be copied, so the *guarded model*, on which `check` works, repeats a program's
inputs to branch from one of its states. Here runs only go forward, on *live objects*: real programs
that get each input once, without the guards. Such a run proves nothing. It gives a *lead*, which is
reported only once the guarded model has taken the same steps.

`runs` draws a run by `weights`, with an `executor` for its steps and an `observer` for its
properties. `findings` then ends it with a `calm` phase, shrinks it by `replays`, and confirms it by
`following` it on the guarded model.
"""
