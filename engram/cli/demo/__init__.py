"""`engram demo`: a node with sample users, to look at in the console."""
