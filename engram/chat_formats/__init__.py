"""Messages in the formats of OpenAI's and Anthropic's chat APIs: parsing, comparison, and rendering for either API. Pure."""
