"""The version of the client; nodes have their own."""

__version__ = "0.9.0"
