"""Compacts the calls and results of an agent that outgrow the budget."""
