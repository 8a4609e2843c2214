"""Terminal output for all commands: tables, progress lines and suggestions of what to run next."""
