"""`engram-mcp`, a server for hosts of the Model Context Protocol.

`tools` implements the tools with the client, `server` describes them to models, and `storage` connects to the node.
"""
