"""Request and response structs, and the functions that build responses from stored rows."""
