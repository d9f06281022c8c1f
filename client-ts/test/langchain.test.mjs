// The chat history for LangChain.js. ENGRAM_URL is a node.
import assert from "node:assert/strict";
import { test } from "node:test";
import * as langchain from "./stand_ins/langchain.mjs";

const { Engram } = await import(`${process.env.ENGRAM_JS}/src/index.js`);
const { engramHistory } = await import(`${process.env.ENGRAM_JS}/src/langchain.js`);
const { AIMessage, HumanMessage, RunnableLambda, RunnableWithMessageHistory, ToolMessage } = langchain;
const engram = new Engram();
const id = (name) => `${name} ${Math.random()}`;
const numbers = (first, last) => Array.from({ length: last - first + 1 }, (_, offset) => first + offset);

test("LangChain's messages come back equal, and contexts show their tool calls", async () => {
  const session = engram.session(id("langchain"));
  const history = engramHistory(session, langchain);
  const added = [
    new AIMessage({ content: [], id: "run-1", tool_calls: [{ id: "c1", name: "find", args: { what: "boat" } }] }),
    new ToolMessage({ content: "At the lake.", tool_call_id: "c1" }),
    new AIMessage({ content: [{ type: "text", text: "At the lake." }] }),
  ];
  await history.addUserMessage("Where is my boat?");
  await history.addMessages(added);
  assert.ok(history instanceof langchain.BaseListChatMessageHistory);
  const json = (messages) => JSON.parse(JSON.stringify(messages.map((each) => each.toDict())));
  assert.deepEqual(json((await history.getMessages()).slice(1)), json(added));
  const { messages } = await session.context("boat", { format: "openai" });
  assert.deepEqual(messages.map((each) => each.role), ["user", "assistant", "tool", "assistant"]);
  await history.clear();
  await session.add("Hi");
  assert.equal((await history.getMessages())[0].text, "Hi");
});

test("messages made with contentBlocks keep their content, also those that were stored without it", async () => {
  const session = engram.session(id("blocks"));
  const history = engramHistory(session, langchain);
  const blocks = () => [{ type: "text", text: "My boat:" }, { type: "image", url: "https://example.com/boat.png" }];
  const made = () => [
    new HumanMessage({ contentBlocks: blocks() }),
    new AIMessage({ contentBlocks: blocks() }),
    new ToolMessage({ contentBlocks: blocks(), tool_call_id: "c1" }),
  ];
  await history.addMessages(made());
  await session.addAll(made().map((each) => ({ role: "user", content: each.text, langchain_js: each.toDict() })));
  const messages = await history.getMessages();
  assert.deepEqual(messages.map((each) => each.content), numbers(1, 6).map(blocks));
  assert.deepEqual(messages.map((each) => each.response_metadata.output_version), Array(6).fill("v1"));
});

test("the twentieth turn gets all before it", async () => {
  const session = engram.session(id("twenty"));
  let received;
  const runnable = RunnableLambda.from((messages) => {
    received = messages.map((each) => `${each.type}: ${each.text}`);
    return new AIMessage({ contentBlocks: [{ type: "text", text: `Answer ${(messages.length + 1) / 2}.` }] });
  });
  const chain = new RunnableWithMessageHistory({ runnable, getMessageHistory: () => engramHistory(session, langchain) });
  for (const turn of numbers(1, 20)) {
    await chain.invoke([new HumanMessage(`Question ${turn}?`)], { configurable: { sessionId: "s" } });
  }
  const earlier = numbers(1, 19).flatMap((turn) => [`human: Question ${turn}?`, `ai: Answer ${turn}.`]);
  assert.deepEqual(received, [...earlier, "human: Question 20?"]);
});
