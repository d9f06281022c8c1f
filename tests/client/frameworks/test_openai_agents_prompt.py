"""`EngramSession.with_prompt` with the SDK's real runner and model clients."""

import asyncio
import json
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from operator import itemgetter

import httpx2
import pytest

pytest.importorskip("agents", reason="openai-agents is not installed: make frameworks")

from agents import (
    Agent,
    AgentHooks,
    GuardrailFunctionOutput,
    InputGuardrail,
    InputGuardrailTripwireTriggered,
    OpenAIChatCompletionsModel,
    OpenAIResponsesModel,
    OutputGuardrailTripwireTriggered,
    RunConfig,
    Runner,
    RunState,
    function_tool,
    handoff,
    output_guardrail,
)
from agents.extensions.handoff_filters import remove_all_tools
from openai import AsyncOpenAI, BadRequestError

from engram_client import AsyncEngram
from engram_client.errors import ConflictError, UnavailableError
from engram_client.openai_agents import EngramSession, with_memory_tool
from tests.client.frameworks.look_ups import FACT, LOOK_UP, OPTIONS, LookUpContract, WithFact, search_memory
from tests.client.frameworks.working_model import (
    ANSWER,
    BLOCK,
    EVENING,
    SYSTEM,
    TASK,
    count_tokens,
    plan_reads,
    read,
    serve_working_model,
)
from tests.server_process import find_free_port

QUIET = RunConfig(tracing_disabled=True)
BUDGET = 2000


@pytest.fixture
def model():
    with serve_working_model() as model:
        yield model


@pytest.fixture
async def openai(model):
    async with AsyncOpenAI(base_url=model.url, api_key="none") as client:
        yield client


@pytest.fixture
def agent(openai):
    return Agent("Checker", instructions=SYSTEM, model=OpenAIResponsesModel("m", openai), tools=[function_tool(read)])


@pytest.fixture
async def client(node):
    async with AsyncEngram(node.url) as client:
        yield client


@pytest.fixture
def chat(client, session_id):
    return EngramSession(session_id, client, user_id=session_id)


async def run_plainly(agent, text, chat, config=QUIET, **options):
    return await Runner.run(agent, text, max_turns=200, **chat.with_prompt(config, **{"max_tokens": BUDGET} | options))


async def run_streamed(agent, text, chat, **options):
    result = Runner.run_streamed(agent, text, **chat.with_prompt(QUIET, **{"max_tokens": BUDGET} | options))
    async for _ in result.stream_events():
        pass
    return result


both_ways = pytest.mark.parametrize("run", [run_plainly, run_streamed])


async def test_150_steps_and_a_second_run_keep_the_budget_with_two_requests_each(agent, model, node, chat):
    model.plan = plan_reads(150)
    sizes = []

    async def note_size(request):
        sizes.append(len(request.content))

    async with (
        httpx2.AsyncClient(event_hooks={"request": [note_size]}) as http,
        AsyncEngram(node.url, http=http) as client,
    ):
        first = await run_plainly(agent, TASK, EngramSession(chat.session_id, client, user_id=chat.session_id))
    second = await run_streamed(agent, "continue", chat)

    assert len(model.requests) == 152
    assert BUDGET / 2 < max(map(count_tokens, model.requests)) <= BUDGET
    assert all(TASK in text and read(page) in text for page, text in enumerate(model.texts[1:151]))
    assert TASK in model.texts[-1]
    assert ANSWER in model.texts[-1]
    assert await chat.get_items() == first.to_input_list() + second.to_input_list()
    assert len(sizes) == 2 * 152
    assert max(sizes) < 1.1 * max(sizes[:10])


@both_ways
@pytest.mark.parametrize("api", [OpenAIResponsesModel, OpenAIChatCompletionsModel])
async def test_parallel_calls_and_reasoning_reach_the_model_as_without_engram(run, api, agent, openai, model, chat):
    agent.model = api("deepseek", openai)
    field, start = ("input", 1) if api is OpenAIResponsesModel else ("messages", 2)
    model.plan = plan_reads(2, width=2)
    await Runner.run(agent, TASK, run_config=QUIET)
    expected = model.requests[-1]
    model.requests.clear()
    model.plan = plan_reads(2, width=2)

    result = await run(agent, TASK, chat)

    assert model.requests[-1][field][start:] == expected[field][start:]
    assert "thought 2" in model.texts[-1]
    assert all(text.count(TASK) == text.count(BLOCK) == text.count(SYSTEM) == 1 for text in model.texts)
    assert await chat.get_items() == result.to_input_list()


async def test_reasoning_stays_without_an_id_if_the_app_omits_it(agent, openai, model, chat):
    agent.model = OpenAIChatCompletionsModel("deepseek", openai)
    model.plan = plan_reads(1)

    await run_plainly(agent, TASK, chat, replace(QUIET, reasoning_item_id_policy="omit"))

    assert "thought 1" in model.texts[-1]


# `run_sync` shuts down the generators of a loop that it then uses again.
@pytest.mark.filterwarnings("ignore:asynchronous generator .* was scheduled after:ResourceWarning")
@pytest.mark.parametrize("memory_tool", [False, True])
def test_synchronous_runs_can_share_their_arguments(memory_tool, model, node, session):
    def run_twice():
        client = AsyncEngram(node.url)
        openai = AsyncOpenAI(base_url=model.url, api_key="none")
        arguments = EngramSession(session.session_id, client).with_prompt(QUIET, memory_tool=memory_tool)
        with asyncio.Runner() as loop:
            for _ in range(2):
                Runner.run_sync(Agent("Checker", model=OpenAIResponsesModel("m", openai)), TASK, **arguments)
            loop.run(client.aclose())
            loop.run(openai.close())

    model.plan = [[LOOK_UP]] if memory_tool else []

    with ThreadPoolExecutor() as pool:
        pool.submit(run_twice).result()

    assert [text.count(TASK) for text in model.texts] == ([1, 1, 2] if memory_tool else [1, 2])


@both_ways
async def test_equal_questions_continue_a_chat_of_the_plain_session(run, agent, model, chat, session):
    model.plan = plan_reads(1)
    await Runner.run(agent, "go on", session=chat, run_config=QUIET)

    await run(agent, "go on", chat)
    await run(agent, "go on", chat)

    assert [each.content for each in session.messages() if each.content] == [
        "go on",
        read(0),
        ANSWER,
        *["go on", ANSWER] * 2,
    ]
    assert [model.texts[-1].count(text) for text in ("go on", read(0), BLOCK)] == [3, 1, 1]


@both_ways
async def test_after_a_handoff_the_prompt_has_the_other_instructions(run, agent, model, chat):
    agent.handoffs = [agent.clone(name="clerk", instructions="You file pages.", handoffs=[])]
    model.plan = [[("transfer_to_clerk", {})], *plan_reads(1)]

    result = await run(agent, TASK, chat)

    assert [request["instructions"] for request in model.requests] == [SYSTEM, *["You file pages."] * 2]
    assert all(TASK in text and BLOCK in text for text in model.texts)
    assert await chat.get_items() == result.to_input_list()


@both_ways
async def test_an_agent_that_runs_as_a_tool_keeps_its_own_input(run, agent, model, chat):
    agent.tools = [*agent.tools, agent.clone().as_tool("ask", "Asks a clerk.")]
    model.plan = [*plan_reads(1), [("ask", {"input": TASK})], *plan_reads(1)]

    result = await run(agent, TASK, chat)

    assert [BLOCK in text for text in model.texts] == [True, True, False, False, True]
    assert await chat.get_items() == result.to_input_list()


@both_ways
@pytest.mark.parametrize("is_guarded", [False, True])
async def test_a_run_resumes_from_its_saved_state_after_an_approval(run, is_guarded, agent, model, chat):
    agent.tools = [function_tool(read, needs_approval=True)]
    if is_guarded:  # the SDK then holds items back
        agent.output_guardrails = [output_guardrail(lambda *_: GuardrailFunctionOutput(None, tripwire_triggered=False))]
    model.plan = plan_reads(1)
    state = await RunState.from_string(agent, (await run(agent, TASK, chat)).to_state().to_string())
    state.approve(state.get_interruptions()[0])

    await run(agent, state, chat)

    assert [model.texts[-1].count(text) for text in (TASK, read(0), "thought 1", BLOCK)] == [1] * 4
    assert len(await chat.get_items()) == 6


async def test_a_run_that_was_stopped_between_steps_resumes_with_the_prompt(agent, model, chat):
    @function_tool
    async def pause() -> str:
        stopped.cancel("after_turn")
        return "paused"

    agent.tools = [pause]
    model.plan = [[("pause", {})]]
    stopped = Runner.run_streamed(agent, TASK, **chat.with_prompt(QUIET))
    async for _ in stopped.stream_events():
        pass

    await run_plainly(agent, stopped.to_state(), chat)

    assert [BLOCK in text for text in model.texts] == [True, True]
    assert len(await chat.get_items()) == 6


@both_ways
async def test_a_message_that_is_forgotten_in_mid_run_stays_away(run, agent, model, chat):
    @function_tool
    async def forget() -> None:
        await chat.memory.pop()

    agent.tools.append(forget)
    model.plan = [*plan_reads(1), [("forget", {})]]

    await run(agent, TASK, chat)
    await run(agent, "continue", chat)

    assert [read(0) in text for text in model.texts] == [False, True, False, False]
    assert read(0) not in json.dumps(await chat.get_items())


async def test_writes_that_are_delivered_twice_are_stored_once(agent, model, node, chat):
    class Twice(httpx2.AsyncHTTPTransport):
        async def handle_async_request(self, request):
            await (await super().handle_async_request(request)).aread()
            return await super().handle_async_request(request)

    model.plan = plan_reads(2)

    async with httpx2.AsyncClient(transport=Twice()) as http, AsyncEngram(node.url, http=http) as client:
        result = await run_streamed(agent, TASK, EngramSession(chat.session_id, client, user_id=chat.session_id))

    assert await chat.get_items() == result.to_input_list()


@both_ways
async def test_each_user_has_only_their_own_memory(run, agent, model, client, chat, session_id):
    await client.user(session_id).add("My boat is called Otter.")
    bob = f"bob {session_id}"

    await run(agent, "What is my boat called?", chat)
    await run(agent, "What is my boat called?", EngramSession(bob, client, user_id=bob))
    with pytest.raises(ConflictError):
        await run(agent, "And hers?", EngramSession(session_id, client, user_id=bob))

    assert ["Otter" in text for text in model.texts] == [True, False]


def say(role, text):
    return {"role": role, "content": text}


@both_ways
async def test_each_run_has_its_own_developer_message(run, agent, model, chat):
    items = []
    for turn in range(3):
        rules = [] if turn else [say("system", "Be brief.")]
        result = await run(agent, [*rules, say("developer", f"Cart: {turn}"), say("user", TASK)], chat)
        items += result.to_input_list()

    assert [each["instructions"] for each in model.requests] == [
        f"{SYSTEM}\n\nBe brief.\n\nCart: {at}" for at in range(3)
    ]
    assert [model.texts[-1].count(text) for text in ("Cart", "system: ")] == [1, 0]
    assert await chat.get_items() == items


async def test_the_last_developer_message_outlasts_runs_without_one_and_a_remark(agent, model, chat):
    for turn in range(4):
        await run_plainly(agent, [say("developer", f"Rules {turn}"), say("user", TASK)], chat)
    model.plan = plan_reads(18)
    await run_plainly(agent, "continue", chat)

    await run_plainly(agent, [say("developer", "Ann has paid."), say("user", "And now?")], chat)

    assert {each["instructions"] for each in model.requests[3:]} == {f"{SYSTEM}\n\nRules 3"}
    assert model.texts[-1].count("Ann has paid.") == 1


async def test_a_resumed_run_keeps_its_developer_message(agent, model, chat):
    agent.tools = [function_tool(read, needs_approval=True)]
    model.plan = plan_reads(1)
    state = (await run_plainly(agent, [say("developer", "Cart: 0"), say("user", TASK)], chat)).to_state()
    state.approve(state.get_interruptions()[0])

    await run_plainly(agent, state, chat)

    assert model.requests[-1]["instructions"] == f"{SYSTEM}\n\nCart: 0"


HOMEWORK = "Do my homework on the Romans."


def refuse_romans(_context, _agent, items):
    return GuardrailFunctionOutput(None, "Romans" in str(items[-1]))


@both_ways
@pytest.mark.parametrize("timing", ["blocking", "parallel", "after the model"])
async def test_rejected_input_is_neither_sent_nor_recalled(run, timing, agent, model, client, chat, session_id):
    answered = asyncio.Event()

    class Hooks(AgentHooks):
        async def on_llm_end(self, *_):
            answered.set()

    async def check(*arguments):
        if timing == "after the model":
            await answered.wait()
        return refuse_romans(*arguments)

    agent.hooks = Hooks()
    agent.input_guardrails = [InputGuardrail(check, run_in_parallel=timing != "blocking")] * 2
    with pytest.raises(InputGuardrailTripwireTriggered):
        await run(agent, HOMEWORK, chat)

    await run(agent, "What was my homework on?", EngramSession(f"{session_id} 2", client, user_id=session_id))
    result = await run(agent, "Please answer.", chat)

    assert ["Romans" in text for text in model.texts] == [True] * (timing == "after the model") + [False, False]
    assert [each.guardrail for each in result.input_guardrail_results] == agent.input_guardrails


@both_ways
async def test_an_app_that_pops_rejected_input_loses_nothing_else(run, agent, chat):
    agent.input_guardrails = [InputGuardrail(refuse_romans)]
    first = await run(agent, TASK, chat)
    with pytest.raises(InputGuardrailTripwireTriggered):
        await run(agent, HOMEWORK, chat)

    await chat.pop_item()

    assert await chat.get_items() == first.to_input_list()


@both_ways
async def test_the_input_of_a_failed_run_outlasts_a_rejection(run, agent, model, chat):
    agent.input_guardrails = [InputGuardrail(refuse_romans)]
    model.plan = [None]
    with pytest.raises(BadRequestError):
        await run(agent, TASK, chat)
    with pytest.raises(InputGuardrailTripwireTriggered):
        await run(agent, HOMEWORK, chat)

    await run(agent, "Please answer.", chat)

    assert [text in model.texts[-1] for text in (TASK, HOMEWORK)] == [True, False]


@both_ways
async def test_input_whose_guardrail_crashed_is_checked_in_the_next_run(run, agent, model, chat):
    await chat.add_items([say("user", "The app's note on the Romans.")])
    agent.input_guardrails = [InputGuardrail(lambda *_: 1 / 0, run_in_parallel=False)]
    with pytest.raises(ZeroDivisionError):
        await run_plainly(agent, HOMEWORK, chat)
    agent.input_guardrails = [InputGuardrail(refuse_romans)]

    with pytest.raises(InputGuardrailTripwireTriggered):
        await run(agent, TASK, chat)

    assert not model.requests
    assert [item["content"] for item in await chat.get_items()] == ["The app's note on the Romans.", TASK]


async def test_rejected_input_that_cannot_be_erased_is_rejected_again(agent, model, node, session_id, caplog):
    class NoErasure(httpx2.AsyncHTTPTransport):
        async def handle_async_request(self, request):
            if request.method == "DELETE":
                raise httpx2.ConnectError("The network is down.")
            return await super().handle_async_request(request)

    config = replace(QUIET, input_guardrails=[InputGuardrail(refuse_romans)])

    async with httpx2.AsyncClient(transport=NoErasure()) as http, AsyncEngram(node.url, http=http) as client:
        for text in HOMEWORK, "Please answer.":
            with pytest.raises(InputGuardrailTripwireTriggered):
                await run_plainly(agent, text, EngramSession(session_id, client), config)

    assert not model.requests
    assert "may still have input that 'refuse_romans' rejected" in caplog.text


async def test_the_guardrail_of_an_agent_that_runs_as_a_tool_erases_nothing(agent, model, chat):
    agent.tools = [
        agent.clone(
            input_guardrails=[InputGuardrail(lambda *_: GuardrailFunctionOutput(None, tripwire_triggered=True))]
        ).as_tool("ask", "Asks.")
    ]
    model.plan = [[("ask", {"input": HOMEWORK})]]

    await run_plainly(agent, TASK, chat)

    assert (await chat.get_items())[0]["content"] == TASK


def join_guardrails_otherwise(arguments):
    """Return the arguments as a runner would use them that joins the lists of guardrails without `+`."""
    config = arguments["run_config"]
    return {**arguments, "run_config": replace(config, input_guardrails=list(config.input_guardrails))}


@pytest.mark.parametrize("is_parallel", [False, True])
async def test_the_guardrails_of_a_config_need_nothing_of_the_runners_code(is_parallel, agent, chat):
    config = replace(QUIET, input_guardrails=[InputGuardrail(refuse_romans, run_in_parallel=is_parallel)])

    with pytest.raises(InputGuardrailTripwireTriggered):
        await Runner.run(agent, HOMEWORK, **join_guardrails_otherwise(chat.with_prompt(config)))

    assert "Romans" not in str(await chat.get_items())


@pytest.mark.parametrize("is_parallel", [False, True])
async def test_an_agents_guardrails_that_cannot_be_watched_stop_the_run(is_parallel, agent, model, chat, caplog):
    agent.input_guardrails = [InputGuardrail(refuse_romans, run_in_parallel=is_parallel)]

    with pytest.raises(RuntimeError, match="cannot see"):
        await Runner.run(agent, TASK, **join_guardrails_otherwise(chat.with_prompt(QUIET)))
    with pytest.raises((RuntimeError, InputGuardrailTripwireTriggered)):
        await Runner.run(agent, HOMEWORK, **join_guardrails_otherwise(chat.with_prompt(QUIET)))

    assert sum(record.name == "engram_client" for record in caplog.records) == 2
    assert not model.requests


@both_ways
async def test_an_answer_that_a_guardrail_rejects_is_not_stored(run, agent, chat):
    agent.output_guardrails = [output_guardrail(lambda *_: GuardrailFunctionOutput(None, tripwire_triggered=True))]

    with pytest.raises(OutputGuardrailTripwireTriggered):
        await run(agent, TASK, chat)

    assert ANSWER not in str(await chat.get_items())


async def test_a_run_has_the_time_zone_of_its_user(agent, model, chat):
    await Runner.run(
        agent,
        TASK,
        context={"zone": "Asia/Tokyo"},
        **chat.with_prompt(QUIET, now=EVENING, time_zone=itemgetter("zone")),
    )

    assert "2026-05-02" in model.texts[0]


async def test_a_run_reads_the_teams_of_its_user(agent, model, chat, engram, session_id):
    engram.user(team := f"{session_id}-team").pin("Releases need two reviewers.")

    await Runner.run(agent, TASK, context={"teams": [team]}, **chat.with_prompt(QUIET, shared=itemgetter("teams")))

    assert f"(in {team}) Releases" in model.texts[0]


async def test_cache_markers_come_with_their_option(agent, model, chat):
    await run_plainly(agent, TASK, chat, cache_markers=True)

    assert model.requests[0]["prompt_cache_options"] == {"mode": "explicit"}
    assert (model.texts[0].count(SYSTEM), model.texts[0].count("prompt_cache_breakpoint")) == (1, 2)


@both_ways
async def test_a_node_that_is_down_stops_the_run(run, agent, model):
    async with AsyncEngram(f"http://127.0.0.1:{find_free_port()}", timeout_s=0.1) as client:
        with pytest.raises(UnavailableError):
            await run(agent, TASK, EngramSession("down", client))

    assert not model.requests


async def test_what_the_prompt_would_undo_is_refused(agent, chat):
    agent.handoffs = [handoff(Agent("clerk"), input_filter=remove_all_tools)]

    with pytest.raises(ValueError, match="the handoff to 'clerk' filters"):
        await run_plainly(agent, TASK, chat)
    with pytest.raises(ValueError, match="run_config has call_model_input_filter"):
        chat.with_prompt(RunConfig(call_model_input_filter=lambda call: call.model_data))


async def test_wrong_arguments_are_named(chat):
    with pytest.raises(TypeError, match="'budget' is no option of this prompt; it takes max_tokens"):
        chat.with_prompt(budget=100)
    with pytest.raises(TypeError, match="run_config is 100; it takes a RunConfig"):
        chat.with_prompt(100)


@both_ways
@pytest.mark.parametrize("api", ["responses", "completions"])
class TestLookUps(LookUpContract):
    @pytest.fixture
    def answer(self, run, api, agent, openai, chat):
        if api == "completions":
            agent.model = OpenAIChatCompletionsModel("m", openai)

        async def answer(question, *tools):
            agent.tools += map(function_tool, tools)
            result = await run(agent, question, chat, **OPTIONS)
            return result.final_output, result.to_state().to_string()

        return answer


@both_ways
class TestLookUpsInOtherRuns(WithFact):
    @pytest.mark.parametrize("is_parallel", [False, True])
    async def test_the_tool_and_its_results_follow_a_handoff(self, is_parallel, run, agent, model, chat):
        front = Agent("Front", model=agent.model, handoffs=[agent])
        transfer = ("transfer_to_checker", {})
        model.plan = [[LOOK_UP, transfer]] if is_parallel else [[transfer], [LOOK_UP]]

        result = await run(front, TASK, chat, **OPTIONS)

        assert result.last_agent is agent
        assert FACT in model.texts[-1]
        assert (len(front.tools), len(agent.tools)) == (0, 1)

    async def test_an_agent_that_runs_as_a_tool_has_no_look_ups(self, run, agent, model, chat):
        boss = Agent("Boss", model=agent.model, tools=[agent.as_tool("check", "Checks.")])
        model.plan = [[LOOK_UP, ("check", {"input": "Page 1."})]]

        await run(boss, TASK, chat, **OPTIONS)

        assert [len(request["tools"]) for request in model.requests] == [2, 1, 2]
        assert [FACT in text for text in model.texts] == [False, False, True]

    @pytest.mark.parametrize("is_saved", [False, True])
    @pytest.mark.parametrize("is_guarded", [False, True])
    async def test_a_look_up_survives_the_approval_of_another_call(self, is_guarded, is_saved, run, agent, model, chat):
        agent.tools = [function_tool(read, needs_approval=True)]
        if is_guarded:
            agent.output_guardrails = [
                output_guardrail(lambda *_: GuardrailFunctionOutput(None, tripwire_triggered=False))
            ]
        model.plan = [[(LOOK_UP[0], {"exact": "car"})], [LOOK_UP, ("read", {"page": 0})]]
        state = (await run(agent, TASK, chat, **OPTIONS)).to_state()
        if is_saved:
            state = await RunState.from_string(agent, state.to_string())
        state.approve(state.get_interruptions()[0])

        await run(agent, state, chat, **OPTIONS)

        assert all(model.texts[2].count(text) == 1 for text in (FACT, read(0), "thought 2"))

    async def test_an_agent_that_stops_at_any_tool_is_refused(self, run, agent, chat):
        agent.tool_use_behavior = "stop_on_first_tool"

        with pytest.raises(ValueError, match="StopAtTools"):
            await run(agent, TASK, chat, **OPTIONS)


class TestTheToolOfAnAgent(WithFact):
    @pytest.fixture
    def searcher(self, agent):
        return agent.clone(name="Searcher", tools=with_memory_tool(agent.tools))

    async def test_it_needs_no_call_stack_and_survives_its_limit(self, agent, searcher, model, chat):
        arguments = chat.with_prompt(QUIET, **OPTIONS)
        build_input = arguments["run_config"].call_model_input_filter

        async def build_in_another_task(call):
            [model_input] = await asyncio.gather(build_input(call))
            return model_input

        arguments["run_config"].call_model_input_filter = build_in_another_task
        model.plan = [[LOOK_UP]] * 8

        result = await Runner.run(searcher, TASK, **arguments)

        assert (result.final_output, FACT in model.texts[-1]) == (ANSWER, True)
        with pytest.raises(RuntimeError, match="with_memory_tool"):
            await Runner.run(agent, TASK, **arguments)

    @both_ways
    async def test_an_agent_without_it_sees_no_empty_result_after_a_handoff(self, run, agent, searcher, model, chat):
        searcher.handoffs = [agent]
        model.plan = [[LOOK_UP], [("transfer_to_checker", {})]]

        await run(searcher, TASK, chat, recall="strict", profile=False)

        assert [FACT in text for text in model.texts] == [False, True, False]
        assert "not available" in model.texts[-1]

    async def test_outside_a_prompt_it_does_not_pretend_to_have_searched(self, agent, searcher, model, chat):
        agent.tools = [searcher.as_tool("ask", "Asks.")]
        model.plan = [[LOOK_UP], [], [("ask", {"input": TASK})], [LOOK_UP]]

        await Runner.run(searcher, TASK, run_config=QUIET)
        await run_plainly(agent, TASK, chat)

        assert ["not available" in text for text in model.texts] == [False, True, False, False, True, False]

    async def test_contradictions_are_refused(self, searcher, chat):
        with pytest.raises(ValueError, match="memory_tool is False, but agent 'Searcher'"):
            await run_plainly(searcher, TASK, chat, memory_tool=False)
        with pytest.raises(ValueError, match="rename yours"):
            with_memory_tool([function_tool(search_memory)])
