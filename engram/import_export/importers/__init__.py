"""Readers for exports of other programs: one module for each format, and all of them return conversations.

`conversion` writes the conversations as an export of engram, so they are imported as any export is: times and ids stay,
and importing the same file again records nothing.
"""
