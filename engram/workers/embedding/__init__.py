"""Embeds messages after they were written, and switches a node to another embedder."""
