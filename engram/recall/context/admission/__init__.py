"""Decides what a context may show."""
