"""Builds a prompt context within a token budget. `reader` runs these `steps`; from step 4 on they are pure.

1. `inputs` looks up the sessions that the `request` covers and the key may see. `recent_messages` takes the conversation, and `query`
   derives the search query from it (`find_question` locates a question in pasted text).
2. `facts`, `knowledge` and `summaries` each read a list section (`sections` says how to add one), and `profile` reads the notes.
3. `message_recall` searches. From the indexes alone, `relevance` filters the hits and `memory_selection` adds related messages.
   `guess_ranking` orders all others, after the `long_answers`. `actions` keeps calls with their results.
4. Once the texts are read, `admission` decides what may be shown of every line, by what `evidence_reader` has found.
5. `assembly` collects the `candidates`: `memories`, `guess_groups` or `turns` cut the admitted messages to length, and
   `noted_messages` marks what is outdated or unclear. `tool_calls` pairs calls with their results.
6. `budget_fill` allocates the budget (`allocation`) at exact costs (`token_costs`). `packing` shortens long messages (`truncation`), renders
   the text (`render`), and starts over if it is too long.
7. `response` adds the source of each piece (`response_items`) and, on request, the messages for a model's API (`chat_messages`).

The modules of step 2 are in `kinds/`, those of 3 and 5 in `selection/`, and those of 6 and 7 in `packing/`. All use `layout/`.
"""
