"""The vectors that models other than the built-in embedder have made, and when they are needed."""
