"""Messages as the chat APIs of OpenAI and Anthropic have them: taken whole, compared, and given back. Pure."""
