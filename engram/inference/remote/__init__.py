"""Embedders and chat models on an OpenAI-compatible server.

* `client` sends one request through the `openai` package and translates its errors. It never retries. `lazy_client` delays the slow
  import of that package until the first request, and `base_url` completes the server's address.
* `embedder` batches, retries and validates embedding requests. `prefixes` handles models that need "query:" or "passage:".
* Servers do not publish their limits. `limits` holds the current estimates, `limit_probing` lowers them after a refusal, and
  `truncation` detects servers that silently cut long texts.
* `chat` gets answers of a chat model, and adapts the request's fields, the token limit and the deadline to the server.
* `summarizer` asks it for summaries. `summary_validation` rejects output that is not a summary.

Error messages never quote a response body, because it can repeat a client's text.
"""
