"""The tool `search_memory`: its `definition`, and the result of one call.

`prompt_reader` puts results into a prompt, and `standalone` answers a look-up by itself. A web page may have written the
model's query. So admission judges each line as if nothing had been asked.
"""
