// The chat history for LangChain.js. ENGRAM_URL is a node.
import "./only_loopback.mjs";
import assert from "node:assert/strict";
import { test } from "node:test";
import { BaseListChatMessageHistory } from "@langchain/core/chat_history";
import { AIMessage, HumanMessage, mapStoredMessagesToChatMessages, ToolMessage } from "@langchain/core/messages";
import { RunnableLambda, RunnableWithMessageHistory } from "@langchain/core/runnables";
import { Engram } from "engram-js";
import { engramHistory } from "engram-js/langchain";

const langchain = { BaseListChatMessageHistory, mapStoredMessagesToChatMessages };
const engram = new Engram();
const uniqueId = (name) => `${name} ${Math.random()}`;
const range = (first, last) => Array.from({ length: last - first + 1 }, (_, offset) => first + offset);

test("LangChain's messages come back equal, and contexts show their tool calls", async () => {
  const session = engram.session(uniqueId("langchain"));
  const history = engramHistory(session, langchain);
  const added = [
    new AIMessage({ content: [], id: "run-1", tool_calls: [{ id: "c1", name: "find", args: { what: "boat" } }] }),
    new ToolMessage({ content: "At the lake.", tool_call_id: "c1" }),
    new AIMessage({ content: [{ type: "text", text: "At the lake." }] }),
  ];
  await history.addUserMessage("Where is my boat?");
  await history.addMessages(added);
  assert.ok(history instanceof langchain.BaseListChatMessageHistory);
  const json = (messages) => JSON.parse(JSON.stringify(messages.map((message) => message.toDict())));
  assert.deepEqual(json((await history.getMessages()).slice(1)), json(added));
  const { messages } = await session.context("boat", { format: "openai" });
  assert.deepEqual(messages.map((message) => message.role), ["user", "assistant", "tool", "assistant"]);
  await history.clear();
  await session.add("Hi");
  assert.equal((await history.getMessages())[0].text, "Hi");
});

test("messages made with contentBlocks keep their content, also those that were stored without it", async () => {
  const session = engram.session(uniqueId("blocks"));
  const history = engramHistory(session, langchain);
  const blocks = () => [{ type: "text", text: "My boat:" }, { type: "image", url: "https://example.com/boat.png" }];
  const createMessages = () => [
    new HumanMessage({ contentBlocks: blocks() }),
    new AIMessage({ contentBlocks: blocks() }),
    new ToolMessage({ contentBlocks: blocks(), tool_call_id: "c1" }),
  ];
  await history.addMessages(createMessages());
  await session.addAll(
    createMessages().map((message) => ({ role: "user", content: message.text, langchain_js: message.toDict() })),
  );
  const messages = await history.getMessages();
  assert.deepEqual(messages.map((message) => message.content), range(1, 6).map(blocks));
  assert.deepEqual(messages.map((message) => message.response_metadata.output_version), Array(6).fill("v1"));
});

test("the twentieth turn gets all before it", async () => {
  const session = engram.session(uniqueId("twenty"));
  let received;
  const runnable = RunnableLambda.from((messages) => {
    received = messages.map((message) => `${message.type}: ${message.text}`);
    return new AIMessage({ contentBlocks: [{ type: "text", text: `Answer ${(messages.length + 1) / 2}.` }] });
  });
  const chain = new RunnableWithMessageHistory({ runnable, getMessageHistory: () => engramHistory(session, langchain) });
  for (const turn of range(1, 20)) {
    await chain.invoke([new HumanMessage(`Question ${turn}?`)], { configurable: { sessionId: "s" } });
  }
  const earlier = range(1, 19).flatMap((turn) => [`human: Question ${turn}?`, `ai: Answer ${turn}.`]);
  assert.deepEqual(received, [...earlier, "human: Question 20?"]);
});

test("wrong arguments are refused", async () => {
  const history = engramHistory(engram.session(uniqueId("wrong")), langchain);
  await assert.rejects(() => history.clear({ before: 1 }), /no option "before"/);
  await assert.rejects(() => history.addMessage("Hi"), /a message is "Hi"/);
});
