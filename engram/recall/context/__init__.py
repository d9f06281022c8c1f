"""Builds a prompt context within a token budget. `reader` does all I/O and runs these steps; the rest is pure.

1. `recent_messages` takes the conversation, and `query` derives the search query from it (`find_question` locates a question in pasted text).
2. During the search, from the indexes alone, `relevance` filters the hits and `memory_selection` adds related messages.
3. Once the texts are read, `memories` drops uninformative ones and cuts long ones to a passage (`passage_extraction`).
   On request, `turns` does these two steps with whole turns. `exclusions` leaves out what the caller has already.
4. `facts`, `knowledge`, `profile`, `instructions` and `sections` build the list sections, and `tool_calls` pairs calls with their results. Together
   with the hits and the conversation these are the candidates (`candidates`).
5. `budget_fill` allocates the budget (`allocation`) at exact costs (`token_costs`). `packing` shortens long messages (`truncation`), renders
   the text (`render`), and starts over if it is too long.
6. `response` adds the source of each piece (`response_items`) and, on request, the messages for a model's API (`chat_messages`).
"""
