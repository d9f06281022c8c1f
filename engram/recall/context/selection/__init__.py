"""Decides what a context searches for, and which messages it offers as memories.

It reads no store: it gets indexes and texts from a search.
"""
