"""Parameter sweeps over scenarios."""
