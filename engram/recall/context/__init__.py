"""Builds a prompt context within a token budget. `reader` runs these steps; from step 4 on they are pure.

1. `inputs` looks up the sessions that the `request` covers and the key may see. `recent_messages` takes the conversation, and `query`
   derives the search query from it (`find_question` locates a question in pasted text).
2. `facts`, `knowledge` and `summaries` each read a list section (`sections` says how to add one), and `profile` reads the notes.
3. `message_recall` searches. From the indexes alone, `relevance` filters the hits and `memory_selection` adds related messages.
   `guess_selection` orders all others, after the `long_answers`.
4. Once the texts are read, `memories` drops uninformative ones and cuts long ones to a passage (`passage_extraction`).
   On request, `turns` does this and step 3 with whole turns. `exclusions` leaves out what the caller has already, and
   `noted_messages` marks what is outdated or unclear. `guesses` prepares the next best messages, and `privacy` withholds secrets.
5. `instructions` and `profile` build their sections from the hits, and `tool_calls` pairs calls with their results. The sections, the hits
   and the conversation are the candidates (`candidates`).
6. `budget_fill` allocates the budget (`allocation`) at exact costs (`token_costs`). `packing` shortens long messages (`truncation`), renders
   the text (`render`), and starts over if it is too long.
7. `response` adds the source of each piece (`response_items`) and, on request, the messages for a model's API (`chat_messages`).

A prompt takes the same steps with the conversation of `prompt_window`; `prompt` appends the turn's replies, and `prompt_arguments` orders all.

The modules of steps 2 and 5 are in `kinds/`, those of 3 and 4 in `selection/`, and those of 6 and 7 in `packing/`. All use `layout/`.
"""
