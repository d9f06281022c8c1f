"""Builds the arguments of a call to a model: the running chat, and what is recalled for it. `reader` has the steps.

Nothing is remembered between two prompts. What a provider caches stays the same because it is a function of the log.
"""
