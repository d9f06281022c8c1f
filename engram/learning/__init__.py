"""Learning: a chat model reads what users say, and writes notes about them. Pure; `workers/learning/` calls the model.

A note rests on a quote that code has found in a user's message. It is a record derived from that message, so a replay calls no model, and
the note is erased with its message. A note deletes nothing: which ones are current is worked out when they are read.

* `notes` has the stored form, and resolves which note replaces which. `state` has the other records of learning.
* `prompt` builds the request for a batch of messages. `validation` turns the answer into notes, with `quotes` to find their words.
* `model_check` scores a model on `check_cases.json`: code cannot see that a note was made from a joke, so a model must show that it can.
* `answers` builds the request for a question about memory, and checks the citations of the answer.

## Notes

* A session is read `KNOWLEDGE_DELAY_S` after its last message, or once 20 user messages are unread. The model gets up to 4 000 characters
  or 2 800 tokens of each, without quoted lines, and up to 60 existing notes.
* If the latest 200 user messages have several `name`s, nothing is read. With one name beside messages without a name, only those are,
  unless the name is the user's id. Earlier notes on a guest or a group are erased.
* A note has at most 300 characters, and up to three *cues*: model-written requests that need it, by which a search finds its message.
* Only a note's names, numbers and addresses are checked against the messages. If one is not there, the note quotes the exchange instead.
* In the profile, `health` and `diet` come first, and `likes` only while it is under 300 tokens. A `wish` is a standing instruction. Lasting
  information of no kind, such as finances, is `other`: correct its kind to put it into the profile.
* A note can replace earlier ones, which are current again if you forget it. Replaced `health` and `diet` notes stay visible as "(earlier:
  …)", so that a mistake cannot hide an allergy. A memory whose note was replaced ends with the change.
* A note is erased with every message that its words came from, but not with another note from which it took an ordinary word. A message
  with a corrected or forgotten note is never read again.
* Imported and moved messages bring their notes along. An import never turns learning on or widens it, and lists what it left out in
  `not_taken_over`.
* The profile covers all the user's sessions that the API key can read, whatever the scope. A guest who writes alone is taken for the user.
"""
