"""Messages that go into the next request to a model."""

from typing import Any


class Turn(dict[str, Any]):
    """One message in the form that a model's API takes: a dictionary, as the SDKs want it.

    Its fields can be read as attributes, too; one that the message does not have is None.
    """

    role: str
    content: str | list[dict[str, Any]] | None
    name: str | None
    tool_calls: list[dict[str, Any]] | None
    tool_call_id: str | None
    function_call: dict[str, Any] | None
    refusal: str | None
    audio: dict[str, Any] | None
    reasoning_content: str | None
    reasoning: str | None
    reasoning_details: list[dict[str, Any]] | None
    reasoning_items: list[dict[str, Any]] | None
    thinking: str | None
    thinking_blocks: list[dict[str, Any]] | None
    images: list[Any] | None
    tool_name: str | None
    provider_specific_fields: dict[str, Any] | None
    extra_content: dict[str, Any] | None

    def __getattr__(self, name: str) -> Any:
        if name in Turn.__annotations__:
            return self.get(name)
        raise AttributeError(f"a message has no field {name!r}")
