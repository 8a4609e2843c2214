"""Helpers that know no model: stable texts, format markers and former keywords."""
