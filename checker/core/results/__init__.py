"""From an engine's paths to a `Result`: each is executed again before it is reported."""
