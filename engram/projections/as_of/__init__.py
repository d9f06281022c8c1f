"""The read models as they were at an earlier entry."""
