// `withMemory` for the AI SDK.
import "./only_loopback.mjs";
import assert from "node:assert/strict";
import { test } from "node:test";
import { createAnthropic } from "@ai-sdk/anthropic";
import { createOpenAI } from "@ai-sdk/openai";
import {
  APICallError,
  convertToModelMessages,
  experimental_createSteering,
  generateText,
  isStepCount,
  Output,
  readUIMessageStream,
  streamText,
  tool,
  toUIMessageStream,
} from "ai";
import { storeLastResults, withMemory } from "engram-js/ai-sdk";
import { z } from "zod";
import { claudeReply, LARGE_PICTURE, openChat, PICTURE, recordRequests, waitFor } from "./chats.mjs";
import { call, lookUp, scriptModel, untilAborted } from "./scripted_model.mjs";

const user = (content) => ({ role: "user", content });
const assistant = (content) => ({ role: "assistant", content });
const format = ({ role, content }) => `${role}: ${content}`;
const alternate = (...texts) => texts.map((text, position) => (position % 2 ? assistant : user)(text));
const tools = { find: tool({ inputSchema: z.object({}), execute: () => "At the lake." }) };
const overloaded = () =>
  new APICallError({ message: "overloaded", url: "", statusCode: 529, responseHeaders: { "retry-after-ms": "1" } });
const LOOKS_UP = { memory_tool: true, recall: "strict", profile: false, today: false };

for (const [style, count] of [["the new message", 1], ["the last five messages", 5], ["all messages", 99]]) {
  test(`twenty turns are stored once, and the model gets them all, when the program sends ${style}`, async () => {
    const { chat, stored, warnings } = openChat();
    const texts = Array.from({ length: 40 }, (_, position) => position % 2 ? `Joke ${position}.` : "Another one.");
    const model = scriptModel(...texts.filter((_, position) => position % 2));
    for (let end = 1; end < texts.length; end += 2) {
      const messages = alternate(...texts).slice(0, end).slice(-count);
      await generateText({ model: withMemory(model, chat, { today: false }), instructions: "Be brief.", messages });
    }
    assert.deepEqual(model.received(), ["system: Be brief.", ...alternate(...texts).slice(0, -1).map(format)]);
    assert.deepEqual(await stored(), alternate(...texts).map(format));
    assert.deepEqual(warnings, []);
  });
}

test("a look-up needs no stopWhen, and the SDK sees only the answer and the cost", async () => {
  const { user, chat, stored } = openChat();
  await user.session(crypto.randomUUID()).add("The taxi was $38.");
  const model = scriptModel(["Let me check.", lookUp("$")], '{"total":38}');
  const output = Output.object({ schema: z.object({ total: z.number() }) });
  const result = await generateText({ model: withMemory(model, chat, LOOKS_UP), prompt: "What did I spend?", output });
  assert.match(model.received().at(-1), /^tool: "Found 1 matching message/);
  assert.deepEqual([result.output, result.toolCalls, result.usage.inputTokens], [{ total: 38 }, [], 20]);
  assert.deepEqual(await stored(), [
    "user: What did I spend?",
    "assistant: Let me check. search_memory()",
    'assistant: {"total":38}',
  ]);
});

test("a stream has no part of a look-up, and keeps the words around it apart", async () => {
  const { chat } = openChat();
  const model = scriptModel(["Let me check.", lookUp("$")], "Nothing.");
  const result = streamText({ model: withMemory(model, chat, LOOKS_UP), prompt: "Add it up." });
  const types = (await Array.fromAsync(result.stream)).map((part) => part.type);
  assert.deepEqual(types.filter((type) => !type.startsWith("text")), ["start", "start-step", "finish-step", "finish"]);
  assert.deepEqual([await result.text, (await result.usage).inputTokens], ["Let me check.\n\nNothing.", 20]);
});

for (const run of [generateText, streamText]) {
  test(`${run.name} tries again after a look-up, and stores nothing twice`, async () => {
    const { chat, stored } = openChat();
    const model = scriptModel(overloaded(), lookUp("$"), overloaded(), "Nothing.");
    assert.equal(await (await run({ model: withMemory(model, chat, LOOKS_UP), prompt: "Add it up." })).text, "Nothing.");
    assert.deepEqual(await stored(), ["user: Add it up.", "assistant: search_memory()", "assistant: Nothing."]);
  });
}

test("an answer that ends in an error is not stored, and the question once however often it is tried", async () => {
  const { chat, stored } = openChat();
  const model = withMemory(scriptModel(new Error("down"), ["Take 50", { type: "error", error: "cut" }], "Take 500 mg."), chat);
  const errors = [];
  for (const _ of [1, 2, 3]) {
    await streamText({ model, prompt: "Dose?", onError: ({ error }) => errors.push(`${error}`) }).consumeStream();
  }
  assert.deepEqual(errors, ["Error: down", "cut"]);
  assert.deepEqual(await stored(), ["user: Dose?", "assistant: Take 500 mg."]);
});

test("an app's own tool of that name is its own without memory_tool, and is refused with it", async () => {
  const { chat, stored } = openChat();
  const settings = { tools: { search_memory: tools.find }, stopWhen: isStepCount(2), prompt: "Where?" };
  await generateText({ model: withMemory(scriptModel(lookUp("boat"), "There."), chat), ...settings });
  assert.equal((await stored())[2], "tool: At the lake.");
  await assert.rejects(generateText({ model: withMemory(scriptModel(), chat, LOOKS_UP), ...settings }), /rename yours/);
});

test("the result of a run's last step is stored when the app sends it", async () => {
  const { chat, stored } = openChat();
  const model = withMemory(scriptModel(call("find"), "Welcome."), chat);
  const { responseMessages } = await generateText({ model, tools, prompt: "Where?" });
  await generateText({ model, tools, messages: [user("Where?"), ...responseMessages, user("Thanks.")] });
  assert.deepEqual(await stored(), [
    "user: Where?",
    "assistant: find()",
    "tool: At the lake.",
    "user: Thanks.",
    "assistant: Welcome.",
  ]);
});

test("the same chat again replaces the last answer, until the app shows that one again", async () => {
  const { chat, stored } = openChat();
  const model = withMemory(scriptModel("Rex.", "Fido.", "Welcome."), chat);
  const messages = alternate("Hi", "Hello.", "Name my dog.");
  for (const _ of [1, 2]) await generateText({ model, messages });
  assert.deepEqual(await stored(), [...messages.map(format), "assistant: Fido."]);
  await generateText({ model, messages: [...messages, assistant("Rex."), user("Thanks.")] });
  assert.deepEqual((await stored()).slice(3), ["assistant: Rex.", "user: Thanks.", "assistant: Welcome."]);
});

test("messages that leave out the session's last turn erase nothing, and are warned of", async () => {
  const { chat, stored, warnings } = openChat();
  const model = withMemory(scriptModel("Rex.", "Tom."), chat);
  for (const pet of ["dog", "cat"]) await generateText({ model, messages: alternate("Hi", "Hello.", `Name my ${pet}.`) });
  assert.deepEqual(await stored(), alternate("Hi", "Hello.", "Name my dog.", "Rex.", "Name my cat.", "Tom.").map(format));
  assert.match(warnings.join(), /the session has turns that the app's messages lack/);
});

for (
  const [name, forget] of [
    ["an early message", async (chat) => await chat.forget((await chat.latest(4))[0])],
    ["the last answer", (chat) => chat.pop()],
    ["the last turn", (chat) => Promise.all([chat.pop(), chat.pop()])],
    ["all", (chat) => chat.clear()],
  ]
) {
  test(`what is forgotten does not come back with the app's copy: ${name}`, async () => {
    const { chat, stored } = openChat();
    const model = withMemory(scriptModel("Noted.", "Get well.", "Bye."), chat);
    const messages = alternate("My PIN is 1234.", "Noted.", "I am ill.", "Get well.", "Thanks.");
    for (const end of [1, 3]) await generateText({ model, messages: messages.slice(0, end) });
    await forget(chat);
    const remaining = await stored();
    await generateText({ model, messages });
    assert.deepEqual(await stored(), [...remaining, "user: Thanks.", "assistant: Bye."]);
  });
}

test("a question that the app has added keeps its mark, and can be asked again after a rewind", async () => {
  const { chat } = openChat();
  const model = withMemory(scriptModel("Get well.", "See a doctor."), chat);
  const question = await chat.add("I am ill.", { private: true });
  await generateText({ model, prompt: "I am ill." });
  await chat.rewind(question);
  await generateText({ model, prompt: "I am ill." });
  const messages = await chat.messages().all();
  assert.deepEqual([messages.map((message) => message.content), messages[0].private], [["I am ill.", "See a doctor."], true]);
});

test("a call that arrives twice at once is stored once", async () => {
  const { chat, stored } = openChat();
  const arrived = Promise.withResolvers();
  const model = scriptModel([() => arrived.promise, "Rex."], [() => arrived.resolve(), "Fido."]);
  await Promise.all([1, 2].map(() => streamText({ model: withMemory(model, chat), prompt: "Name my dog." }).consumeStream()));
  assert.match((await stored()).join(), /^user: Name my dog\.,assistant: (Rex|Fido)\.$/);
});

test("Claude gets pictures and files again in later turns, and a large one while the app sends it", async () => {
  const { chat, stored } = openChat();
  const { fetch, bodies } = recordRequests(() => claudeReply());
  const model = withMemory(createAnthropic({ fetch })("claude-sonnet-5-5"), chat, { max_tokens: 20_000 });
  const file = (mediaType, data, filename) => ({ type: "file", mediaType, data, filename });
  const files = [file("image/png", PICTURE), file("application/pdf", new Uint8Array([1, 2, 3]), "a.pdf")];
  await generateText({
    model,
    messages: [user([...files, file("image/png", LARGE_PICTURE), { type: "text", text: "Look." }])],
  });
  await generateText({ model, prompt: "And now?" });
  const sent = bodies.map(({ messages }) => messages[0].content.slice(-4).map((block) => block.source?.data ?? block.text));
  const placeholder = "[file not stored: image/png, 1800000 bytes]";
  assert.ok(sent[0].join() === [PICTURE, "AQID", LARGE_PICTURE, "Look."].join());
  assert.deepEqual(sent[1], [PICTURE, "AQID", placeholder, "Look."]);
  assert.equal((await stored())[0], `user: ${placeholder}\nLook.`);
});

test("Claude gets a tool's picture, a tool's error as one, and its own web search back in their order", async () => {
  const { chat } = openChat();
  const search = [
    { type: "server_tool_use", id: "srvtoolu_1", name: "web_search", input: { query: "boat" } },
    { type: "web_search_tool_result", tool_use_id: "srvtoolu_1", content: [] },
  ];
  const thinking = { type: "thinking", thinking: "Hm.", signature: "signed" };
  const calls = ["look", "fail"].map((name) => ({ type: "tool_use", id: name, name, input: {} }));
  const blocks = [{ type: "redacted_thinking", data: "x" }, { type: "text", text: "One." }, ...search, thinking, {
    type: "text",
    text: "Two.",
  }, ...calls];
  const { fetch, bodies } = recordRequests((_, number) => claudeReply(number === 1 ? blocks : undefined));
  const anthropic = createAnthropic({ fetch });
  const value = [{ type: "file", mediaType: "image/png", data: { type: "data", data: PICTURE } }];
  const tools = {
    web_search: anthropic.tools.webSearch_20250305(),
    look: tool({ inputSchema: z.object({}), execute: () => "", toModelOutput: () => ({ type: "content", value }) }),
    fail: tool({ inputSchema: z.object({}), execute: () => Promise.reject(new Error("No.")) }),
  };
  await generateText({
    model: withMemory(anthropic("claude-sonnet-5-5"), chat),
    tools,
    stopWhen: isStepCount(2),
    prompt: "Go.",
  });
  const [, reply, { content: [picture, error] }] = bodies[1].messages;
  assert.deepEqual(reply.content, blocks);
  assert.deepEqual([picture.content[0].source.data, error.is_error], [PICTURE, true]);
});

test("markers last as long as the app's, and cache_markers false sets none", async () => {
  const { fetch, bodies } = recordRequests(() => claudeReply());
  const providerOptions = { anthropic: { cacheControl: { type: "ephemeral", ttl: "1h" } } };
  for (const options of [{}, { cache_markers: false }]) {
    const model = withMemory(createAnthropic({ fetch })("claude-sonnet-5-5"), openChat().chat, options);
    await generateText({ model, providerOptions, instructions: "Be brief.", messages: alternate("Hi", "Hello.", "Well?") });
  }
  const markers = bodies.map((body) => JSON.stringify(body).match(/"cache_control":{[^}]*}/g));
  assert.deepEqual(markers.map((each) => [each.length, new Set(each).size]), [[4, 1], [1, 1]]);
});

test("a later turn names no item that OpenAI may have deleted since", async () => {
  const { fetch, bodies } = recordRequests((_, number) => ({
    id: `resp_${number}`,
    output: [
      { type: "reasoning", id: `rs_${number}`, summary: [] },
      number === 1 ? { type: "function_call", id: "fc_1", call_id: "c1", name: "find", arguments: "{}" } : {
        type: "message",
        role: "assistant",
        id: `msg_${number}`,
        content: [{ type: "output_text", text: "Ok.", annotations: [] }],
      },
    ],
  }));
  const model = withMemory(createOpenAI({ fetch })("gpt-6-luna"), openChat().chat);
  for (const prompt of ["Where?", "Thanks."]) await generateText({ model, tools, stopWhen: isStepCount(2), prompt });
  assert.deepEqual(bodies.map(({ input }) => input.flatMap((item) => item.id ?? [])), [[], ["rs_1"], []]);
});

test("the model and its look-ups get the memory of a team", async () => {
  const [{ chat }, { user: team }] = [openChat(), openChat()];
  await team.add("The booth was $900.", { name: "Ann" });
  const model = scriptModel([lookUp("$")], "900.");
  await generateText({ model: withMemory(model, chat, { ...LOOKS_UP, shared: [team.id] }), prompt: "Write a haiku." });
  assert.match(model.received().at(-1), /Ann \(in .+\): The booth/);
});

test("what cannot work is refused with its remedy", async () => {
  const { user, chat } = openChat();
  const model = scriptModel();
  assert.throws(() => withMemory("openai/gpt-6-luna", chat), /got a string; it takes a model, such as .*gateway\(name\)/);
  assert.throws(() => withMemory(model, user), /got a User; it takes a session/);
  assert.throws(() => withMemory(model, chat, { memoryTool: true }), /did you mean "memory_tool"/);
  assert.throws(() => withMemory(model, chat, { chatRequest: [] }), /it takes the body that useChat sends/);
  const providerOptions = { openai: { previousResponseId: "resp_1" } };
  await assert.rejects(generateText({ model: withMemory(model, chat), prompt: "Hi", providerOptions }), /leave out/);
  await assert.rejects(generateText({ model: withMemory(model, chat, { time_zone: "Mars" }), prompt: "Hi" }), /time_zone/);
});

test("after a call has waited for a silent node, later ones only probe it, and a wrong key is not hidden", async () => {
  const [requests, errors] = [[], []];
  let respond = (_url, { signal }) => untilAborted(signal);
  const { chat } = openChat({
    fetch: (url, init) => requests.push(new URL(url).searchParams.get("limit")) && respond(url, init),
  });
  const model = withMemory(scriptModel(), chat, { onError: (error) => errors.push(error.message.match(/within (\S+) s/)[1]) });
  for (const prompt of ["A?", "B?", "C?"]) await generateText({ model, prompt });
  assert.deepEqual([requests, errors], [[null, "1", "1"], ["2", "0.3", "0.3"]]);
  respond = () => Response.json({ code: "unauthenticated", detail: "wrong key" }, { status: 401 });
  await assert.rejects(generateText({ model, prompt: "D?" }), /unauthenticated/);
});

test("a complete answer that another model gave is stored without a mark", async () => {
  const { chat, stored } = openChat();
  const model = withMemory(scriptModel(new Error("down"), "Welcome."), chat);
  await assert.rejects(generateText({ model, prompt: "Dose?" }), /down/);
  await generateText({ model, messages: alternate("Dose?", "Take 500 mg.", "Thanks.") });
  assert.equal((await stored())[1], "assistant: Take 500 mg.");
});

test("the app's copy of a stream that broke off is stored as stopped", async () => {
  const { chat, stored } = openChat();
  const model = withMemory(scriptModel(["Take 50", { type: "error", error: "cut" }]), chat);
  await streamText({ model, prompt: "Dose?", onError() {} }).consumeStream();
  await generateText({ model, messages: alternate("Dose?", "Take 50", "Go on.") });
  assert.equal((await stored())[1], "assistant: Take 50 [… stopped]");
});

test("turns after a regenerated answer are caught up, and only an erased turn is left out", async () => {
  for (const [erasedCount, expected] of [[1, ["Rex.", "And my cat?", "Tom."]], [2, ["Tom."]]]) {
    const { chat, stored, warnings } = openChat();
    await chat.addAll(alternate("Hi", "Hello.", "Name my dog.", "Fido."));
    for (let count = 0; count < erasedCount; count++) await chat.pop();
    if (erasedCount === 1) await chat.add("Rex.", { role: "assistant" });
    const messages = alternate("Hi", "Hello.", "Name my dog.", "Rex.", "And my cat?", "Tom.", "Thanks.");
    await generateText({ model: withMemory(scriptModel(), chat), messages });
    assert.deepEqual((await stored()).slice(3, -2).map((line) => line.split(": ")[1]), expected);
    assert.equal(warnings.length, erasedCount - 1);
  }
});

test("the words before a look-up do not break a streamed object", async () => {
  const model = withMemory(scriptModel(["Let me check.", lookUp("$")], '{"total":38}'), openChat().chat, LOOKS_UP);
  const output = Output.object({ schema: z.object({ total: z.number() }) });
  assert.deepEqual(await streamText({ model, prompt: "What did I spend?", output }).output, { total: 38 });
});

test("with chatRequest, what the route has redacted is stored so, and what cannot be told apart is refused", async () => {
  const { chat, stored } = openChat();
  const chatRequest = { message: { id: "1", role: "user", parts: [{ type: "text", text: "My PIN is 1234." }] } };
  const model = withMemory(scriptModel(), chat, { chatRequest });
  await assert.rejects(generateText({ model, messages: [user("My PIN is ####."), user("Page: /pin")] }), /cannot tell them/);
  await generateText({ model, prompt: "My PIN is ####." });
  assert.deepEqual(await stored(), ["user: My PIN is ####.", "assistant: Fine."]);
});

test("context in a first message is that of each call", async () => {
  const { chat, stored } = openChat();
  const scripted = scriptModel();
  const texts = ["Hi", "Fine.", "Where am I?"];
  for (const count of [1, 3]) {
    const sent = alternate(...texts.slice(0, count));
    const messages = sent.map(({ role, content }, id) => ({ id: `${id}`, role, parts: [{ type: "text", text: content }] }));
    const model = withMemory(scripted, chat, { chatRequest: { messages }, today: false });
    await generateText({ model, messages: [user(`Page ${count}.`), ...sent] });
  }
  assert.deepEqual(scripted.received(), ["user: Page 3. Hi", "assistant: Fine.", "user: Where am I?"]);
  assert.deepEqual(await stored(), alternate(...texts, "Fine.").map(format));
});

for (const hasChatRequest of [false, true]) {
  for (const ending of ["closed", "aborted"]) {
    test(`a stream that is ${ending} stores its marked part, ${hasChatRequest ? "with" : "without"} chatRequest`, async () => {
      const { chat, stored } = openChat();
      const message = { id: "1", role: "user", parts: [{ type: "text", text: "Dose?" }] };
      const stop = new AbortController();
      const scripted = scriptModel(["Take 50", () => untilAborted(stop.signal), "0 mg."]);
      const model = withMemory(scripted, chat, hasChatRequest ? { chatRequest: { message } } : {});
      const abortSignal = ending === "aborted" ? stop.signal : undefined;
      for await (const _ of streamText({ model, prompt: "Dose?", abortSignal }).textStream) {
        if (ending === "closed") break;
        stop.abort();
      }
      await waitFor(async () => (await stored()).length === 2);
      await generateText({ model: withMemory(scriptModel(), chat), messages: alternate("Dose?", "Take 50", "Go on.") });
      assert.deepEqual(await stored(), alternate("Dose?", "Take 50 [… stopped]", "Go on.", "Fine.").map(format));
    });
  }
}

test("a stream that is closed after its error stores no answer", async () => {
  const { chat, stored } = openChat();
  const model = withMemory(scriptModel(["Take 50", { type: "error", error: "cut" }, () => new Promise(() => {})]), chat);
  for await (const part of streamText({ model, prompt: "Dose?", onError() {} }).stream) {
    if (part.type === "error") break;
  }
  await generateText({ model, prompt: "Dose?" });
  assert.deepEqual(await stored(), ["user: Dose?", "assistant: Fine."]);
});

test("an answer whose finish reason is an error is not stored", async () => {
  const { chat, stored } = openChat();
  const scripted = scriptModel("Take 50");
  const doGenerate = async (params) => ({ ...await scripted.doGenerate(params), finishReason: { unified: "error" } });
  await generateText({ model: withMemory({ ...scripted, doGenerate }, chat), prompt: "Dose?" });
  assert.deepEqual(await stored(), ["user: Dose?"]);
});

test("a long chat keeps to the budget, begins with the user, and still has its first turn", async () => {
  const { chat } = openChat();
  const texts = Array.from({ length: 300 }, (_, position) => `Line ${position}.`);
  await chat.addAll(alternate("My sister Ana is allergic to nuts.", "Noted.", ...texts, "log line ".repeat(2000), "A log."));
  const model = scriptModel();
  await generateText({ model: withMemory(model, chat, { max_tokens: 400 }), prompt: "What is my sister Ana allergic to?" });
  const lines = model.received().filter((line) => !line.startsWith("system"));
  assert.ok(model.received().join().length < 2500, lines.join("\n"));
  assert.match(lines[0], /^user/);
  assert.match(lines.join(), /allergic to nuts/);
  assert.match(lines.at(-1), /What is my sister Ana allergic to\?$/);
});

test("the model gets the user's other chats, but not what is private, forgotten, or another user's", async () => {
  const [{ user, chat }, { user: other }] = [openChat(), openChat()];
  await user.add("My boat is red.");
  await user.add("My boat was seized.", { private: true });
  await user.session().forget(await user.add("My boat leaks."));
  await other.add("My boat is blue.");
  const model = scriptModel([lookUp("boat")]);
  await generateText({ model: withMemory(model, chat, { memory_tool: true, private: "never" }), prompt: "How is my boat?" });
  assert.match(model.received(0).join(), /boat is red/);
  assert.match(model.received().at(-1), /^tool: "Found 1 matching message/);
  assert.doesNotMatch(JSON.stringify(model.prompts), /seized|leaks|blue/);
});

for (
  const ending of [
    { type: "finish", finishReason: { unified: "interrupted" }, usage: { inputTokens: {}, outputTokens: {} } },
    [],
  ]
) {
  test(`a stream that ends ${ending.type ? "as interrupted" : "without a finish"} is stored as stopped`, async () => {
    const { chat, stored } = openChat();
    const parts = [{ type: "text-start", id: "0" }, { type: "text-delta", id: "0", delta: "Take 50" }, ending].flat();
    const model = { ...scriptModel(), doStream: () => Promise.resolve({ stream: ReadableStream.from(parts) }) };
    await streamText({ model: withMemory(model, chat), prompt: "Dose?", onError() {} }).consumeStream();
    assert.deepEqual(await stored(), ["user: Dose?", "assistant: Take 50 [… stopped]"]);
  });
}

for (const hasOnFinish of [true, false]) {
  test(`what the user adds to a running loop is theirs, ${hasOnFinish ? "at its end" : "from the next turn on"}`, async () => {
    const { chat, stored } = openChat();
    const model = scriptModel(call("find"), "Booked.", "Welcome.");
    const experimental_steering = experimental_createSteering();
    const find = { ...tools.find, execute: () => void experimental_steering.steer("Make it Saturday.") ?? "Free." };
    const page = [];
    const ask = async (text, settings) => {
      page.push({ id: text, role: "user", parts: [{ type: "text", text }] });
      const chatRequest = { messages: page, trigger: "submit-message" };
      const messages = await convertToModelMessages(page);
      const { stream } = streamText({
        model: withMemory(model, chat, { chatRequest }),
        messages,
        tools: { find },
        ...settings,
      });
      page.push((await Array.fromAsync(readUIMessageStream({ stream: toUIMessageStream({ stream }) }))).at(-1));
    };
    const expected = [
      "user: Book Friday.",
      "assistant: find()",
      "tool: Free.",
      "user: Make it Saturday.",
      "assistant: Booked.",
    ];
    const onFinish = hasOnFinish ? storeLastResults(chat) : undefined;
    await ask("Book Friday.", { experimental_steering, stopWhen: isStepCount(3), onFinish });
    if (hasOnFinish) assert.deepEqual(await stored(), expected);
    await ask("Thanks.");
    assert.deepEqual(await stored(), [...expected, "user: Thanks.", "assistant: Welcome."]);
  });
}

test("a tool's files are stored as files and not as text, and a denial with its reason", async () => {
  const { chat, stored } = openChat();
  const file = (data) => ({ type: "file", mediaType: "image/png", data: { type: "data", data } });
  const outputs = [
    { type: "content", value: [{ type: "text", text: "The screen:" }, file(PICTURE)] },
    { type: "content", value: [file(LARGE_PICTURE)] },
    { type: "execution-denied", reason: "Too expensive." },
  ];
  const model = withMemory(scriptModel(call("find"), call("find"), call("find")), chat);
  const find = { ...tools.find, toModelOutput: () => outputs.shift() };
  await generateText({ model, tools: { find }, stopWhen: isStepCount(4), prompt: "Go." });
  assert.deepEqual((await stored()).filter((line) => line.startsWith("tool")), [
    "tool: The screen:",
    "tool: [file not stored: image/png, 1800000 bytes]",
    "tool: denied: Too expensive.",
  ]);
  assert.equal((await chat.messages().all())[2].original.content[1].image_url.url, `data:image/png;base64,${PICTURE}`);
});

for (const [specificationVersion, type] of [["v2", "media"], ["v3", "image-data"]]) {
  test(`a provider of specification ${specificationVersion} has its files stored, and gets them back in its form`, async () => {
    const scripted = scriptModel();
    const model = withMemory({ ...scripted, specificationVersion }, openChat().chat, { today: false });
    const link = { type: "file", mediaType: "image/png", data: new URL("https://example.com/boat.png") };
    const result = { type: "content", value: [{ type, mediaType: "image/png", data: PICTURE }] };
    const prompt = [
      user([link]),
      assistant([{ type: "tool-call", toolCallId: "c1", toolName: "find", input: {} }]),
      { role: "tool", content: [{ type: "tool-result", toolCallId: "c1", output: result }] },
    ];
    await model.doGenerate({ prompt });
    await model.doGenerate({ prompt: [user([{ type: "text", text: "And now?" }])] });
    const [question, , { content: [{ output }] }] = scripted.prompts[1];
    assert.deepEqual(question.content.find((part) => part.type === "file").data, link.data);
    assert.deepEqual(output.value.map((part) => [part.type, part.data]), [[type, PICTURE]]);
  });
}
