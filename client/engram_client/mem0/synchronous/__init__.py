"""mem0's interfaces on the synchronous client."""
