"""Chooses the sessions to search when a scope is too wide to be searched whole, with the help of LanceDB."""
