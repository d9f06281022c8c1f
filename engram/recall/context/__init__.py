"""What goes into a context, and how it is written.

`reader` does the I/O; the rest is pure. `question` says what to search for. Within that search, from the indexes alone, `related` filters the
hits and `selection` adds what they bring along. Once the texts are read, `memories` drops those that say nothing and cuts long ones to a
`passage`. `choosing` and `packing` fill the budget, `render` writes the text, and `answer` says where each piece comes from.
"""
