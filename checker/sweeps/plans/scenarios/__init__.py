"""Plans and runs sweeps that check many TOML scenarios, each under many settings."""
