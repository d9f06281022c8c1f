"""The shorter forms of an agent's steps: outlines, lines, and excerpts of results."""
