"""Verify, rebuild, and digests."""
