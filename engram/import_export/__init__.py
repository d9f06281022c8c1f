"""Backups of the log, exports of its events, and imports."""
