"""Which requests are allowed: by host name, origin, and key or token."""
