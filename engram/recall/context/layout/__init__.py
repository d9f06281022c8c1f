"""How the pieces of a context look: its lines and sections, their cost in tokens, and how long texts are cut.

Pure. It imports no other part of `context`.
"""
