"""Request and response structs, and the functions that build responses from stored rows.

The structs are the API's contract. The OpenAPI document, the reference and the types of both clients are generated from them and
from the descriptions in their `Meta`, and a released field is never removed. The package does no I/O: it may use the row types of lower
layers, and handlers pass it the rows that they have read.
"""
