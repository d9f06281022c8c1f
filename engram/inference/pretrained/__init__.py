"""Pretrained models of BERT's family, loaded from the files of a model hub.

`files.py` finds the files, in a folder or on the hub. `tensors.py` and `onnx.py` read the weights, `architectures.py` knows the kinds of models,
and `bert.py` runs any of them; `loader.py` puts these together. `sentences.py` makes vectors with a model that was trained for that, as
configured in its files, and `embedder.py` does so for a node; `cross_encoder.py` and `reranker.py` do the same with one that compares a query with
a text. No runtime for neural networks is needed: numpy is about as fast, and installed anyway.
"""
