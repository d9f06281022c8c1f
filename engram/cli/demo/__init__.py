"""`engram demo`: a node with sample users, to look at in the console.

`sample_log` writes the sample users into the log of a temporary folder, and `command` runs an ordinary node on that folder.
`sample_requests` then asks it some questions, which leave traces.
The node has no demo mode, and the demo never opens the user's own data folder.
"""
