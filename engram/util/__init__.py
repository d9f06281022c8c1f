"""Small building blocks that know nothing of memory: clock, ids, cache, backoff, addresses, wording.

Any package may use these modules, so they import nothing else of engram. Code that knows what a session, an event or a setting is
belongs elsewhere. `clock` is the source of the time: other code takes a `Clock`, which a test can replace.
"""
