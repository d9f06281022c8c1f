"""Pretrained BERT-family models, loaded from the files of a model hub and run in numpy.

numpy is about as fast as a neural network runtime for these small models, and is installed anyway.

* `model_files.py` finds a model's files, in a folder or on the hub.
* `tensors.py` and `onnx.py` read the weights, `architectures.py` describes the supported model types, and `bert.py` runs any of them.
  `loader.py` combines these into a loaded model.
* `sentence_model.py` embeds texts with the prefixes and pooling that `model_settings.py` reads from the model's files. `embedder.py` runs it in
  threads for a node.
* `cross_encoder.py` scores a text against a query. `reranker.py` runs it in threads for a node.

## Pretrained models

An embedder or reranker must be a BERT, RoBERTa, XLM-RoBERTa or DistilBERT, in `model.safetensors` or ONNX, with mean or first-token
pooling. Run others, such as MPNet, in a model server. `HF_TOKEN` gives access to private models. Do not change a model's folder while a
node uses it.

A login that `hf auth login` has saved is sent only for other models than the default ones. A download fails after 60 seconds without
progress, or after `HF_HUB_DOWNLOAD_TIMEOUT` or `HF_HUB_ETAG_TIMEOUT` if one is longer. It ends with its node, and starts anew the next
time; its partial file is removed, after a kill by the next attempt. A SOCKS proxy needs `pip install socksio`.

Prefixes come from `EMBEDDING_QUERY_PREFIX` and `EMBEDDING_TEXT_PREFIX`, else from `config_sentence_transformers.json`; an `e5` model gets
`query:` and `passage:`. A model is identified by its weights and prefixes, wherever it comes from.
"""
