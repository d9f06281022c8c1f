"""Finding and packing memories: search, rank, and fit into the token budget. docs/recall.md has the recipe, step by step.

A session has a recall index of its own (`index/session.py`): hashes of words, int8 vectors, who spoke and when, but no text. Indexes in use
are in an LRU of bounded bytes; a sealed copy lies in the primary store, so a start loads none. A wider scope is searched as the union of
its sessions, with statistics summed; in one with more than 200 000 messages only chosen sessions are searched (`scope_pruning.py`). During a change
of the embedder there are vectors of both models, each compared with its own model's query vector (`index/embedding_spaces.py`).
"""
