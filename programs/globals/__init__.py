"""Gives each program its own copy of the globals that it changes, as a process has."""
