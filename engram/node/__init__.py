"""A running node: opens the data folder, connects all parts, and starts and stops them in order.

* `server` is the composition root. `storage` opens the log and the projections, for a node or an offline command.
* `final_erasure` is the last step of a stop. Like offline commands, it reaches the log through `offline_log`.
* `embedder_setup` and `chat_model_setup` create the models that the settings name, and `text_recipients` logs their servers.
* `auth_setup`, `certificates` and `tracing` set up authentication, TLS and traces from the settings.
* `frontends` runs extra HTTP processes. The node's main process stays the only writer.
* `feeds_main` and `long_text_process` are the entry points of two more child processes.
* `address_file`, `folder_key` and `settings_file` publish the node's address, key and settings to programs on the same machine.
* `lost_entries` refuses a log that lacks entries, and `lost_log_recovery` lets a member without any log be replaced.
* `damaged_read_models` has a start rebuild those that cannot be trusted.
* `event_loop` monitors the event loop, and `catch_up` whether a member keeps up with its leader.

A part that fails stops the whole node, and every part resumes from stored state after a restart.
"""
