"""`engram-mcp`, a server for hosts of the Model Context Protocol.

`tools` implements the tools with the client, `server` describes them to models, and `storage` connects to the node.

Besides tools, it has the resources `engram://context` and `engram://facts`, and the prompts `start` and `wrap_up`. Over
HTTP it is stateless. With `--repository`, `add_file` takes only plain text and removes its secrets, and the file is the
user's in all repositories.
"""
