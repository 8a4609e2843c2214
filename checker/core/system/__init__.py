"""The interfaces behind which a network and a scenario look alike."""
