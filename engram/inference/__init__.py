"""The models that a node uses: embedders, summarizers, the reranker and the token counter.

`embedder` and `summarizer` define the interfaces and their errors. `factory` picks an embedder from the settings, a request, or the
model name of stored vectors. Vectors of different models are never compared.

* `builtin_embedder` is the default embedder: static token vectors, fast enough to run during a write. `lexicon` and `clitics` extend it to other
  languages.
* `pretrained` runs BERT-family embedders and cross-encoders. They are too slow to run during a write, so a worker calls them.
* `remote` calls OpenAI-compatible servers for embeddings and summaries, and learns each server's limits from its responses.
* `extractive` summarizes without a model, by selecting sentences. `sentence_scoring`, `word_classes` and `tool_steps` score them.
* `instruction_scope` finds sentences meant for one conversation only, and `secret_detection` passwords, for both recall and learning.
* `tokens` counts cl100k_base tokens for budgets, and `chunking` splits long texts.
"""
