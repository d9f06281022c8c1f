// `withMemory` continues the chats that `engramMemory`, `engramHistory` and `EngramSession` of release 0.8.0 have stored.
import "./only_loopback.mjs";
import assert from "node:assert/strict";
import { test } from "node:test";
import { ChatAnthropic } from "@langchain/anthropic";
import { Agent, OpenAIResponsesModel, run } from "@openai/agents";
import { generateText } from "ai";
import { withMemory as withModelMemory } from "engram-js/ai-sdk";
import { withMemory as withAgentMemory } from "engram-js/langchain";
import { withMemory as withRunMemory } from "engram-js/openai-agents";
import * as langchain from "langchain";
import OpenAI from "openai";
import { claudeReply, openChat, recordRequests } from "./chats.mjs";
import { scriptModel } from "./scripted_model.mjs";

const [QUESTION, RESULT, ANSWER, NEXT] = ["Where is my boat?", "Berth 12.", "By the lake.", "Is that far?"];
const TOOL_CALLS = [{ id: "c1", type: "function", function: { name: "find", arguments: "{}" } }];

/** One turn with a tool, in the format of Chat Completions. */
const TURN = [
  { role: "user", content: QUESTION },
  { role: "assistant", content: null, tool_calls: TOOL_CALLS },
  { role: "tool", tool_call_id: "c1", content: RESULT },
  { role: "assistant", content: ANSWER },
];

const carry = (field, value, message) => ({ ...message, [field]: value, data: { carries: field } });

const AI_SDK_MESSAGES = [
  TURN[0],
  { role: "assistant", content: [{ type: "tool-call", toolCallId: "c1", toolName: "find", input: {} }] },
  {
    role: "tool",
    content: [{ type: "tool-result", toolCallId: "c1", toolName: "find", output: { type: "text", value: RESULT } }],
  },
  TURN[3],
];

const LANGCHAIN_MESSAGES = [
  { type: "human", content: QUESTION },
  { type: "ai", content: "", id: "run-1", tool_calls: [{ id: "c1", name: "find", args: {} }], invalid_tool_calls: [] },
  { type: "tool", content: RESULT, tool_call_id: "c1" },
  { type: "ai", content: ANSWER, id: "run-2", tool_calls: [], invalid_tool_calls: [] },
];
const LANGCHAIN_CHAT = LANGCHAIN_MESSAGES.map(({ type, ...fields }, position) =>
  carry("langchain_js", { type, data: { ...fields, additional_kwargs: {}, response_metadata: {} } }, TURN[position])
);

const AGENT_ITEMS = [
  { type: "message", role: "user", content: QUESTION },
  { type: "reasoning", id: "rs_1", content: [] },
  { type: "function_call", id: "fc_1", callId: "c1", name: "find", arguments: "{}", status: "completed" },
  { type: "function_call_result", callId: "c1", name: "find", status: "completed", output: { type: "text", text: RESULT } },
  { type: "message", id: "m1", role: "assistant", status: "completed", content: [{ type: "output_text", text: ANSWER }] },
];
const SILENT = { role: "assistant", content: null };
const carryItem = (item, message) => carry("openai_agents_js", item, message);
const AGENT_CHAT = [
  carryItem(AGENT_ITEMS[0], { ...TURN[0], id: "question" }),
  carryItem(AGENT_ITEMS[1], SILENT),
  { type: "function_call", call_id: "c1", name: "find", arguments: "{}", openai_agents_js: AGENT_ITEMS[2] },
  { type: "function_call_output", call_id: "c1", output: RESULT, openai_agents_js: AGENT_ITEMS[3] },
  carryItem(AGENT_ITEMS[4], { ...TURN[3], id: "answer" }),
];

/** A message without text, which lists those with which the SDK's history begins after a compaction. */
const boundary = (...references) => carry("openai_agents_history", references, SILENT);
const COMPACTION = carryItem({ type: "compaction", id: "cmp_1", encrypted_content: "opaque" }, { ...SILENT, id: "compaction" });
const link = (field) => ({ $from: ["original", "openai_agents_js", field] });
const RETAINED = {
  id: "msg_1",
  type: link("type"),
  role: link("role"),
  content: [{ type: "input_text", text: link("content") }],
};
const COMPACTED_CHAT = [
  ...AGENT_CHAT,
  boundary(),
  COMPACTION,
  boundary({ id: "question", js: RETAINED }, { id: "compaction" }),
];
const MODEL_COMPACTED_CHAT = [
  ...AGENT_CHAT.slice(0, -1),
  COMPACTION,
  AGENT_CHAT.at(-1),
  boundary({ id: "compaction" }, { id: "answer" }),
];

// Each of these asks `NEXT` after `history`, and returns the messages that the model got.
async function askAiSdk(chat, history) {
  const model = scriptModel("No.");
  await generateText({ model: withModelMemory(model, chat), messages: [...history, { role: "user", content: NEXT }] });
  return model.prompts[0];
}

async function askLangChain(chat, history) {
  const { fetch, bodies } = recordRequests(() => claudeReply([{ type: "text", text: "No." }]));
  const model = new ChatAnthropic({ model: "claude-sonnet-5-5", maxTokens: 100, clientOptions: { fetch } });
  const agent = langchain.createAgent({ model, middleware: withAgentMemory(langchain, chat) });
  await agent.invoke({ messages: [...history, { type: "human", content: NEXT }] });
  return bodies[0].messages;
}

async function askAgent(chat, history) {
  const output = [{ type: "message", role: "assistant", content: [{ type: "output_text", text: "No." }] }];
  const { fetch, bodies } = recordRequests(() => ({ id: "resp", status: "completed", output }));
  const model = withRunMemory(new OpenAIResponsesModel(new OpenAI({ fetch }), "gpt-6-luna"), chat);
  await run(new Agent({ name: "Harbour", model }), [...history, { role: "user", content: NEXT }]);
  return bodies[0].input;
}

/** Return which of the chat's texts each message has; a call is known by its tool's name. */
const listTexts = (messages) =>
  messages.map((message) =>
    [QUESTION, '"find"', RESULT, ANSWER, NEXT].findLast((text) => JSON.stringify(message).includes(text))
  );

for (
  const [name, messages, ask, copy] of [
    ["engramMemory", TURN.map((message) => ({ ...message, data: { instructions: 2166136261 } })), askAiSdk, AI_SDK_MESSAGES],
    ["engramHistory", LANGCHAIN_CHAT, askLangChain, LANGCHAIN_MESSAGES],
    ["EngramSession", AGENT_CHAT, askAgent, AGENT_ITEMS],
    ["EngramSession, compacted by the SDK", COMPACTED_CHAT, askAgent, AGENT_ITEMS],
    ["EngramSession, compacted by the model", MODEL_COMPACTED_CHAT, askAgent, AGENT_ITEMS],
  ]
) {
  for (const [style, history] of [["the new message", []], ["the whole chat", copy]]) {
    test(`a chat of ${name} goes on, and nothing is stored twice, when the program sends ${style}`, async () => {
      const { chat, stored, warnings } = openChat();
      await chat.addAll(messages);
      const before = await stored();

      const received = await ask(chat, history);

      assert.deepEqual(listTexts(received), [QUESTION, '"find"', RESULT, ANSWER, NEXT]);
      assert.deepEqual(await stored(), [...before, `user: ${NEXT}`, "assistant: No."]);
      assert.deepEqual(warnings, []);
    });
  }
}

test("a forgotten message does not come back from the compaction that retained it", async () => {
  const { chat } = openChat();
  await chat.addAll(COMPACTED_CHAT);
  await chat.forget("question");

  const received = JSON.stringify(await askAgent(chat, []));

  assert.ok(received.includes(NEXT));
  assert.doesNotMatch(received, /my boat|opaque/);
  assert.doesNotMatch(JSON.stringify(await chat.messages().all()), /my boat/);
});

test("parallel calls, which EngramSession stored one by one, are not stored again", async () => {
  const { chat, stored } = openChat();
  const addSecond = ([question, reasoning, call, result, answer]) => {
    const second = (item) => JSON.parse(JSON.stringify(item).replaceAll('"c1"', '"c2"'));
    return [question, reasoning, call, second(call), result, second(result), answer];
  };
  await chat.addAll(addSecond(AGENT_CHAT));
  const before = await stored();

  await askAgent(chat, addSecond(AGENT_ITEMS));

  assert.deepEqual(await stored(), [...before, `user: ${NEXT}`, "assistant: No."]);
});
