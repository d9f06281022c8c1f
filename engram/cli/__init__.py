"""The command line: `engram serve`, and the commands that manage a running node or the data folder of a stopped one.

`arguments` builds the parser. `dispatch` reads the settings, runs the command, and turns errors into an exit code. `registry` maps
command names to the modules in `commands/`, and imports each only when it runs, so that `--help` stays fast. A command takes a
struct of options whose fields are filled from the arguments of the same name.

A command works in one of two ways. With a running node it sends HTTP requests, all of them through `node_client`.
With a stopped node it opens the log and the read models itself (`offline`). `files` and `archives` read and write backups and exports.
Results go to standard output; progress and errors go to standard error (`progress`).

Exit codes: 0 success; 1 the data is damaged, the node had to stop, or the cluster rejected the request; 2 invalid settings or
arguments; 130 interrupted with Ctrl-C.
"""

from engram.cli.dispatch import main

__all__ = ["main"]
