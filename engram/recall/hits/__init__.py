"""What a search is asked and what it returns: its types, and the texts and rows of its hits."""
