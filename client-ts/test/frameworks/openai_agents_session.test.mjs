// The session for the OpenAI Agents SDK. ENGRAM_URL is a node.
import "./only_loopback.mjs";
import assert from "node:assert/strict";
import { test } from "node:test";
import { Agent, OpenAIResponsesCompactionSession, run } from "@openai/agents";
import { Engram } from "engram-js";
import { EngramSession } from "engram-js/openai-agents";

const engram = new Engram();
const uniqueId = (name) => `${name} ${Math.random()}`;
const range = (first, last) => Array.from({ length: last - first + 1 }, (_, offset) => first + offset);

test("items of every kind come back equal", async () => {
  const items = [
    { type: "message", role: "user", content: "Where is my boat?" },
    {
      type: "message",
      role: "user",
      content: [{ type: "input_text", text: "Here:" }, { type: "input_image", image: "data:image/png;base64,AA==" }],
    },
    { type: "reasoning", id: "r1", content: [], rawContent: [{ type: "reasoning_text", text: "Hm." }] },
    {
      type: "function_call",
      id: "f1",
      callId: "c1",
      name: "find",
      arguments: '{"what":"boat"}',
      status: "completed",
      providerData: { a: 1 },
    },
    {
      type: "function_call_result",
      callId: "c1",
      name: "find",
      status: "completed",
      output: { type: "text", text: "At the lake." },
    },
    { type: "hosted_tool_call", id: "h1", name: "web_search_call", status: "completed", output: "x", metadata: { name: "x" } },
    {
      type: "message",
      id: "m1",
      role: "assistant",
      status: "completed",
      content: [{ type: "output_text", text: "At the lake." }],
    },
  ];
  const session = new EngramSession(engram.session(uniqueId("agents")));
  await session.addItems(items);
  assert.deepEqual(await session.getItems(), items);
  assert.deepEqual(await session.getItems(2), items.slice(-2));
  assert.deepEqual(await session.getItems(0), []);
  assert.deepEqual(await session.popItem(), items.at(-1));
  const { messages } = await session.memory.context("boat", { format: "openai" });
  assert.ok(messages.some((message) => message.tool_calls?.[0].function.name === "find"));
  await session.memory.clear();
  assert.equal(await session.popItem(), undefined);
});

const DENTIST = "My dentist is Dr Lopes in Porto.";
const ANSWER = "Dr Lopes has a practice by the harbour.";
const COMPACTION = { type: "compaction", id: "cmp_1", encrypted_content: "opaque" };
const user = (content) => ({ type: "message", role: "user", content });
const assistant = (text) => ({
  type: "message",
  role: "assistant",
  status: "completed",
  content: [{ type: "output_text", text }],
});
const retained = (text) => ({ ...user([{ type: "input_text", text }]), id: "msg_1" });
const extractText = ({ type, content = type }) => typeof content === "string" ? content : content[0].text;
const history = async (session, limit) => (await session.getItems(limit)).map(extractText);
const storedTexts = async ({ memory }) => (await memory.messages().all()).map((message) => message.content).filter(Boolean);
const hits = async ({ memory }) =>
  (await memory.search("Dr Lopes")).results.filter((hit) => hit.text.includes("Lopes")).map((hit) => [hit.text, hit.times ?? 1])
    .sort();

/** Return an agent whose model gives `output(turn)`, and keeps its last input. */
function createScriptedAgent(output) {
  const usage = {
    requests: 1,
    inputTokens: 0,
    outputTokens: 0,
    totalTokens: 0,
    inputTokensDetails: [],
    outputTokensDetails: [],
  };
  let turn = 0;
  const model = {
    getResponse({ input }) {
      model.input = input;
      return Promise.resolve({ output: output(++turn), usage, responseId: `resp_${turn}` });
    },
    getStreamedResponse() {},
  };
  return new Agent({ name: "Ben", model });
}

/** `responses.compact` answers with the user's messages, then one compaction item. */
function withCompaction(underlyingSession) {
  const compact = ({ input }) =>
    Promise.resolve({ output: [...input.filter((item) => item.role === "user").map(extractText).map(retained), COMPACTION] });
  return new OpenAIResponsesCompactionSession({
    client: { responses: { compact } },
    underlyingSession,
    compactionMode: "input",
  });
}

async function createTwiceCompactedSession() {
  const session = new EngramSession(engram.session(uniqueId("compacted")));
  const outer = withCompaction(session);
  await outer.addItems([user(DENTIST), assistant(ANSWER)]);
  await outer.runCompaction({ force: true });
  await outer.runCompaction({ force: true });
  return session;
}

test("compaction shortens the history, and each message is still found once", async () => {
  const session = await createTwiceCompactedSession();
  await session.addItems([user("Thanks.")]);
  assert.deepEqual(await history(session), [DENTIST, "compaction", "Thanks."]);
  assert.deepEqual((await session.getItems())[0].content, retained(DENTIST).content);
  assert.deepEqual(await history(session, 2), ["compaction", "Thanks."]);
  assert.deepEqual(await hits(session), [[ANSWER, 1], [DENTIST, 1]]);
  const { context } = await session.memory.context("Who is my dentist?");
  assert.equal(context, `Conversation:\nuser: ${DENTIST}\nassistant: ${ANSWER}\nuser: Thanks.`);
});

test("concurrent pops get different items, and stop at the start of a compacted history", async () => {
  const session = await createTwiceCompactedSession();
  const popped = await Promise.all([session.popItem(), session.popItem(), session.popItem()]);
  assert.deepEqual(popped.filter(Boolean).map(extractText).sort(), [DENTIST, "compaction"]);
  assert.deepEqual(await storedTexts(session), [ANSWER]);
  assert.doesNotMatch(JSON.stringify(await session.memory.messages().all()), /dentist/);
});

test("the rollback of a failed compaction stores nothing twice", async () => {
  const session = new EngramSession(engram.session(uniqueId("rollback")));
  const items = [user(DENTIST), assistant(ANSWER), user(DENTIST)];
  await session.addItems(items);
  const addItems = session.addItems.bind(session);
  session.addItems = (items) => items.at(-1).type === "compaction" ? Promise.reject(new Error("refused")) : addItems(items);
  await assert.rejects(() => withCompaction(session).runCompaction({ force: true }), { message: "refused" });
  assert.deepEqual(await session.getItems(), items);
  assert.deepEqual(await storedTexts(session), [DENTIST, ANSWER, DENTIST]);
});

test("a program's own clear empties the history, and warns that it erases nothing", async () => {
  const session = new EngramSession(engram.session(uniqueId("cleared")));
  await session.addItems([user(DENTIST)]);
  const { warn } = console;
  const warning = new Promise((resolve) => console.warn = resolve).finally(() => console.warn = warn);
  await session.clearSession();
  assert.match(await warning, /memory\.clear\(\) erases/);
  assert.deepEqual(await session.getItems(), []);
  await session.addItems([user(DENTIST)]);
  assert.deepEqual(await history(session), [DENTIST]);
  assert.deepEqual(await storedTexts(session), [DENTIST, DENTIST]);
});

test("a session that the Python client compacted has the same history here", async () => {
  const session = new EngramSession(engram.session(uniqueId("python")));
  const references = [{ id: "u", python: { role: "user", content: { $from: ["content"] }, status: "completed" } }, { id: "c" }];
  await session.memory.addAll([
    { id: "u", role: "user", content: DENTIST, data: { aside: {} } },
    { role: "assistant", content: ANSWER, data: { aside: {} } },
    { id: "c", type: "compaction", encrypted_content: "opaque", role: "assistant", data: { aside: { id: "cmp_1" } } },
    { role: "assistant", content: null, openai_agents_history: references, data: {} },
  ]);
  assert.deepEqual(await session.getItems(), [{ role: "user", content: DENTIST }, COMPACTION]);
});

const question = (turn) => turn === 1 ? DENTIST : `Question ${turn}?`;
const answer = (turn) => turn === 1 ? ANSWER : `Answer ${turn}.`;
const buildTurns = (first, last) => range(first, last).flatMap((turn) => [question(turn), answer(turn)]);

test("the twentieth turn gets the history that the compaction session left", async () => {
  const session = new EngramSession(engram.session(uniqueId("twenty")));
  const outer = withCompaction(session);
  const agent = createScriptedAgent((turn) => [assistant(answer(turn))]);
  for (const turn of range(1, 20)) await run(agent, question(turn), { session: outer });
  assert.deepEqual(agent.model.input.map(extractText), ["compaction", ...buildTurns(11, 19), "Question 20?"]);
  assert.deepEqual(await storedTexts(session), buildTurns(1, 20));
});

test("the twentieth turn gets the history from the model's own compaction item on", async () => {
  const session = new EngramSession(engram.session(uniqueId("twenty")));
  const agent = createScriptedAgent((turn) => [...(turn === 15 ? [COMPACTION] : []), assistant(answer(turn))]);
  for (const turn of range(1, 20)) await run(agent, question(turn), { session });
  assert.deepEqual(agent.model.input.map(extractText), ["compaction", "Answer 15.", ...buildTurns(16, 19), "Question 20?"]);
  assert.deepEqual(await history(session), ["compaction", "Answer 15.", ...buildTurns(16, 20)]);
  assert.deepEqual(await hits(session), [[ANSWER, 1], [DENTIST, 1]]);
});
