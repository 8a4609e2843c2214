"""The commands and options that concern only the bundled publish/subscribe protocols."""
