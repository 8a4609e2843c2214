"""A *topology* is a user's own graph, which every run of a hunt gets in place of a drawn one."""
