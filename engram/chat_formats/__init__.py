"""Messages in the formats of OpenAI's and Anthropic's chat APIs: parsing, comparison, and rendering for either API. Pure.

`parse` splits an incoming message into the text that is searched and the JSON that restores it. `render` returns a stored message as
it was sent, or translates it for the other API through `anthropic_blocks`. The fold uses `compare`, so the package must give the same
result on every node. It imports only the events and the errors. `decoding` says what a stored message has, and `reasoning` finds a reply's answer.
"""
