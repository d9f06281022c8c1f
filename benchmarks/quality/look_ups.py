"""The loop of an app that offers `search_memory`: get the prompt, call the model, and store its calls, until it answers."""

from collections.abc import Callable, Mapping
from datetime import datetime
from http import HTTPStatus
from typing import Any, Final
from urllib.error import HTTPError

from benchmarks.quality.results import LookUps
from benchmarks.quality.tool_calls import Reply
from benchmarks.recall.prompt_client import PromptClient
from engram.inference.chat import ChatError

TOOL_NAME: Final = "search_memory"

type Completer = Callable[[Mapping[str, Any]], Reply]
"""Calls a model with the `arguments` of a prompt."""


class LookUpLoop:
    """Asks one question in a new chat of a user. `look_ups` has what happened, also after a failure."""

    def __init__(self, client: PromptClient, user_id: str, now: datetime, system: str, recall: str) -> None:
        self.look_ups = LookUps()
        self._client, self._user_id, self._now, self._options = (
            client,
            user_id,
            now,
            {"system": system, "recall": recall},
        )

    def answer(self, question: str, complete: Completer) -> str:
        """Return the model's answer. The node's limit of look-ups ends the loop.

        Raises:
            ChatError: The model gives none, or calls a tool that it is not offered.
        """
        with self._client.open_chat(self._user_id, self._now, [{"role": "user", "content": question}]) as session_id:
            while True:
                response, _ = self._client.fetch_prompt(session_id, self._now, memory_tool=True, **self._options)
                arguments = response["arguments"]
                self.look_ups.messages = arguments["messages"]
                self.look_ups.prompt_tokens.append(response["tokens"])
                reply = complete(arguments)
                if not reply.tool_names:
                    return reply.text
                is_offered = "tools" in arguments and arguments.get("tool_choice") != "none"
                if not is_offered or set(reply.tool_names) != {TOOL_NAME}:
                    raise ChatError("the model called a tool that it was not offered", permanent=False, kind="useless")
                self.look_ups.calls += len(reply.tool_names)
                self._store(session_id, reply)

    def _store(self, session_id: str, reply: Reply) -> None:
        try:
            self._client.write(session_id, self._user_id, self._now, [{"role": "assistant", **reply.message}])
        except HTTPError as error:
            if error.code not in {HTTPStatus.BAD_REQUEST, HTTPStatus.UNPROCESSABLE_ENTITY}:
                raise
            with error:
                raise ChatError(f"the node refused the reply: {error.read().decode()}", permanent=True) from None
