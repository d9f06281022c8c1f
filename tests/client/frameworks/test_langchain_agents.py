"""`EngramMiddleware` with LangChain's real agents and model clients."""

import subprocess
import sys
from contextlib import closing
from functools import partial
from types import FunctionType
from typing import ClassVar

import httpx2
import pytest

pytest.importorskip("langchain", reason="langchain is not installed: make frameworks")

from langchain.agents import create_agent
from langchain.agents.middleware import (
    HumanInTheLoopMiddleware,
    ModelRetryMiddleware,
    PIIMiddleware,
    after_agent,
    after_model,
    before_agent,
    before_model,
    wrap_model_call,
)
from langchain.agents.structured_output import ProviderStrategy, ToolStrategy
from langchain_anthropic import ChatAnthropic
from langchain_anthropic.middleware import AnthropicPromptCachingMiddleware
from langchain_core.messages import AIMessage, HumanMessage, SystemMessage, ToolMessage
from langchain_openai import ChatOpenAI
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import Command
from langsmith import tracing_context
from openai import BadRequestError

from engram_client import AsyncEngram, Engram
from engram_client.errors import ConflictError, UnavailableError
from engram_client.langchain import EngramChatMessageHistory
from engram_client.langchain_agents import EngramMiddleware
from tests.chat_apis.rules import drop_cache_markers
from tests.client.frameworks.look_ups import FACT, LOOK_UP, MISTAKES, OPTIONS, LookUpContract, WithFact
from tests.client.frameworks.working_model import (
    ANSWER,
    BLOCK,
    EVENING,
    SYSTEM,
    TASK,
    count_tokens,
    measure_cache_reads,
    plan_reads,
    read,
    serve_working_model,
)
from tests.client.habits import Relay
from tests.docs.pages import code_blocks
from tests.server_process import PROJECT, find_free_port

BUDGET = 2000
THREAD = {"configurable": {"thread_id": "1"}}

CLOSING = {"Connection": "close"}
"""LangChain keeps its HTTP clients for good, and their sockets would outlive a test."""

APIS = {
    "completions": (ChatOpenAI, {}),
    "responses": (ChatOpenAI, {"use_responses_api": True}),
    "claude": (ChatAnthropic, {}),
    "claude with standard blocks": (ChatAnthropic, {"output_version": "v1"}),
}


@pytest.fixture
def model():
    with serve_working_model() as model, tracing_context(enabled=False):
        yield model


@pytest.fixture(params=["no checkpointer", "checkpointer"])
def saver(request):
    return InMemorySaver() if request.param == "checkpointer" else None


def connect(model, api):
    kind, options = APIS[api]
    return kind(model="m", base_url=model.url, api_key="none", default_headers=CLOSING, **options)


def build(model, session, saver=None, *, api="completions", tools=(), before=(), after=(), **options):
    middleware = [*before, EngramMiddleware(session, **{"max_tokens": BUDGET} | options), *after]
    return create_agent(
        connect(model, api), [read, *tools], system_prompt=SYSTEM, middleware=middleware, checkpointer=saver
    )


def ask(agent, *messages, **options):
    return agent.invoke({"messages": list(messages)}, THREAD, **options)["messages"]


def list_texts(session):
    return [message.content for message in session.messages()]


def test_the_support_agent_of_the_manual_calls_its_own_tool_and_looks_up_an_earlier_ticket(model, node):
    model.plan = [[("track_order", {"order": 101})], [], [("search_memory", {"exact": "kettle"})]]
    program = code_blocks(PROJECT / "docs" / "agents.md", "python")
    environ = {
        "ENGRAM_URL": node.url,
        "OPENAI_BASE_URL": model.url,
        "OPENAI_API_KEY": "none",
        "PYTHONPATH": str(PROJECT / "client"),
    }

    printed = subprocess.check_output([sys.executable, "-c", program], env=environ, text=True, timeout=100)

    _, tracked, asked, looked_up = (request["input"][-1] for request in model.requests)
    assert printed.splitlines() == [ANSWER, ANSWER]
    assert tracked["output"] == "Order 101 is in Porto."
    assert "my kettle" in asked["content"]
    assert looked_up["type"] == "function_call_output"
    assert looked_up["output"].startswith("Found 1 matching message.")


def test_150_steps_and_a_second_run_keep_the_budget_with_three_requests_each(model, node, session):
    model.plan = plan_reads(150)
    sizes = []
    hooks = {"request": [lambda request: sizes.append(len(request.content))]}

    with httpx2.Client(event_hooks=hooks) as http, Engram(node.url, http=http) as client:
        first = ask(build(model, client.session(session.session_id)), TASK)
    second = ask(build(model, session), "continue")

    assert len(model.requests) == 152
    assert BUDGET / 2 < max(map(count_tokens, model.requests)) <= BUDGET
    assert all(TASK in text and read(page) in text for page, text in enumerate(model.texts[1:151]))
    assert TASK in model.texts[-1]
    assert ANSWER in model.texts[-1]
    assert EngramChatMessageHistory(session).messages == first + second
    assert len(sizes) == 3 * 152
    assert max(sizes) < 1.1 * max(sizes[:10])


@pytest.mark.parametrize("way", ["ainvoke", "stream", "astream"])
async def test_every_way_to_run_gets_the_prompt_and_stores_the_answer(way, model, session):
    model.plan = plan_reads(1, width=2)
    agent = build(model, session)

    if way == "ainvoke":
        await agent.ainvoke({"messages": [TASK]})
    elif way == "stream":
        list(agent.stream({"messages": [TASK]}, stream_mode="messages"))
    else:
        [each async for each in agent.astream({"messages": [TASK]}, stream_mode="messages")]

    assert list_texts(session) == [TASK, "", read(0), read(1), ANSWER]
    assert all(text.count(TASK) == text.count(BLOCK) == text.count(SYSTEM) == 1 for text in model.texts)


@pytest.mark.parametrize("api", APIS)
def test_calls_errors_and_thinking_reach_the_model_as_without_engram(api, model, session):
    plan = [*plan_reads(1, width=2), [("unknown", {})]]
    model.plan = list(plan)
    ask(build(model, session, api=api), TASK)
    first, _, last = model.requests
    model.requests.clear()
    model.plan = plan

    question = first.get("input", first.get("messages"))[-1]["content"]
    ask(create_agent(connect(model, api), [read], system_prompt=SYSTEM), {"role": "user", "content": question})

    assert drop_cache_markers(last) == drop_cache_markers(model.requests[-1])


@pytest.mark.parametrize("api", list(APIS)[1:])
def test_thinking_stays_valid_when_a_run_outgrows_its_budget(api, model, session):
    model.plan = plan_reads(12)
    caching = AnthropicPromptCachingMiddleware(unsupported_model_behavior="ignore")
    agent = build(model, session, InMemorySaver(), api=api, after=[caching])

    ask(agent, TASK)
    ask(agent, "continue")

    assert "thought 2" in model.texts[2]
    assert max(map(count_tokens, model.requests)) <= BUDGET


def test_equal_questions_and_answers_are_all_stored(model, session, saver):
    for _ in range(3):
        ask(build(model, session, saver), "go on")

    assert list_texts(session) == ["go on", ANSWER] * 3
    assert [(text.count("go on"), text.count(BLOCK)) for text in model.texts] == [(1, 1), (2, 1), (3, 1)]


@pytest.mark.parametrize("opening", [[], [SystemMessage("Be brief.", id="rules")]])
def test_a_front_end_may_send_the_whole_chat_without_ids(opening, model, session):
    model.plan = plan_reads(1)

    for turn in range(3):
        ask(build(model, session), *opening, *[("user", "go on"), ("assistant", ANSWER)] * turn, "go on")

    assert list_texts(session)[len(opening) :] == ["go on", "", read(0), ANSWER, *["go on", ANSWER] * 2]


def test_beside_the_chat_history_nothing_is_stored_twice(model, session):
    history = EngramChatMessageHistory(session)
    history.add_messages([HumanMessage("go on"), AIMessage(ANSWER), HumanMessage("go on")])

    ask(build(model, session), *history.messages)
    messages = ask(build(model, session), *history.messages, "go on")
    history.add_messages([*messages[-2:], HumanMessage("Thanks.")])

    assert list_texts(session) == [*["go on", ANSWER] * 3, "Thanks."]


def test_a_thread_from_before_the_middleware_is_stored(model, session):
    saver = InMemorySaver()
    ask(create_agent(connect(model, "completions"), checkpointer=saver), TASK)

    ask(build(model, session, saver), "continue")

    assert list_texts(session) == [TASK, ANSWER, "continue", ANSWER]


def test_retries_of_a_run_and_of_a_call_store_nothing_twice(model, session, saver):
    model.plan = [None, *plan_reads(1), None]
    with pytest.raises(BadRequestError):
        ask(build(model, session, saver), TASK)
    retry = ModelRetryMiddleware(initial_delay=0, retry_on=(BadRequestError,))

    build(model, session, saver, before=[retry]).invoke(None if saver else {"messages": [TASK]}, THREAD)

    assert list_texts(session) == [TASK, "", read(0), ANSWER]


def test_a_message_that_is_forgotten_in_mid_run_stays_away(model, session, saver):
    def forget() -> None:
        """Forget the last result."""
        session.pop()

    model.plan = [*plan_reads(1), [("forget", {})]]
    agent = build(model, session, saver, tools=[forget])

    ask(agent, TASK)
    ask(agent, "continue")

    assert [read(0) in text for text in model.texts] == [False, True, False, False]
    assert list_texts(session) == [TASK, "", "", "null", ANSWER, "continue", ANSWER]


@pytest.mark.parametrize("erase", ["clear", "delete"])
def test_a_checkpoint_does_not_bring_an_erased_chat_back(erase, model, session):
    agent = build(model, session, InMemorySaver())
    ask(agent, TASK)
    getattr(session, erase)()

    ask(agent, "Hello.")

    assert list_texts(session) == ["Hello.", ANSWER]


def test_what_other_middleware_redacts_or_edits_is_stored_so(model, session):
    model.plan = plan_reads(1)
    others = [PIIMiddleware("email"), HumanInTheLoopMiddleware({"read": True})]
    agent = build(model, session, InMemorySaver(), before=others)
    ask(agent, "Write to ann@example.com")
    edit = {"type": "edit", "edited_action": {"name": "read", "args": {"page": 7}}}

    agent.invoke(Command(resume={"decisions": [edit]}), THREAD)

    question, _, result, _ = list_texts(session)
    assert question == "Write to [REDACTED_EMAIL]"
    assert read(7) in result


def test_two_agents_of_a_graph_share_the_conversation(model, session):
    graph = StateGraph(MessagesState).add_sequence([(name, build(model, session)) for name in ("first", "second")])
    model.plan = [[], *plan_reads(1)]

    ask(graph.add_edge(START, "first").compile(), TASK)

    assert list_texts(session) == [TASK, ANSWER, "", read(0), ANSWER]


def test_a_call_that_cannot_be_parsed_is_answered_once(model, session):
    model.plan = [[("read", {"page": 0}), ("read", "{page")], *plan_reads(1)]

    messages = ask(build(model, session), TASK)
    ask(build(model, session), "continue")

    assert list_texts(session)[:-2] == [message.text for message in messages]
    assert "{page" in model.texts[-1]


@pytest.mark.parametrize("characters", [4, 1_200_000])
def test_a_picture_reaches_the_model(characters, model, session):
    picture = {"type": "image", "base64": "A" * characters, "mime_type": "image/png"}

    ask(build(model, session, max_tokens=8000), HumanMessage([TASK, picture], id="long" * 100))

    assert model.texts[0].count(f"data:image/png;base64,{picture['base64']}") == 1
    assert list_texts(session) == [TASK, ANSWER]


def test_a_result_beyond_the_limit_of_a_message_is_stored_whole(model, session):
    def dump() -> str:
        """Return all pages."""
        return read(0) * 1300

    model.plan = [[("dump", {})]]

    messages = ask(build(model, session, tools=[dump]), TASK)

    assert EngramChatMessageHistory(session).messages == messages
    assert count_tokens(model.requests[-1]) <= BUDGET


def test_one_agent_gives_each_user_only_their_own_memory(model, engram, session_id):
    ann = f"ann {session_id}"
    bob = f"bob {session_id}"
    engram.user(ann).add("My boat is called Otter.")
    agent = build(model, lambda runtime: engram.session(**runtime.context))

    for user in ann, bob:
        ask(agent, "What is my boat called?", context={"session_id": user, "user_id": user})
    with pytest.raises(ConflictError):
        ask(agent, "And hers?", context={"session_id": ann, "user_id": bob})

    assert ["Otter" in text for text in model.texts] == [True, False]


def test_cache_markers_come_with_their_option(model, session):
    ask(build(model, session, cache_markers=True), TASK)

    assert model.requests[0]["prompt_cache_options"] == {"mode": "explicit"}
    assert (model.texts[0].count(SYSTEM), model.texts[0].count("prompt_cache_breakpoint")) == (1, 2)


@pytest.mark.parametrize("steps", [0, 2])
@pytest.mark.parametrize(("place", "ttl"), [(None, None), ("before", "1h"), ("after", "5m"), ("after", "1h")])
def test_claude_reads_the_earlier_turns_and_steps_from_its_cache(place, ttl, steps, model, session):
    session.pin("Ann is the auditor.")
    caching = {place: [AnthropicPromptCachingMiddleware(ttl=ttl)]} if place else {}
    agent = build(model, session, api="claude", max_tokens=8000, **caching)

    for turn in range(5):
        model.plan = plan_reads(steps)
        ask(agent, f"Check book {turn}.")

    cached = measure_cache_reads(model.requests)
    assert cached[-1 - steps].count(ANSWER) >= 3
    assert cached[-1].count(read(0)) == (5 if steps else 0)
    assert ('"1h"' in model.texts[-1]) == (ttl == "1h")


def test_claudes_markers_leave_room_for_the_apps_own(model, session):
    rules = [{"type": "text", "text": f"Rule {each}.", "cache_control": {"type": "ephemeral"}} for each in range(3)]
    agent = create_agent(
        connect(model, "claude"), system_prompt=SystemMessage(rules), middleware=[EngramMiddleware(session)]
    )

    for turn in range(4):
        ask(agent, f"Check book {turn}.")

    assert model.requests[-1]["system"] == rules
    assert "book 1" in measure_cache_reads(model.requests)[-1]


def test_claudes_markers_can_be_turned_off_and_reach_no_other_model(model, session):
    switch = wrap_model_call(lambda request, handler: handler(request.override(model=connect(model, "completions"))))

    ask(build(model, session, api="claude", cache_markers=False), TASK)
    ask(build(model, session, api="claude", after=[switch]), TASK)

    assert "cache" not in "".join(model.texts)


CITED = {"title": "Lease", "citations": {"enabled": True}}
PASSAGES = [{"type": "text", "text": "Cats\nare allowed."}, {"type": "text", "text": "Dogs are not."}]
SEARCH_RESULT = {"type": "search_result", "source": "lease", "content": PASSAGES, **CITED}
ATTACHMENTS = {
    "claude": [
        {"type": "image", "file_id": "file_1"},
        {"type": "image", "source_type": "id", "id": "file_1"},
        {"type": "image", "source": {"type": "file", "file_id": "file_1"}},
        {"type": "image", "source": {"type": "base64", "media_type": "image/png", "data": "AAAA"}},
        {"type": "file", "url": "https://example.com/lease.pdf", **CITED},
        {"type": "text-plain", "text": "Cats are allowed.", "mime_type": "text/plain", **CITED},
        {"type": "document", "source": {"type": "url", "url": "https://example.com/lease.pdf"}},
        {"type": "document", "source": {"type": "base64", "media_type": "application/pdf", "data": "AAAA"}, **CITED},
        {"type": "document", "source": {"type": "text", "media_type": "text/plain", "data": "No dogs."}, **CITED},
        {"type": "document", "source": {"type": "content", "content": PASSAGES}, **CITED},
        SEARCH_RESULT,
    ],
    "responses": [
        {"type": "file", "file_id": "file_1"},
        {"type": "input_image", "file_id": "file_2"},
        {"type": "input_file", "file_url": "https://example.com/lease.pdf"},
    ],
}


@pytest.mark.parametrize(("api", "block"), [(api, each) for api, blocks in ATTACHMENTS.items() for each in blocks])
def test_an_attachment_reaches_the_model_as_without_engram_also_in_later_runs(api, block, model, session):
    content = [{"type": "text", "text": TASK}, block]
    ask(create_agent(connect(model, api)), HumanMessage(content))
    agent = create_agent(connect(model, api), middleware=[EngramMiddleware(session, today=False)])

    ask(agent, HumanMessage(content))
    ask(agent, "continue")

    plain, first, later = (drop_cache_markers(each.get("input", each.get("messages"))[0]) for each in model.requests)
    assert first == later == plain


def test_a_tools_search_result_keeps_its_citations(model, session):
    def search() -> list:
        """Search the lease."""
        return [SEARCH_RESULT]

    model.plan = [[("search", {})]]
    agent = build(model, session, api="claude", tools=[search])

    ask(agent, TASK)
    ask(agent, "continue")

    assert [each["messages"][2]["content"][0]["content"] for each in model.requests[1:]] == [[SEARCH_RESULT]] * 2


def test_a_long_document_is_searchable_and_keeps_the_budget(model, session):
    document = {"type": "text-plain", "text": "Otters are allowed. " + read(0) * 30, "mime_type": "text/plain"}

    ask(build(model, session, api="claude"), HumanMessage([document, TASK]))

    assert "Otters" in list_texts(session)[0]
    assert "Otters" in model.texts[0]
    assert count_tokens(model.requests[0]) <= BUDGET


@pytest.mark.parametrize("message_id", [None, "rules"])
@pytest.mark.parametrize("way", ["whole chat", "new messages", "checkpointer"])
def test_each_run_has_its_own_system_message(way, message_id, model, session):
    agent = build(model, session, InMemorySaver() if way == "checkpointer" else None)

    for turn in range(3):
        model.plan = plan_reads(1)
        chat = [("user", "go on"), ("assistant", ANSWER)] * turn if way == "whole chat" else []
        ask(agent, SystemMessage(f"Cart: {turn}", id=message_id), *chat, "go on")

    assert [each["messages"][0]["content"] for each in model.requests] == [
        f"{SYSTEM}\n\nCart: {at // 2}" for at in range(6)
    ]
    assert [model.texts[-1].count(text) for text in ("Cart", "go on", "system: ")] == [1, 3, 0]


def test_the_last_system_message_outlasts_runs_without_one_and_a_remark(model, session, saver):
    agent = build(model, session, saver)
    for turn in range(4):
        ask(agent, SystemMessage(f"Rules {turn}"), TASK)
    model.plan = plan_reads(26)
    ask(agent, "continue")

    ask(agent, SystemMessage("Ann has paid."), "And now?")

    assert {each["messages"][0]["content"] for each in model.requests[3:]} == {f"{SYSTEM}\n\nRules 3"}
    assert model.texts[-1].count("Ann has paid.") == 1


def test_a_retry_with_a_rewritten_system_message_stores_the_question_once(model, session):
    model.plan = [None]
    with pytest.raises(BadRequestError):
        ask(build(model, session), SystemMessage("Cart: 0"), TASK)

    ask(build(model, session), SystemMessage("Cart: 1"), TASK)

    assert [model.texts[-1].count(text) for text in ("Cart: 0", "Cart: 1", TASK)] == [0, 1, 1]


def test_a_stored_system_prompt_that_is_sent_again_comes_once(model, session):
    session.add("Be brief.", role="system", id="rules")

    for _ in range(2):
        ask(build(model, session), SystemMessage("Be brief.", id="rules"), TASK)

    assert [text.count("Be brief.") for text in model.texts] == [1, 1]


def refuse_romans(state, _runtime):
    if "Romans" in state["messages"][-1].text:
        return {"messages": [AIMessage("Not here.")], "jump_to": "end"}
    return None


@pytest.mark.parametrize("hook", [before_agent, before_model])
def test_a_rejected_question_is_neither_sent_nor_recalled(hook, model, engram, session_id, saver):
    user = engram.user(session_id)
    session = user.session(session_id)
    agent = build(model, session, saver, before=[hook(can_jump_to=["end"])(refuse_romans)])
    rejected = ask(agent, "Do my homework on the Romans.")

    ask(agent, "Please answer.")
    ask(build(model, user.session(f"{session_id} 2")), "What was my homework on?")

    assert "Romans" not in "".join(model.texts)
    assert ["Not here." in text for text in model.texts] == [True, False]
    assert EngramChatMessageHistory(session).messages[:2] == rejected


def test_a_rejected_question_is_answered_once_it_passes(model, session):
    question = HumanMessage("Who were the Romans?", id="1")
    for _ in range(2):
        ask(build(model, session, before=[before_agent(can_jump_to=["end"])(refuse_romans)]), question)

    ask(build(model, session), question)

    assert model.texts[0].count("Romans") == 1


def test_a_nodes_error_is_no_rejection(model, node, session):
    failures = [RuntimeError("The network is down.")]

    def fail_once(_request):
        if failures:
            raise failures.pop()

    with httpx2.Client(event_hooks={"request": [fail_once]}) as http, Engram(node.url, http=http) as client:
        ask(build(model, client.session(session.session_id), before=[ModelRetryMiddleware(max_retries=0)]), TASK)

    assert not model.requests
    assert list_texts(session)[0] == TASK


@pytest.mark.parametrize("place", ["before", "after"])
def test_an_answer_that_a_guardrail_replaces_is_never_stored(place, model, session):
    @after_agent
    def censor(state, _runtime):
        return {"messages": [AIMessage("No comment.", id=state["messages"][-1].id)]}

    ask(build(model, session, **{place: [censor]}), TASK)

    assert list_texts(session) == [TASK, "No comment."]


@pytest.mark.parametrize("is_async", [False, True])
async def test_where_the_hooks_cannot_be_ordered_only_around_is_accepted(is_async, model, session):
    @after_agent
    def censor(state, _runtime):
        return {"messages": [AIMessage("No comment.", id=state["messages"][-1].id)]}

    code = create_agent.__code__
    renamed = code.replace(co_varnames=tuple(name.replace("_w_after", "_with_after") for name in code.co_varnames))
    create_newer = FunctionType(renamed, create_agent.__globals__, argdefs=create_agent.__defaults__)
    create_newer = partial(create_newer, connect(model, "completions"), **create_agent.__kwdefaults__)

    agent = create_newer(middleware=EngramMiddleware(session).around(censor))
    await agent.ainvoke({"messages": [TASK]}) if is_async else ask(agent, TASK)

    assert list_texts(session) == [TASK, "No comment."]
    with pytest.raises(RuntimeError, match=r"memory\.around"):
        create_newer(middleware=[censor, EngramMiddleware(session)])


@pytest.mark.parametrize("hook", [before_agent, before_model, after_model, after_agent])
def test_what_a_guardrail_stops_with_an_error_does_not_return_from_a_checkpoint(hook, model, session, caplog):
    @hook
    def block(state, _runtime):
        if "Romans" in state["messages"][-1].text:
            raise PermissionError

    middleware = EngramMiddleware(session).around(block)
    agent = create_agent(connect(model, "completions"), middleware=middleware, checkpointer=InMemorySaver())
    model.answer = "Ask the Romans."
    with pytest.raises(PermissionError):
        ask(agent, "Who were the Romans?" if hook in {before_agent, before_model} else TASK)
    model.answer = ANSWER

    ask(agent, "Please answer.")
    ask(agent, "Thanks.")

    assert "Romans" not in str([model.texts, list_texts(session)])
    assert list_texts(session)[-4:] == ["Please answer.", ANSWER, "Thanks.", ANSWER]
    assert caplog.text.count("counts as rejected") == 1


def test_an_agent_that_takes_over_in_mid_turn_sees_no_empty_look_up(model, session):
    call = AIMessage("", tool_calls=[{"name": LOOK_UP[0], "args": LOOK_UP[1], "id": "c1"}])

    ask(build(model, session), TASK, call, ToolMessage("", tool_call_id="c1"))

    assert "not available" in model.requests[0]["messages"][-1]["content"]


@pytest.mark.parametrize("memory_tool", [False, True])
def test_earlier_middleware_may_pass_a_plain_function_as_a_tool(memory_tool, model, session):
    select = wrap_model_call(lambda request, handler: handler(request.override(tools=[read])))

    ask(build(model, session, before=[select], memory_tool=memory_tool), TASK)

    assert model.requests[0]["tools"][-1]["function"]["name"] == "read"


def test_each_run_has_the_time_zone_of_its_user(model, session):
    agent = build(model, session, now=EVENING, time_zone=lambda runtime: runtime.context)

    for zone in ("Asia/Tokyo", "America/Lima"):
        ask(agent, TASK, context=zone)

    assert ("2026-05-02" in model.texts[0], "2026-05-01" in model.texts[1]) == (True, True)


def test_a_node_that_is_down_stops_the_run(model):
    with Engram(f"http://127.0.0.1:{find_free_port()}", timeout_s=0.1) as client, pytest.raises(UnavailableError):
        ask(build(model, client.session("down")), TASK)

    assert not model.requests


def test_an_edit_is_set_aside_and_comes_back_when_the_app_returns_to_its_branch(model, session):
    history = ask(build(model, session), "Hello.")
    model.answer = "All pages are checked."
    branch = ask(build(model, session), *history, HumanMessage(TASK, id="1"))
    model.answer = ANSWER
    ask(build(model, session), *history, HumanMessage("Stop.", id="1"))
    assert list_texts(session)[2:] == ["Stop.", ANSWER]

    ask(build(model, session), *branch, "Thanks.")

    assert list_texts(session)[2:] == [TASK, "All pages are checked.", "Thanks.", ANSWER]


def test_a_long_history_is_stored_whole_and_an_early_edit_is_found(model, session):
    history = [(role, f"Line {number}.") for number, role in enumerate(["user", "assistant"] * 1100)]
    for question in "One.", "Two.":
        history = ask(build(model, session), *history, question)
    assert list_texts(session) == [each.text for each in history]

    ask(build(model, session), *history[:2100], HumanMessage("Edited.", id=history[2100].id))

    assert list_texts(session)[2099:] == ["Line 2099.", "Edited.", ANSWER]


def test_an_answer_that_could_not_be_stored_is_sent_first_without_on_error(model, node, session):
    with closing(Relay(node.url)) as relay, Engram(relay.url, timeout_s=0.5) as client:
        agent = build(model, client.session(session.session_id))
        model.meanwhile = lambda: relay.set("down")
        ask(agent, TASK)
        model.meanwhile = None
        relay.set("up")
        ask(agent, "Thanks.")

    assert list_texts(session) == [TASK, ANSWER, "Thanks.", ANSWER]


@pytest.mark.parametrize(
    ("metadata", "is_marked"),
    [
        ({"model_provider": "openai"}, True),
        ({"model_provider": "openai", "status": "incomplete"}, True),
        ({"model_provider": "anthropic", "stop_reason": "max_tokens"}, True),
        ({"finish_reason": "SAFETY"}, True),
        ({"model_provider": "anthropic", "stop_reason": "end_turn"}, False),
        ({}, False),
    ],
)
def test_an_answer_that_did_not_end_is_marked(metadata, is_marked, model, session):
    ask(build(model, session), "Dose?", AIMessage("Take 50", response_metadata=metadata), "Go on.")

    assert list_texts(session)[1] == "Take 50" + " [… stopped]" * is_marked


def test_a_checkpointer_catches_up_after_an_outage_but_not_with_a_rejected_question(model, node, session):
    errors = []
    guardrail = before_agent(can_jump_to=["end"])(refuse_romans)
    with closing(Relay(node.url)) as relay, Engram(relay.url) as client:
        chat = client.session(session.session_id)
        agent = build(model, chat, InMemorySaver(), before=[guardrail], on_error=errors.append)
        ask(agent, TASK)
        relay.set("down")
        ask(agent, "Do my homework on the Romans.")
        ask(agent, "Make it Saturday.")
        relay.set("up")

        ask(agent, "Thanks.")

    assert len(errors) == 2
    assert "Romans" not in str([model.texts, list_texts(session)])
    assert list_texts(session)[-5:] == ["Not here.", "Make it Saturday.", ANSWER, "Thanks.", ANSWER]


def test_what_middleware_redacts_only_in_the_request_is_never_stored(model, session, saver):
    @wrap_model_call
    def mask(request, handler):
        masked = [each.model_copy(update={"content": each.text.replace("1234", "####")}) for each in request.messages]
        return handler(request.override(messages=masked))

    agent = build(model, session, saver, before=[mask])
    for question in "My PIN is 1234.", "Thanks.":
        ask(agent, question)

    assert list_texts(session) == ["My PIN is ####.", ANSWER, "Thanks.", ANSWER]


def test_a_message_that_is_only_for_the_model_is_never_stored(model, session):
    @wrap_model_call
    def remind(request, handler):
        return handler(request.override(messages=[*request.messages, HumanMessage("Be quick.")]))

    with pytest.raises(ValueError, match="list that middleware after EngramMiddleware"):
        ask(build(model, session, before=[remind]), TASK)
    ask(build(model, session, after=[remind]), TASK)

    assert "Be quick." in model.texts[0]
    assert list_texts(session) == [TASK, ANSWER]


async def test_wrong_arguments_are_named(model, node, session):
    async with AsyncEngram(node.url) as client:
        with pytest.raises(TypeError, match="a session of an Engram, not of an AsyncEngram"):
            EngramMiddleware(client.session("ann"))
    with pytest.raises(TypeError, match="session is 'ann'"):
        EngramMiddleware("ann")
    with pytest.raises(TypeError, match="session is None"):
        ask(build(model, lambda runtime: runtime.context), TASK)
    with pytest.raises(TypeError, match="'system' is no option"):
        EngramMiddleware(session, system=SYSTEM)


@pytest.mark.parametrize("api", APIS)
class TestLookUps(LookUpContract):
    # ChatOpenAI itself fails at a list of arguments, for any tool.
    mistakes: ClassVar = {key: hint for key, hint in MISTAKES.items() if not key.startswith("[")}

    @pytest.fixture
    def answer(self, api, model, stored):
        saver = InMemorySaver()

        async def answer(question, *tools):
            messages = ask(build(model, stored, saver, api=api, tools=tools, **OPTIONS), question)
            return messages[-1].text, list(saver.list(THREAD))

        return answer


class TestLookUpsInOtherRuns(WithFact):
    @pytest.mark.parametrize("way", ["ainvoke", "stream", "astream"])
    async def test_every_way_to_run_looks_up_without_own_tools(self, way, model, stored):
        model.plan = [[(LOOK_UP[0], "boat")], [LOOK_UP]]
        agent = create_agent(connect(model, "completions"), middleware=[EngramMiddleware(stored, **OPTIONS)])

        if way == "ainvoke":
            await agent.ainvoke({"messages": [TASK]})
        elif way == "stream":
            list(agent.stream({"messages": [TASK]}, stream_mode="messages"))
        else:
            [each async for each in agent.astream({"messages": [TASK]}, stream_mode="messages")]
        ask(agent, "Say that again.")

        assert "no valid JSON" in model.texts[1]
        assert [FACT in text for text in model.texts] == [False, False, True, True]

    @pytest.mark.parametrize("strategy", [ToolStrategy, ProviderStrategy])
    def test_structured_output_follows_a_look_up(self, strategy, model, stored):
        schema = {"title": "Report", "type": "object", "properties": {"pages": {"type": "integer"}}}
        model.plan = [[LOOK_UP], [("Report", {"pages": 1})] if strategy is ToolStrategy else []]
        model.answer = '{"pages": 1}'
        memory = EngramMiddleware(stored, **OPTIONS)
        agent = create_agent(connect(model, "completions"), middleware=[memory], response_format=strategy(schema))

        result = agent.invoke({"messages": [TASK]})

        assert result["structured_response"] == {"pages": 1}
        assert FACT in model.texts[1]

    def test_a_look_up_survives_the_approval_of_another_call(self, model, stored):
        model.plan = [[LOOK_UP, ("read", {"page": 0})]]
        others = [HumanInTheLoopMiddleware({"read": True}), AnthropicPromptCachingMiddleware()]
        agent = build(model, stored, InMemorySaver(), api="claude", before=others, **OPTIONS)
        ask(agent, TASK)

        agent.invoke(Command(resume={"decisions": [{"type": "approve"}]}), THREAD)

        assert all(model.texts[1].count(text) == 1 for text in (FACT, read(0), "thought 1"))
