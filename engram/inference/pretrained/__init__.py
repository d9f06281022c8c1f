"""Pretrained BERT-family models, loaded from the files of a model hub and run in numpy or onnxruntime.

* `model_files.py` finds a model's files, in a folder or on the hub.
* `tensors.py` and `onnx.py` read the weights, `architectures.py` describes the supported model types, and `bert.py` runs any of them.
  `loader.py` combines these into a loaded model.
* `sentence_model.py` embeds texts with the prefixes and pooling that `model_settings.py` reads from the model's files. `embedder.py` runs it in
  threads for a node.
* `recall_model.py` loads the recall models. Where onnxruntime is installed, `onnxruntime_bert.py` runs them, as a graph
  that `onnx_graph.py` writes.
* `cross_encoder.py` scores a text against a query. `reranker.py` runs it in threads for a node.

Prefixes come from the settings, else from `config_sentence_transformers.json`, and an `e5` model gets `query:` and
`passage:`. A model is identified by its weights and prefixes, wherever it comes from.
"""
