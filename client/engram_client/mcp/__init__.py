"""`engram-mcp`, a server for hosts of the Model Context Protocol.

`tools` implements the tools with the client, `server` describes them to models, and `storage` connects to the node.

## MCP server

* `recall` returns at most 16 KB, and adds guesses unless you pass `--recall strict`. `remember` stores the same text once a day.
* `forget` and `replaces` need an id or the exact text. A file is erased only as a whole, by the id `file:NAME`.
* `add_file` reads nothing outside of its folder, no hidden files, and none that git ignores. `--files` cannot be combined with `--http`.
* `--http` is stateless. Host names other than the local ones get 421 until you add `--allow-host NAME`.
* There are also the resources `engram://context` and `engram://facts`, and the prompts `start` and `wrap_up`.
* With `--repository`, `add_file` takes only plain text, removes its secrets, and the file is the user's in all repositories.
"""
