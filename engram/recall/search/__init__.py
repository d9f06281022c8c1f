"""The searcher, which ties indexes, ranking and hits together, and the caches that only it uses."""
