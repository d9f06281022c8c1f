"""Transcripts and refusals are listed, recalled, and given to every model. Texts are model-written."""

import json
from collections.abc import Iterator
from typing import Any

import pytest
from openai.types.realtime import (
    RealtimeConversationItemAssistantMessage,
    RealtimeConversationItemFunctionCall,
    RealtimeConversationItemFunctionCallOutput,
    RealtimeConversationItemUserMessage,
)

from engram_client import User
from tests.chat_apis.sdks import Sdks, count_text_tokens
from tests.chat_apis.server import ModelServer
from tests.chat_formats.sdk_messages import MESSAGE_TYPES, WORDS, list_examples

FORMATS = ("openai", "responses", "anthropic")
QUESTION = {"role": "user", "content": "Which boiler is it?"}
PICTURE = {"type": "input_image", "image_url": "data:image/png;base64,iVBORw0KGgoA"}

SPOKEN_PLACES = {
    *(f"{sound}.{field}" for sound in ("input_audio", "output_audio", "audio") for field in ("transcript", "text")),
    *("message.audio.transcript", "message.refusal", "refusal.refusal", "refusal.explanation"),
}
EXAMPLES = [
    pytest.param(each.value, id=f"{api}-{each.value['role']}-{each.place}")
    for api in MESSAGE_TYPES
    for each in list_examples(api)
    if each.place in SPOKEN_PLACES or (api in {"realtime", "live"} and each.place.endswith("text.text"))
]


@pytest.fixture(scope="module")
def sdks() -> Iterator[Sdks]:
    with ModelServer() as server, Sdks(server.url) as clients:
        yield clients


def hear(*parts: dict, **fields: Any) -> RealtimeConversationItemUserMessage:
    return RealtimeConversationItemUserMessage(type="message", role="user", content=parts, **fields)


def speak(transcript: str | None, **fields: Any) -> RealtimeConversationItemAssistantMessage:
    parts = [{"type": "output_audio", "transcript": transcript}]
    return RealtimeConversationItemAssistantMessage(type="message", role="assistant", content=parts, **fields)


def sound(transcript: str | None) -> dict:
    return {"type": "input_audio", "audio": "UklGRg==", "transcript": transcript}


def send_prompts(sdks: Sdks, user: User, **options: Any) -> list[str]:
    """Return the prompt of each format as JSON, after its API has taken it."""
    prompts = {api: user.prompt(api, today=False, **options) for api in FORMATS}
    for api, prompt in prompts.items():
        sdks.send(api, prompt)
        assert count_text_tokens(prompt) <= prompt.context.tokens <= prompt.context.max_tokens
    return [json.dumps(dict(prompt), ensure_ascii=False) for prompt in prompts.values()]


@pytest.mark.parametrize("message", EXAMPLES)
def test_words_of_each_sdk_type_are_listed_recalled_and_sent(sdks: Sdks, user: User, message: dict) -> None:
    message_id = {"id": "msg_1"} if "id" in message else {}
    user.add_all([("user", "Listen."), message | message_id, QUESTION])

    prompts = send_prompts(sdks, user)

    assert [prompt.count(WORDS) for prompt in prompts] == [1, 1, 1]
    assert [each.content for each in user.messages() if "Vaillant" in each.content] == [WORDS]
    assert [hit.text for hit in user.search("Vaillant", top_k=1)] == [WORDS]


@pytest.mark.parametrize("marks", [{"object": "realtime.item"}, {"id": "item_{}"}], ids=["object", "id"])
def test_a_call_with_tools_and_pictures_suits_every_api(sdks: Sdks, user: User, marks: dict) -> None:
    def mark(number: int) -> dict:
        return {"status": "completed", **{key: value.format(number) for key, value in marks.items()}}

    call = {"type": "function_call", "name": "look_up", "arguments": "{}", "call_id": "call_1"}
    result = {"type": "function_call_output", "call_id": "call_1", "output": "serviced in May"}
    user.add_all([hear(sound("What is this?"), PICTURE, {"type": "input_text", "text": "Model 7"}, **mark(1))])
    user.add_all([{"type": "mcp_list_tools", "server_label": "manuals", "tools": [], **mark(5)}])
    user.add_all([speak("One moment.", **mark(2)), RealtimeConversationItemFunctionCall(**call, **mark(3))])
    user.add_all([RealtimeConversationItemFunctionCallOutput(**result, **mark(4))])

    prompts = send_prompts(sdks, user)

    for words in ("What is this?\\nModel 7", "iVBORw0KGgoA", "One moment.", "look_up", "serviced in May"):
        assert [prompt.count(words) for prompt in prompts] == [1, 1, 1], words
    assert not any(word in prompt for prompt in prompts for word in ("item_", "realtime", "audio", "mcp"))


@pytest.mark.parametrize("max_tokens", [120, 400, 1500])
def test_long_transcripts_are_cut_to_the_budget(sdks: Sdks, user: User, max_tokens: int) -> None:
    speech = "First the valve. " + "Then we waited for the plumber. " * 400 + "Last the pump."
    reply = {"role": "assistant", "content": None, "audio": {"id": "audio_1", "transcript": speech}}
    user.add_all([hear(sound(speech)), reply, hear(sound(speech), PICTURE)])

    prompts = send_prompts(sdks, user, max_tokens=max_tokens)

    assert all("First the valve." in prompt and "Last the pump." in prompt for prompt in prompts)


def test_a_sound_without_words_goes_only_to_the_api_that_takes_it(sdks: Sdks, user: User) -> None:
    for_chat = {"type": "input_audio", "input_audio": {"data": "Q2hhdA==", "format": "wav"}}
    for_responses = {"type": "input_audio", "file_id": "file_7", "format": {"type": "audio/wav"}}
    for part in (for_chat, for_responses):
        user.add_all([{"type": "message", "role": "user", "content": [part]}, ("assistant", "I see.")])
    user.add_all([hear({"type": "input_text", "text": "Listen."}, sound(None)), speak(None), QUESTION])

    prompts = send_prompts(sdks, user)

    found = [[word for word in ("Q2hhdA==", "file_7", "UklGRg==", "Listen.") if word in each] for each in prompts]
    assert found == [["Q2hhdA==", "Listen."], ["file_7", "Listen."], ["Listen."]]


def test_the_visible_chat_has_words_and_sound(user: User, session_id: str) -> None:
    chat = user.session(session_id)
    chat.add_all([hear(sound("Hello?")), speak("Good morning.")])

    heard, spoken = chat.messages(visible=True).all()

    assert (heard.content, spoken.content) == ("Hello?", "Good morning.")
    assert heard.original["content"] == [sound("Hello?")]


def test_a_spoken_secret_is_masked_where_it_is_recalled(user: User, session_id: str) -> None:
    user.session(session_id).add_all([hear(sound("The boiler portal password is Zq7!vaillant92."))])
    user.add("Is the boiler due for a service?")

    prompt = json.dumps(dict(user.prompt()))

    assert "boiler portal password" in prompt
    assert "Zq7!vaillant92" not in prompt


def test_explain_names_the_messages_without_text(user: User, session_id: str) -> None:
    call = {"type": "function_call", "name": "look_up", "arguments": "{}", "call_id": "call_1"}
    steps = [call, {"type": "function_call_output", "call_id": "call_1", "output": ""}]
    chat = user.session(session_id)
    chat.add_all([hear(sound(None), id="m1"), *steps, speak(None, id="m2"), hear(sound("Hello?"))])
    before = user.add("Which boiler do I have?")
    chat.add_all([hear(PICTURE, id="m3")])

    found = user.context("boiler", explain=True).explain.without_text
    earlier = user.prompt(explain=True, as_of=before.index).context.explain.without_text
    chat.delete()

    assert (found.count, [each.id for each in found.latest]) == (3, ["m3", "m2", "m1"])
    assert (earlier.count, {each.session_id for each in earlier.latest}) == (2, {session_id})
    assert user.prompt(explain=True).context.explain.without_text is None


def test_an_assistants_name_is_no_field(user: User) -> None:
    reply = {"role": "assistant", "name": "Max", "content": "Hello."}
    user.add_all([QUESTION | {"name": "Ann"}, reply, QUESTION, reply | {"refusal": "No more."}, QUESTION])

    messages = user.prompt()["messages"]

    assert [each.get("name") for each in messages] == ["Ann", None, None, None, None]
