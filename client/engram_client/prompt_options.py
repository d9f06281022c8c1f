"""The options of `prompt` that a framework's hook passes on.

## Prompts in frameworks

`with_prompt` and `EngramMiddleware` take the options of `prompt` except `format`, `system`, `as_of`, `explain` and
`long_term_top_k`. The model gets what the session has, so a forgotten message is gone at the next step, although the framework
keeps its own copy. To regenerate an answer or go back to a checkpoint, `rewind` the session, too. A session serves one run at a time.

With the OpenAI Agents SDK:

* Pass your `RunConfig` as the first argument. Filters of the model's input, the session's input or a handoff, and nested handoff
  history, are refused: the prompt would undo them.
* The SDK does not load the history, so guardrails and `to_input_list()` have only this run. Pass only the new input.
* An agent that runs as a tool keeps its own input, without a budget. Only its result is stored.
* Reasoning that was stored without `with_prompt` is not sent back.

With LangChain:

* List the middleware after those that change the system prompt, and before those that add messages to a request, which are
  outside the budget. It takes the place of summarization and context editing: changes to a stored message are not seen.
* A step is stored before the next call of the model, or at the run's end. If a run fails before that, only a checkpointer has it.
* Input is new from where it goes beyond the session's last 50 messages. They are recognized by their ids, or else by the last
  answer's text. So a question is stored once if it comes again before any reply, or as the same message object. If you send
  the whole chat without ids, take forgotten messages out of it.
* If a session or its user is deleted before a run has ended, that run's messages are stored again when it goes on.
* `EngramChatMessageHistory.add_messages` adds only what follows the message that the middleware stored last.
* Thinking and a provider's own blocks are sent back only with calls of tools, while the agent's state has them.
  For Claude's cache, add LangChain's `AnthropicPromptCachingMiddleware`; `cache_markers` is for OpenAI.
"""

from datetime import datetime
from typing import Literal, TypedDict

from engram_client.owner_queries import FilesMode, RecallMode


class PromptOptions(TypedDict, total=False):
    """As in `Session.prompt`. The framework gives the format and the system prompt."""

    max_tokens: int
    cache_markers: bool | None
    memory_role: Literal["user", "system"] | None
    recall: RecallMode | None
    max_matches: int | None
    now: datetime | None
    today: bool | None
    profile: bool
    files: FilesMode | None


def check_prompt_options(options: PromptOptions) -> None:
    """Raise TypeError for an unknown option, which would otherwise fail only after the question is stored."""
    names = PromptOptions.__annotations__
    for name in options:
        if name not in names:
            raise TypeError(f"{name!r} is no option of this prompt; it takes {', '.join(names)}")
