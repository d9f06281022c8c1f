"""Turns an uploaded file into text. `extractor` is the entry point.

* `detection` tells the format from the content, and then from the name.
* `plain_text` decodes and cleans text; `legacy_encodings` guesses the encoding of what is not Unicode.
* `parser_process` gives every other format to a new child process, in which one of the `parsers` runs.
* `markup` writes the Markdown that parsers return, and `unread` names what they leave out.
"""
