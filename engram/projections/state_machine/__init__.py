"""The fold: pure functions that decide the effect of each event. Nothing else decides it."""
