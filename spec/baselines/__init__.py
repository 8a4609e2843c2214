"""The protocols and mechanisms from earlier work that Algorithms 1–7 are compared with."""
