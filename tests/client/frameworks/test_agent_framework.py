"""EngramHistoryProvider with the framework's real agent, and a model that says what the test wants."""

from collections.abc import AsyncIterator, Awaitable, Sequence
from typing import Any

import pytest

pytest.importorskip("agent_framework", reason="agent-framework-core is not installed: make frameworks")

from agent_framework import (
    Agent,
    BaseChatClient,
    ChatResponse,
    CompactionProvider,
    Content,
    FunctionInvocationLayer,
    Message,
    SlidingWindowStrategy,
    SummarizationStrategy,
    tool,
)

from engram_client import AsyncEngram, Engram, Session
from engram_client.agent_framework import EngramHistoryProvider
from engram_client.framework_messages import wrap_framework_message
from tests.client.frameworks.conversation import FACT, FOREIGN, LAST_PROMPT, LONG_TEXT, REPLY, TURNS
from tests.server_process import ServerProcess


@pytest.fixture
async def client(node: ServerProcess) -> AsyncIterator[AsyncEngram]:
    async with AsyncEngram(node.url) as client:
        yield client


class Model(FunctionInvocationLayer, BaseChatClient):
    """Calls a tool for a question, and tells how many messages it was given."""

    def _inner_get_response(
        self, *, messages: Sequence[Message], stream: bool, **_options: Any
    ) -> Awaitable[ChatResponse]:
        assert not stream

        async def respond() -> ChatResponse:
            if messages[-1].text.endswith("?"):
                call = Content.from_function_call(
                    call_id=f"c{len(messages)}", name="find", arguments='{"what": "boat"}'
                )
                return ChatResponse(messages=[Message("assistant", [call])])
            return ChatResponse(messages=[Message("assistant", [f"{len(messages)} messages"])])

        return respond()


@tool(approval_mode="never_require")
def find(what: str) -> str:
    """Find something."""
    return f"The {what} is at the lake."


async def test_agent_continues_with_its_history(client: AsyncEngram, session: Session, session_id: str) -> None:
    agent = Agent(Model(), tools=[find], context_providers=[EngramHistoryProvider(client, user_id="ann")])

    first = await agent.run("Where is my boat?", session=agent.create_session(session_id=session_id))
    second = await agent.run("Thanks!", session=agent.create_session(session_id=session_id))

    assert (first.text, second.text) == ("3 messages", "5 messages")
    assert [message.role for message in session.messages()] == [
        "user",
        "assistant",
        "tool",
        "assistant",
        "user",
        "assistant",
    ]
    assert session.view().user_id == "ann"
    assert "The boat is at the lake." in session.context("Where is the boat?").context


async def test_messages_come_back_equal(client: AsyncEngram, session: Session, session_id: str) -> None:
    provider = EngramHistoryProvider(client)
    messages = [
        Message("user", ["Look!", Content.from_data(b"png", media_type="image/png")], author_name="Ann"),
        Message("assistant", [Content.from_text_reasoning(text="Hm."), "Nice."], message_id="m1"),
    ]
    await provider.save_messages(session_id, messages)
    session.add("Hello.", role="assistant")

    loaded = await provider.get_messages(session_id)
    assert [each.to_dict() for each in loaded[:2]] == [each.to_dict() for each in messages]
    assert (loaded[2].role, loaded[2].text) == ("assistant", "Hello.")


async def test_unsupported_usage_is_rejected(client: AsyncEngram) -> None:
    with pytest.raises(ValueError, match="run the agent with a session"):
        await EngramHistoryProvider(client).get_messages(None)
    with pytest.raises(TypeError, match="an AsyncEngram, not an Engram"):
        EngramHistoryProvider(Engram())  # type: ignore[arg-type]


class RecordingChatClient(BaseChatClient):
    """Always gives the same reply, and keeps the texts of the last request."""

    prompt: Sequence[str] = ()
    reply = REPLY

    def _inner_get_response(self, *, messages: Sequence[Message], **_options: Any) -> Awaitable[ChatResponse]:
        self.prompt = [message.text for message in messages]

        async def respond() -> ChatResponse:
            return ChatResponse(messages=[Message("assistant", [self.reply])])

        return respond()


async def chat(providers: Sequence[Any], session_id: str, turns: Sequence[Any]) -> Sequence[str]:
    """Return what the model receives in the last turn."""
    model = RecordingChatClient()
    agent = Agent(model, context_providers=providers)
    session = agent.create_session(session_id=session_id)
    for turn in turns:
        await agent.run(turn, session=session)
    return model.prompt


async def history(provider: EngramHistoryProvider, session_id: str) -> list[str]:
    return [message.text for message in await provider.get_messages(session_id)]


async def test_twenty_turns_beside_an_audit_reach_the_model_once(client: AsyncEngram, session_id: str) -> None:
    main = EngramHistoryProvider(client, user_id="ann")
    audit = EngramHistoryProvider(client, user_id="ann", source_id="audit", load_messages=False)
    await chat([EngramHistoryProvider(client, user_id="ben")], f"{session_id} of ben", [FOREIGN])

    assert await chat([main, audit], session_id, TURNS) == LAST_PROMPT
    assert await history(audit, session_id) == [*LAST_PROMPT, REPLY]
    assert await history(EngramHistoryProvider(client, user_id="ann", source_id="other"), session_id) == []


async def test_a_source_keeps_the_history_that_an_earlier_version_wrote(client: AsyncEngram, session_id: str) -> None:
    earlier = wrap_framework_message("agent_framework", Message("user", [FACT]).to_dict(), role="user", text=FACT)
    await client.session(session_id).add_all([earlier])

    prompt = await chat([EngramHistoryProvider(client, source_id="memory")], session_id, ["One.", "Two."])

    assert prompt == [FACT, "One.", REPLY, "Two."]


async def test_a_transcript_that_is_sent_again_is_stored_once(client: AsyncEngram, session_id: str) -> None:
    provider = EngramHistoryProvider(client)
    transcript = [Message("assistant" if text == REPLY else "user", [text]) for text in LAST_PROMPT[:7]]

    await chat([provider], session_id, [transcript[:end] for end in (1, 3, 5, 7)])

    assert await history(provider, session_id) == LAST_PROMPT[:8]


async def test_a_turn_that_repeats_the_last_one_is_stored(client: AsyncEngram, session_id: str) -> None:
    assert await chat([EngramHistoryProvider(client)], session_id, ["Go on."] * 3) == ["Go on.", REPLY] * 2 + ["Go on."]


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize("summarizes", [False, True])
async def test_compaction_shortens_the_history_and_erases_nothing(
    client: AsyncEngram, session: Session, *, summarizes: bool, order: int
) -> None:
    summarizer = RecordingChatClient()
    summarizer.reply = "Boxes were packed."
    strategy = (
        SummarizationStrategy(client=summarizer, target_count=2, threshold=0)
        if summarizes
        else SlidingWindowStrategy(keep_last_groups=2)
    )
    providers = [EngramHistoryProvider(client), CompactionProvider(after_strategy=strategy, history_source_id="engram")]

    prompt = await chat(providers[::order], session.session_id, TURNS[:6])

    assert (summarizer.reply in prompt[0]) is summarizes
    assert prompt[summarizes:] == LAST_PROMPT[6:11]
    assert [message.content for message in session.messages() if message.role == "user"] == TURNS[:6]
    assert session.search("walnuts").results[0].text == FACT


async def test_a_long_message_comes_back_whole(client: AsyncEngram, session_id: str) -> None:
    assert await chat([EngramHistoryProvider(client)], session_id, [LONG_TEXT, "Why?"]) == [LONG_TEXT, REPLY, "Why?"]
