"""Text analysis for indexes and queries, by rules and word lists. Pure.

* `terms` turns text into words, stems and 32-bit hashes. `languages` and `alphabets` detect the language and choose the stemmer (Snowball,
  `slavic_stemmers`); `confusables` normalizes look-alike letters.
* `term_weights` weights the parts of a message, `identifiers` gives versions, paths and the like terms of their own, and `word_rarity`
  estimates how informative a word is.
* `times` finds the times that a query names, and `date_words` tells which messages mention one.
* `query_cues`, `first_person` and `small_talk` classify messages: question, speaker, about the author, greeting, short reply.
  `translation` lets them read other languages word by word.
* `instructions` recognizes standing instructions by the `instruction_phrases`, `russian_instructions` and `chinese_instructions`, and
  `instruction_feedback` complaints about their effect.
  `remarks` tells which sentences may precede one, and `pleas` finds pleas for silence. `neighbour_turns` finds talk between people.

A change to the terms or flags of a text invalidates stored indexes: increment `VERSION` in `index/serialization.py`.
"""
