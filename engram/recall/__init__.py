"""Finding and packing memories: search, rank, and fit into the token budget. docs/recall.md gives the overview for users.

* `text` turns text into terms, and recognizes languages, dates, identifiers and standing instructions.
* `index` keeps one recall index per session: word hashes, int8 vectors, speakers and times, but no text. Indexes in use are in an LRU cache
  of bounded size; a serialized copy is in the primary store, so none is loaded at startup. `index/recall_cache.py` has the size limit and the
  rule for deletions that all caches share, and a new cache is listed in `Searcher.caches`.
* `ranking` scores the rows of the indexes. A wider scope is ranked as the union of its sessions, with their statistics summed.
* `scope` chooses some sessions where a scope has more than 200 000 messages. `models` adds the vectors of pretrained models.
* `search` ties these together, and returns `hits`. `lines`, `files` and `documents` give other kinds of memory the same indexes and ranking.
* `context` builds a prompt context from a search and the session's own state.
* `prompt` puts a chat and such a context into the arguments of a provider's call.
* `mentions` lists everything that names a subject, so that it can be erased.
* `past` runs the same searches and contexts at an earlier log index, and compares two log indexes.

These are recall's own words. In the examples, Ann asks "What can I cook for my sister?"

* A *match* is a message that is clearly related to the question: "My sister is allergic to peanuts."
* A *guess* is a message that may be unrelated, and fills unused budget: "I am training for a marathon."
* A *lead* is a match or a guess that was selected for its own sake, like both of these.
* An *anchor* is the message that brings another along: the allergy is the anchor of "Sorry, it's cashews."
* A *partner* is the other part of a selected message's exchange: the assistant's "Noted, no peanuts."
* A *companion* is a message without which another is not shown: the question that a mere "Yes" answers.
* A *plea* asks not to mention something: "Please don't bring up my divorce."
* A *wish* is what the manual calls a standing instruction: "From now on, answer in French."
* The *fit* of a message says whether it has to do with the question at all, whatever its rank: low for the marathon, even if that ranks second.
* *Admission* decides what may be shown of each proposed message: it withholds a private one, and masks a password.
* The *stock* estimates the tokens that any question could recall, before the search: 3 000 for Ann's other chats.
* The *horizon* is the log index as of which a read sees the memory: for a prompt, that of its question.
* A memory is *whole* if a prompt shows all its messages, whatever is asked: Ann's is, as it has under 6 000 tokens.

While the embedder is being changed there are vectors of both models, each compared with the query vector of its own model
(`index/embedding_spaces.py`).
"""
