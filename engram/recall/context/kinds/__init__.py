"""The kinds of memory besides messages. Each builds its own section of a context.

They read only what `inputs` has found to be visible to the key.
"""
