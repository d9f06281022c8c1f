// The middleware for the Vercel AI SDK. ENGRAM_URL is a node.
import "./only_loopback.mjs";
import assert from "node:assert/strict";
import { test } from "node:test";
import { generateText, jsonSchema, stepCountIs, streamText, wrapLanguageModel } from "ai";
import { Engram } from "engram-js";
import { engramMemory } from "engram-js/ai-sdk";

const engram = new Engram();
const uniqueId = (name) => `${name} ${Math.random()}`;
const range = (first, last) => Array.from({ length: last - first + 1 }, (_, offset) => first + offset);

const usage = { inputTokens: { total: 1 }, outputTokens: { total: 1 } };
const finishedWith = (unified) => ({ finishReason: { unified }, usage });
const user = (content) => ({ role: "user", content });
const assistant = (content) => ({ role: "assistant", content });
const toolCall = (toolCallId) => ({ type: "tool-call", toolCallId, toolName: "find", input: '{"what":"boat"}' });
const tools = (more) => ({ find: { inputSchema: jsonSchema({ type: "object" }), execute: () => "At the lake.", ...more } });
const partText = (part) => part.text ?? (part.output ? `=${part.output.value}` : `${part.toolName}(${part.input.what})`);
const formatMessage = ({ role, content }) =>
  `${role}: ${typeof content === "string" ? content : content.map(partText).join(" + ")}`;

/** Return a model with memory that gives `replies` in turn, the lines of its last prompt, and those of its session. */
function createConversation(replies, options, session = engram.session(uniqueId("ai"), { user_id: uniqueId("ann") })) {
  let prompt;
  const next = (params) => (prompt = params.prompt, replies.shift());
  const scripted = {
    specificationVersion: "v4",
    provider: "test",
    modelId: "scripted",
    supportedUrls: {},
    doGenerate(params) {
      const reply = next(params);
      if (reply instanceof Error) return Promise.reject(reply);
      const content = [reply.type ? reply : { type: "text", text: reply }];
      return Promise.resolve({ content, warnings: [], ...finishedWith(reply.type ? "tool-calls" : "stop") });
    },
    doStream(params) {
      const { text, ending } = next(params);
      const start = (controller) => {
        const parts = [{ type: "text-start", id: "0" }, { type: "text-delta", id: "0", delta: text }, ...ending ?? []];
        for (const part of parts) controller.enqueue(part);
        if (ending) controller.close();
        else params.abortSignal.addEventListener("abort", () => controller.error(params.abortSignal.reason));
      };
      return Promise.resolve({ stream: new ReadableStream({ start }) });
    },
  };
  return {
    session,
    model: wrapLanguageModel({ model: scripted, middleware: engramMemory(session, options) }),
    received: () => prompt.map(formatMessage),
    stored: async () => (await session.messages().all()).map(formatMessage),
  };
}

const QUESTIONS = { 1: "My sister Ana is allergic to nuts.", 20: "What is my sister Ana allergic to?" };
const question = (turn) => QUESTIONS[turn] ?? `Question ${turn}?`;
const buildTurns = (last) => range(1, last).flatMap((turn) => [user(question(turn)), assistant(`Answer ${turn}.`)]);

for (const [style, count] of [["the new message", 1], ["the last five messages", 5], ["all messages", 99]]) {
  test(`the twentieth turn gets the first one and the latest ones, when the program sends ${style}`, async () => {
    const { model, received, stored } = createConversation(range(1, 20).map((turn) => `Answer ${turn}.`));
    for (const turn of range(1, 20)) {
      const messages = [...buildTurns(turn - 1), user(question(turn))].slice(-count);
      await generateText({ model, instructions: "Be brief.", ...(count === 1 ? { prompt: question(turn) } : { messages }) });
    }
    const [system, ...turns] = received();
    assert.match(system, /^system: Be brief\.\n\n[^]*allergic to nuts/);
    assert.ok(count === 99 ? turns.length === 39 : turns.length > 15, turns.join("\n"));
    assert.deepEqual(turns, buildTurns(20).slice(0, -1).slice(-turns.length).map(formatMessage));
    assert.deepEqual(await stored(), buildTurns(20).map(formatMessage));
  });
}

test("a long session's turns keep to the budget, and begin with the user", async () => {
  const { model, session, received } = createConversation(["Nuts."], { max_tokens: 200 });
  await session.addAll([...buildTurns(150), user("log line ".repeat(2000)), assistant("A long log.")]);
  await generateText({ model, prompt: "What is my sister Ana allergic to?" });
  const lines = received();
  assert.match(lines.join("\n"), /allergic to nuts/);
  assert.ok(lines.join("\n").length < 1500, lines.join("\n"));
  assert.match(lines.find((message) => !message.startsWith("system")), /^user/);
  assert.deepEqual(lines.slice(-2), ["assistant: A long log.", "user: What is my sister Ana allergic to?"]);
});

test("memories of other sessions join the one system message", async () => {
  const user_id = uniqueId("ann");
  await engram.session(uniqueId("old"), { user_id }).add("My sister Ana is allergic to nuts.");
  const { model, received } = createConversation(["Cake."], {}, engram.session(uniqueId("new"), { user_id }));
  await generateText({ model, instructions: "Be brief.", prompt: "What can Ana eat?" });
  assert.match(received()[0], /^system: Be brief\.\n\n[^]*allergic to nuts/);
  assert.deepEqual(received().slice(1), ["user: What can Ana eat?"]);
});

test("each step with tools is written once, and later turns get the calls that have results", async () => {
  const { model, received, stored } = createConversation([toolCall("c1"), "By the lake.", toolCall("c2"), "Welcome."]);
  await generateText({ model, tools: tools(), stopWhen: stepCountIs(3), prompt: "Where is my boat?" });
  await generateText({ model, tools: tools(), prompt: "And now?" }); // it stops before the model sees the result
  await generateText({ model, tools: tools(), prompt: "Thanks." });
  const first = (calling, result) => ["user: Where is my boat?", calling, result, "assistant: By the lake."];
  assert.deepEqual(received(), [...first("assistant: find(boat)", "tool: =At the lake."), "user: And now? + Thanks."]);
  const rest = ["user: And now?", "assistant: ", "user: Thanks.", "assistant: Welcome."];
  assert.deepEqual(await stored(), [...first("assistant: ", "tool: At the lake."), ...rest]);
});

test("the question is kept when a stream is stopped, and half an answer is not", async () => {
  const { model, stored } = createConversation([{ text: "Take 50" }, "Ask a doctor."]);
  const stop = new AbortController();
  for await (const _ of streamText({ model, messages: [user("Which dose?")], abortSignal: stop.signal }).textStream) {
    stop.abort();
  }
  assert.deepEqual(await stored(), ["user: Which dose?"]);
  await generateText({ model, messages: [user("Which dose?"), assistant("Take 50"), user("For a child.")] });
  assert.deepEqual(await stored(), ["user: Which dose?", "user: For a child.", "assistant: Ask a doctor."]);
});

test("an answer that ends in an error is not stored, and the question once however often it is tried", async () => {
  const { model, received, stored } = createConversation([
    new Error("overloaded"),
    { text: "Take 50", ending: [{ type: "error", error: new Error("cut") }, { type: "finish", ...finishedWith("stop") }] },
    { text: "Take 50", ending: [{ type: "finish", ...finishedWith("error") }] },
    { text: "Take 500 mg.", ending: [{ type: "text-end", id: "0" }, { type: "finish", ...finishedWith("stop") }] },
  ]);
  await assert.rejects(() => generateText({ model, prompt: "Which dose?" }), { message: "overloaded" });
  for (const _ of range(1, 3)) {
    assert.deepEqual(await stored(), ["user: Which dose?"]);
    for await (const _ of streamText({ model, prompt: "Which dose?", onError() {} }).textStream);
  }
  assert.deepEqual(received(), ["user: Which dose?"]);
  assert.deepEqual(await stored(), ["user: Which dose?", "assistant: Take 500 mg."]);
});

test("a regenerated answer replaces the one before, unless it fails", async () => {
  const { model, received, stored } = createConversation(["Hello.", "Hi!", "Rex.", new Error("overloaded"), "Fido."]);
  const messages = [user("Hi"), assistant("Hi!"), user("Name my dog.")];
  for (const count of [1, 1, 3]) await generateText({ model, messages: messages.slice(0, count) });
  await assert.rejects(() => generateText({ model, messages }));
  assert.deepEqual(await stored(), [...messages.map(formatMessage), "assistant: Rex."]);
  await generateText({ model, messages });
  assert.deepEqual(received(), messages.map(formatMessage));
  assert.deepEqual(await stored(), [...messages.map(formatMessage), "assistant: Fido."]);
});

test("a key that may not erase keeps both answers", async () => {
  const denial = () => Promise.resolve(Response.json({ code: "forbidden", detail: "" }, { status: 403 }));
  const client = new Engram({ fetch: (url, init) => init.method === "DELETE" ? denial() : fetch(url, init) });
  const { model, stored } = createConversation(["Rex.", "Fido."], {}, client.session(uniqueId("denied")));
  for (const _ of range(1, 2)) await generateText({ model, messages: [user("Name my dog.")] });
  assert.deepEqual(await stored(), ["user: Name my dog.", "assistant: Rex.", "assistant: Fido."]);
});

test("the same messages under other instructions erase no answer", async () => {
  const { model, stored } = createConversation(["Rex.", "Dog names"]);
  await generateText({ model, prompt: "Name my dog." });
  await generateText({ model, instructions: "Find a title.", prompt: "Name my dog." });
  assert.deepEqual(await stored(), ["user: Name my dog.", "assistant: Rex.", "assistant: Dog names"]);
});

test("saying the same again is a new turn", async () => {
  const messages = ["Book it.", "Sure?", "Yes", "Really?", "Yes", "Really?", "Yes", "Booked."]
    .map((text, position) => (position % 2 ? assistant : user)(text));
  for (const count of [1, 99]) {
    const { model, stored } = createConversation(["Sure?", "Really?", "Really?", "Booked."]);
    for (const end of [1, 3, 5, 7]) await generateText({ model, messages: messages.slice(0, end).slice(-count) });
    assert.deepEqual(await stored(), messages.map(formatMessage));
  }
});

test("a message that was edited away is not put back into the prompt", async () => {
  const { model, received } = createConversation(["Hi!", "Rex.", "Tom."]);
  const start = [user("Hi"), assistant("Hi!")];
  for (const messages of [[user("Hi")], [...start, user("Name my dog.")], [...start, user("Name my cat.")]]) {
    await generateText({ model, messages });
  }
  assert.deepEqual(received(), ["user: Hi", "assistant: Hi!", "user: Name my cat."]);
});

test("files are stored as files and not as text, and a denial with its reason", async () => {
  const data = "iVBORw0KGgoA".repeat(40_000);
  const file = (data) => ({ type: "file", mediaType: "image/png", data: { type: "data", data } });
  const outputs = [
    { type: "content", value: [{ type: "text", text: "The screen:" }, file(data)] },
    { type: "content", value: [file(data.repeat(5))] },
    { type: "execution-denied", reason: "Too expensive." },
  ];
  const { model, session, stored } = createConversation([toolCall("c1"), toolCall("c2"), toolCall("c3"), "Done."]);
  const messages = [user([{ type: "file", mediaType: "application/pdf", filename: "a.pdf", data: new Uint8Array([1, 2, 3]) }])];
  await generateText({ model, tools: tools({ toModelOutput: () => outputs.shift() }), stopWhen: stepCountIs(5), messages });
  assert.deepEqual((await stored()).filter((message) => !message.startsWith("assistant")), [
    "user: ",
    "tool: The screen:",
    "tool: [file not stored: image/png]",
    "tool: denied: Too expensive.",
  ]);
  const [upload, , screenshot] = await session.messages().all();
  assert.deepEqual(upload.original.content[0].file, { filename: "a.pdf", file_data: "data:application/pdf;base64,AQID" });
  assert.ok(screenshot.original.content[1].image_url.url === `data:image/png;base64,${data}`);
});

test("files in the forms of versions 5 and 6 are stored, too", async () => {
  const session = engram.session(uniqueId("older"));
  const url = "https://example.com/boat.png";
  const value = [{ type: "media", mediaType: "image/png", data: "AQID" }, { type: "image-url", url }];
  const prompt = [
    user([{ type: "file", mediaType: "image/png", data: new URL(url) }]),
    { role: "tool", content: [{ type: "tool-result", toolCallId: "c1", output: { type: "content", value } }] },
  ];
  await engramMemory(session).wrapGenerate({ params: { prompt }, doGenerate: () => Promise.resolve({ content: [] }) });
  const urls = (await session.messages().all()).flatMap((message) =>
    message.original.content.map((part) => part.image_url.url)
  );
  assert.deepEqual(urls, [url, "data:image/png;base64,AQID", url]);
});

test("a model answers without memory when that fails, if its caller says so", async () => {
  const unreachable = new Engram({ url: "http://a:1", fetch: () => Promise.resolve(new Response("?", { status: 400 })) });
  const errors = [];
  const { transformParams, wrapGenerate } = engramMemory(unreachable.session("s"), {
    onError: (error) => errors.push(error.name),
  });
  const params = { prompt: [{ role: "user", content: [{ type: "text", text: "Hi" }] }] };
  const answer = { content: [{ type: "text", text: "Hello." }] };
  assert.equal(await transformParams({ params }), params);
  assert.equal(await wrapGenerate({ params, doGenerate: () => Promise.resolve(answer) }), answer);
  assert.deepEqual(errors, ["StrangerError", "StrangerError"]);
  await assert.rejects(() => engramMemory(unreachable.session("s")).transformParams({ params }), { name: "StrangerError" });
});
