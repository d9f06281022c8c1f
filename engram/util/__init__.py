"""Small building blocks that know nothing of memory: clock, cache, backoff, addresses."""
