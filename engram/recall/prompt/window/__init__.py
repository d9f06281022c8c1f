"""The part of a chat that a prompt shows: where it is cut, what stays before the cut, and how it is fitted."""
