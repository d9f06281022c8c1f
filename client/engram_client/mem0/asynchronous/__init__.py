"""mem0's interfaces on the asynchronous client. `engram_client.mem0.synchronous` is generated from this package.

`store` implements the library's interface on top of documents, `platform` the platform's, and `notes` adds the notes of a chat model.
"""
