"""What a prompt recalls: a first block with all of a memory that fits, and a second one for the question."""
