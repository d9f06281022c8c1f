// `withMemory` for LangChain's `createAgent`.
import "./only_loopback.mjs";
import assert from "node:assert/strict";
import { test } from "node:test";
import { ChatAnthropic } from "@langchain/anthropic";
import { Command, MemorySaver } from "@langchain/langgraph";
import { ChatOpenAI } from "@langchain/openai";
import { withMemory } from "engram-js/langchain";
import * as langchain from "langchain";
import { z } from "zod";
import { claudeReply, openChat, PICTURE, recordRequests } from "./chats.mjs";

const { AIMessage, createAgent, createMiddleware, HumanMessage, tool } = langchain;
const call = (name, input = {}) => ({ type: "tool_use", id: `toolu_${crypto.randomUUID()}`, name, input });
const cancel = tool(({ order }) => `Cancelled ${order}.`, { name: "cancel", schema: z.object({ order: z.int() }) });
const config = { configurable: { thread_id: "1" } };

/** Return a chat with an agent of Claude. A reply is a text, or a list of calls. */
function openApp(replies, others = [], settings = {}) {
  const app = openChat();
  const next = () => claudeReply([replies.shift()].flat().map((part) => part.type ? part : { type: "text", text: part }));
  const { fetch, bodies } = recordRequests(next);
  const model = new ChatAnthropic({ model: "claude-sonnet-5-5", maxTokens: 100, clientOptions: { fetch } });
  const middleware = withMemory(langchain, app.chat, { memory_tool: true, today: false }, ...others);
  const agent = createAgent({ model, tools: [cancel], middleware, checkpointer: new MemorySaver(), ...settings });
  return {
    ...app,
    agent,
    model,
    bodies,
    ask: (content) => agent.invoke({ messages: [new HumanMessage({ content })] }, config),
  };
}

test("a blank message is refused, and the thread goes on", async () => {
  const app = openApp(["One."]);
  await assert.rejects(app.ask(" "), /message is blank/);
  await app.ask("A?");
  assert.deepEqual(await app.stored(), ["user: A?", "assistant: One."]);
});

test("one agent serves two users, and neither gets the other's memory", async () => {
  const { model, bodies } = openApp(["Noted.", "No idea.", "Otter."]);
  const [ann, bob] = [openChat().user, openChat().user];
  const agent = createAgent({
    model,
    middleware: withMemory(langchain, ({ user, thread_id }) => user.session(thread_id)),
  });
  for (
    const [user, content] of [[ann, "My boat is called Otter."], [bob, "What is my boat called?"], [
      ann,
      "What is my boat called?",
    ]]
  ) {
    await agent.invoke({ messages: [{ role: "user", content }] }, { configurable: { user, thread_id: crypto.randomUUID() } });
  }
  assert.deepEqual(bodies.slice(1).map((body) => JSON.stringify(body).includes("Otter")), [false, true]);
});

test("a whole chat without ids is stored once", async () => {
  const { agent, stored } = openApp([[call("cancel", { order: 1 })], "Sure?", "Sure?"], [], { checkpointer: undefined });
  const first = ["human", "Yes"];
  await agent.invoke({ messages: [first] });
  await agent.invoke({ messages: [first, ["ai", "Sure?"], first] });
  assert.deepEqual(await stored(), [
    "user: Yes",
    "assistant: cancel()",
    "tool: Cancelled 1.",
    "assistant: Sure?",
    "user: Yes",
    "assistant: Sure?",
  ]);
});

test("an answer is stored as a guardrail left it, and a question that it stops is not", async () => {
  const guardrail = createMiddleware({
    name: "Guardrail",
    beforeAgent: {
      canJumpTo: ["end"],
      hook: ({ messages }) =>
        messages.at(-1).text.includes("PIN") ? { messages: [new AIMessage("No.")], jumpTo: "end" } : undefined,
    },
    afterAgent: ({ messages }) => ({
      messages: [new AIMessage({ id: messages.at(-1).id, content: messages.at(-1).text.replace("Darn", "Oh") })],
    }),
  });
  const { ask, stored, bodies } = openApp(["Darn.", "Bye."], [guardrail]);
  for (const text of ["Hi", "My PIN is 1234.", "Bye"]) await ask(text);
  assert.deepEqual(await stored(), ["user: Hi", "assistant: Oh.", "user: Bye", "assistant: Bye."]);
  assert.doesNotMatch(JSON.stringify(bodies), /PIN|Darn/);
});

test("what other middleware redacts is not stored", async () => {
  const { ask, stored } = openApp(["Noted."], [langchain.piiMiddleware("email", { strategy: "redact" })]);
  await ask("Write to ann@example.com.");
  assert.deepEqual(await stored(), ["user: Write to [REDACTED_EMAIL].", "assistant: Noted."]);
});

test("a call is stored as a person has edited it", async () => {
  const approval = langchain.humanInTheLoopMiddleware({ interruptOn: { cancel: true } });
  const { agent, ask, chat, stored } = openApp([[call("cancel", { order: 1 })], "Done."], [approval]);
  await ask("Cancel it.");
  const decisions = [{ type: "edit", editedAction: { name: "cancel", args: { order: 2 } } }];
  await agent.invoke(new Command({ resume: { decisions } }), config);
  assert.deepEqual(await stored(), ["user: Cancel it.", "assistant: cancel()", "tool: Cancelled 2.", "assistant: Done."]);
  assert.equal((await chat.latest(3))[0].original.tool_calls[0].function.arguments, '{"order":2}');
});

test("a structured response is stored with its step", async () => {
  const responseFormat = langchain.toolStrategy({ title: "order", type: "object", properties: { id: { type: "integer" } } });
  const { ask, stored } = openApp([[call("order", { id: 7 })]], [], { responseFormat });
  assert.deepEqual((await ask("Which order?")).structuredResponse, { id: 7 });
  assert.deepEqual((await stored()).slice(0, 3), ["user: Which order?", "assistant: order()", 'tool: {"id":7}']);
});

test("the same question of a checkpoint again replaces its answer", async () => {
  const { agent, ask, stored } = openApp(["Rex.", "Fido."]);
  await ask("Name my dog.");
  const checkpoints = await Array.fromAsync(agent.graph.getStateHistory(config));
  await agent.invoke(null, checkpoints.find((each) => each.next.includes("model_request")).config);
  assert.deepEqual(await stored(), ["user: Name my dog.", "assistant: Fido."]);
});

test("pictures and files come back without a checkpointer", async () => {
  const { ask, bodies } = openApp(["Nice.", "Read.", "Still nice."], [], { checkpointer: undefined });
  await ask([
    { type: "image", mimeType: "image/png", data: PICTURE },
    { type: "image_url", image_url: { url: "https://example.com/boat.png" } },
  ]);
  await ask([{ type: "file", mimeType: "application/pdf", data: "AQID" }]);
  await ask("And now?");
  const sources = bodies.at(-1).messages.flatMap(({ content }) => content).flatMap((block) =>
    block.source?.data ?? block.source?.url ?? []
  );
  assert.deepEqual(sources, [PICTURE, "https://example.com/boat.png", "AQID"]);
});

test("beside LangChain's own caching, a request has at most four markers, of one lifetime", async () => {
  const caching = langchain.anthropicPromptCachingMiddleware({ ttl: "1h", minMessagesToCache: 1 });
  const { ask, bodies } = openApp(["Hello.", "Well.", [call("cancel", { order: 1 })], "Done."], [caching], {
    systemPrompt: "Be brief.",
  });
  for (const text of ["Hi", "How are you?", "Cancel it."]) await ask(text);
  for (const markers of bodies.map((body) => JSON.stringify(body).match(/"cache_control":{[^}]*}/g))) {
    assert.ok(markers.length <= 4 && markers.every((marker) => marker.includes("1h")), markers.join());
  }
});

test("a look-up with malformed arguments does not end the run", async () => {
  const broken = { tool_calls: [{ id: "c1", type: "function", function: { name: "search_memory", arguments: '{"query": ' } }] };
  const { fetch, bodies } = recordRequests((_, number) => ({
    id: `chatcmpl-${number}`,
    choices: [{ message: { role: "assistant", content: null, ...number === 1 ? broken : { content: "Sorry." } } }],
  }));
  const model = new ChatOpenAI({ model: "local", configuration: { fetch } });
  assert.equal((await openApp([], [], { model }).ask("Where?")).messages.at(-1).text, "Sorry.");
  assert.match(bodies[1].messages.at(-1).content, /JSON/);
});

test("what cannot work is refused with its remedy", async () => {
  const wrapModelCall = (request, handler) =>
    handler({ ...request, messages: [...request.messages, new HumanMessage("Be kind.")] });
  const reminder = createMiddleware({ name: "Reminder", wrapModelCall });
  const { ask, chat, model, bodies, stored } = openApp(["Hello."], [reminder]);
  assert.throws(() => withMemory(chat), /import \* as langchain from "langchain"/);
  await assert.rejects(ask("Hi"), /list that one last/);
  await createAgent({ model, middleware: [...withMemory(langchain, chat), reminder] }).invoke({ messages: "Hi" });
  assert.match(JSON.stringify(bodies), /Be kind/);
  assert.deepEqual(await stored(), ["user: Hi", "assistant: Hello."]);
});

test("a refusal and a transcript are stored as the reply's words", async () => {
  const { chat, stored } = openChat();
  const replies = [{ refusal: "Not that." }, { audio: { id: "audio_1", data: "AAAA", transcript: "In May." } }];
  const { fetch } = recordRequests(() => ({
    id: crypto.randomUUID(),
    choices: [{ index: 0, finish_reason: "stop", message: { role: "assistant", content: null, ...replies.shift() } }],
  }));
  const model = new ChatOpenAI({ model: "gpt-audio", apiKey: "none", configuration: { fetch } });
  const agent = createAgent({ model, middleware: withMemory(langchain, chat), checkpointer: new MemorySaver() });
  for (const content of ["A?", "B?"]) await agent.invoke({ messages: [{ role: "user", content }] }, config);
  assert.deepEqual(await stored(), ["user: A?", "assistant: Not that.", "user: B?", "assistant: In May."]);
});
