"""Learning: a chat model reads what users say, and writes notes about them. Pure; `workers/learning/` calls the model.

A note rests on a quote that code has found in a user's message. It is a record derived from that message, so a replay calls no model, and
the note is erased with its message. A note deletes nothing: which ones are current is worked out when they are read.

* `notes` has the stored form, and resolves which note replaces which. `state` has the other records of learning.
* `prompt` builds the request for a batch of messages. `validation` turns the answer into notes, with `quotes` to find their words.
* `model_check` scores a model on `check_cases.json`: code cannot see that a note was made from a joke, so a model must show that it can.
* `answers` builds the request for a question about memory, and checks the citations of the answer.

The model gets messages without their quoted lines. Of a note's text, only names, numbers and addresses are checked
against them; if one is missing there, the note quotes the exchange instead. A note is erased with every message that
its words came from, but not with another note from which it took an ordinary word. Notes on what turns out to be a
guest or a group are erased.

A note of the kind `wish` is a standing instruction. A note's *cues* are model-written requests that need it, by which a
search finds its message. Imported and moved messages bring their notes along, but an import never turns learning on or
widens it.
"""
