"""What the commands print: tables, progress and the next step."""
