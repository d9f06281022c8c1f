"""Embeds messages after they were written, and switches a node to another embedder.

`worker` embeds the messages that have no vectors yet. `model_switch` owns the choice of the embedder in use, and has `reembedding`
replace the vectors of another model. Both find their work by querying the read models, and record vectors as events through the
recorder, so a restart or a new leader continues where the work stopped. `records` embeds files and notes, as far as `consent` allows.
The embedders themselves are in `engram.inference`.

In a switch, a text that the new model refuses keeps its old vectors. A node that cannot use the new model says
`degraded`, and while it leads, new messages get no vectors. A server that `engram reembed --base-url` names gets none
of the `OPENAI_*` credentials and headers, and in a cluster only the leader would know of it.
"""
