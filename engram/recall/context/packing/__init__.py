"""Fits the candidates of a context into its budget, and builds the response.

Pure. Of the other parts of `context` it imports only `layout`.
"""
