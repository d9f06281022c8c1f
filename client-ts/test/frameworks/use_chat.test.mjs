// What the user of a `useChat` app does, and what the session then has.
import "./only_loopback.mjs";
import assert from "node:assert/strict";
import { test } from "node:test";
import { isStepCount, lastAssistantMessageIsCompleteWithApprovalResponses, tool, validateUIMessages } from "ai";
import { loadMessages, storeLastResults, withMemory } from "engram-js/ai-sdk";
import { z } from "zod";
import { BrowserChat } from "./browser_chat.mjs";
import { openChat, PICTURE, waitFor } from "./chats.mjs";
import { call, lookUp, scriptModel, untilAborted } from "./scripted_model.mjs";

/** Return an app whose `browser` is another after each `reload`. `settings` change the route's arguments of `streamText`. */
function openApp(replies, settings = {}) {
  const app = { ...openChat(), model: scriptModel(...replies), cancelCount: 0 };
  const tools = {
    find: tool({ inputSchema: z.object({}), execute: () => ({ place: "lake" }) }),
    cancel: tool({ inputSchema: z.object({}), execute: () => `Cancelled ${++app.cancelCount}.` }),
  };
  const configure = (chatRequest) => ({
    model: withMemory(app.model, app.chat, { memory_tool: true, today: false, chatRequest }),
    onFinish: storeLastResults(app.chat),
    tools,
    toolApproval: { cancel: "user-approval" },
    stopWhen: isStepCount(5),
    onError() {},
    ...settings,
  });
  app.open = (messages) => new BrowserChat(configure, { messages });
  app.browser = app.open();
  app.load = () => loadMessages(app.chat, { approvals: ["cancel"] });
  app.reload = async () => app.browser = app.open(await app.load());
  app.send = (text, more) => app.browser.sendMessage({ text, ...more });
  app.approve = async (approved) => {
    const { approval } = app.browser.lastMessage.parts.find((part) => part.state === "approval-requested");
    await app.browser.addToolApprovalResponse({ id: approval.id, approved });
    assert.ok(lastAssistantMessageIsCompleteWithApprovalResponses(app.browser));
    await app.browser.sendMessage();
  };
  /** A part of a reply: the user stops it once the browser shows `text`. */
  app.stopAt = (text, rest = untilAborted) => async (signal) => {
    await waitFor(() => describe(app.browser.messages).at(-1).includes(text));
    await app.browser.stop();
    await rest(signal);
  };
  return app;
}

function describe(messages) {
  const describePart = ({ type, text, url, state, output }) =>
    text?.trim() ?? url ?? (state && `${type} ${state.replace(/denied/, "error")} ${JSON.stringify(output)}`);
  return messages.map(({ role, parts }) => `${role}: ${parts.map(describePart).filter(Boolean).join(" ")}`);
}

test("the browser gets neither memories nor look-ups, and the same chat after a reload", async () => {
  const app = openApp([["Let me check.", lookUp("$"), call("find")], "A lot."]);
  await app.user.add("The taxi was $38.");
  await app.send("What did the taxi cost?", {
    files: [{ type: "file", mediaType: "image/png", url: `data:image/png;base64,${PICTURE}` }],
  });
  const loaded = await validateUIMessages({ messages: await app.load() });
  assert.match(app.model.received().join(), /\$38/);
  assert.doesNotMatch(JSON.stringify([app.browser.messages, loaded]), /\$38|search_memory|recalled/);
  assert.deepEqual(describe(loaded).slice(1), describe(app.browser.messages).slice(1));
  assert.deepEqual(loaded[0].parts.map((part) => part.url ?? part.text).sort(), [
    "What did the taxi cost?",
    `data:image/png;base64,${PICTURE}`,
  ]);
});

for (const isReloaded of [false, true]) {
  for (const [position, name] of ["first", "second"].entries()) {
    test(`an edit and a regeneration of the ${name} turn erase what follows${isReloaded ? ", after a reload" : ""}`, async () => {
      const app = openApp(["One.", "Two.", "Three.", "Again.", "Edited."]);
      for (const text of ["A?", "B?", "C?"]) await app.send(text);
      const before = (await app.stored()).slice(0, 2 * position);
      if (isReloaded) await app.reload();
      await app.browser.regenerate({ messageId: app.browser.messages[2 * position + 1].id });
      assert.deepEqual(await app.stored(), [...before, `user: ${"AB"[position]}?`, "assistant: Again."]);
      await app.send("D?", { messageId: app.browser.messages[2 * position].id });
      assert.deepEqual(app.model.received(), [...before, "user: D?"]);
      assert.deepEqual(await app.stored(), [...before, "user: D?", "assistant: Edited."]);
    });
  }
}

test("a regenerated run is rewound once, however many steps it has", async () => {
  const app = openApp(["No idea.", call("find"), "At the lake."]);
  await app.send("Where?");
  await app.browser.regenerate();
  assert.deepEqual(await app.stored(), [
    "user: Where?",
    "assistant: find()",
    'tool: {"place":"lake"}',
    "assistant: At the lake.",
  ]);
});

test("a chat that was stored by other means can be edited, and a private question stays private", async () => {
  const app = openApp(["Get well."]);
  await app.chat.addAll([["user", "I am il."], ["assistant", "Pardon?"]], { private: true });
  await app.reload();
  await app.send("I am ill.", { messageId: app.browser.messages[0].id });
  assert.deepEqual(await app.stored(), ["user: I am ill.", "assistant: Get well."]);
  assert.equal((await app.chat.latest(2))[0].private, true);
});

test("an edited question keeps its speaker and its link", async () => {
  const app = openApp(["Get well."]);
  await app.chat.add("I am il.", { name: "Ann", reply_to: "earlier" });
  await app.reload();
  await app.send("I am ill.", { messageId: app.browser.messages[0].id });
  const [{ content, name, reply_to }] = await app.chat.latest(2);
  assert.deepEqual([content, name, reply_to], ["I am ill.", "Ann", "earlier"]);
});

test("a tab with an older or empty copy of the chat erases nothing, also if its ids repeat", async () => {
  const app = openApp(["One.", "Two.", "Three.", "Four."]);
  await app.send("A?");
  const [older, empty] = [app.open(app.browser.messages), app.open([])];
  await app.send("B?");
  await older.sendMessage({ text: "C?" });
  await empty.sendMessage({ id: app.browser.messages[0].id, parts: [{ type: "text", text: "D?" }] });
  assert.equal((await app.stored()).map((line) => line.split(" ")[1]).join(" "), "A? One. B? Two. C? Three. D? Four.");
});

test("a blank message or edit is refused, and the chat goes on", async () => {
  const errors = [];
  const app = openApp(["One.", "Two."], { onError: ({ error }) => errors.push(error.message) });
  await app.send("A?");
  await app.send("  ");
  await app.send("B?");
  await app.send(" ", { messageId: app.browser.messages[0].id });
  assert.deepEqual(errors, Array(2).fill("the user's message is blank; it takes a text or a file"));
  assert.deepEqual(await app.stored(), ["user: A?", "assistant: One.", "user: B?", "assistant: Two."]);
});

test("a stopped answer is stored as stopped, once", async () => {
  const app = openApp([]);
  app.model.replies.push(["Let me check.", lookUp("mg")], ["Take 50", app.stopAt("Take 50")], "0 mg.");
  await app.send("Dose?");
  await waitFor(async () => (await app.stored()).length === 3);
  await app.send("Go on.");
  assert.deepEqual((await app.stored()).slice(2), ["assistant: Take 50 [… stopped]", "user: Go on.", "assistant: 0 mg."]);
});

test("a route without abortSignal stores a stopped answer as stopped, too", async () => {
  const app = openApp([], { abortSignal: undefined });
  app.model.replies.push(["Take 50", app.stopAt("Take 50", () => new Promise(() => {}))]);
  await app.send("Dose?");
  await waitFor(async () => (await app.stored()).length === 2);
  assert.deepEqual(await app.stored(), ["user: Dose?", "assistant: Take 50 [… stopped]"]);
});

for (const action of ["asks", "regenerates"]) {
  test(`a route that reads on does not store a stopped stream's end after the user ${action} again`, async () => {
    const app = openApp([], { abortSignal: undefined, consumesStream: true });
    const late = Promise.withResolvers();
    app.model.replies.push(
      ["Let me check.", lookUp("mg")],
      ["Take 50", app.stopAt("Take 50", () => late.promise), "0 mg."],
      "Ask a doctor.",
    );
    await app.send("Dose?");
    await (action === "asks" ? app.send("For a child.") : app.browser.regenerate());
    late.resolve();
    await waitFor(() => app.warnings.length);
    const stopped = ["assistant: Let me check. search_memory()", "assistant: Take 50 [… stopped]", "user: For a child."];
    assert.deepEqual(await app.stored(), ["user: Dose?", ...action === "asks" ? stopped : [], "assistant: Ask a doctor."]);
  });
}

test("the result of a run's only step is there after a reload", async () => {
  const app = openApp([call("find")], { stopWhen: undefined });
  await app.send("Where?");
  assert.deepEqual(describe(await app.load()), ["user: Where?", 'assistant: tool-find output-available {"place":"lake"}']);
});

test("questions that got no answer are stored once", async () => {
  const app = openApp([new Error("down"), new Error("down"), "Both."]);
  for (const text of ["A?", "B?", "C?"]) await app.send(text);
  assert.deepEqual(await app.stored(), ["user: A?", "user: B?", "user: C?", "assistant: Both."]);
});

for (const isApproved of [true, false]) {
  for (const isReloaded of [false, true]) {
    test(`a tool that is ${isApproved ? "approved" : "denied"}${isReloaded ? " after a reload" : ""} has one result`, async () => {
      const app = openApp([[call("cancel"), lookUp("order"), call("find")], "Done.", "Welcome."]);
      await app.send("Cancel it.");
      if (isReloaded) await app.reload();
      await app.approve(isApproved);
      await app.send("Thanks.");
      const results = (await app.stored()).filter((line) => line.startsWith("tool")).sort();
      assert.deepEqual(results, [isApproved ? "tool: Cancelled 1." : "tool: denied", 'tool: {"place":"lake"}']);
      assert.equal(app.model.prompts[1].at(-1).content.length, 3);
      assert.deepEqual((await app.stored()).slice(-3), ["assistant: Done.", "user: Thanks.", "assistant: Welcome."]);
    });
  }
}

for (const seed of [1, 2, 3]) {
  test(`whatever a user does, the session has what the browser shows: seed ${seed}`, async () => {
    const app = openApp([]);
    let state = seed;
    const choose = (list) => list[(state = state * 48271 % 2147483647) % list.length];
    const questions = () => app.browser.messages.filter((message) => message.role === "user");
    const askings = [
      (text) => app.send(text),
      (text) => app.send(text),
      (text) => app.send(text, { messageId: choose(questions().slice(-3))?.id }),
      (text) => questions().length ? app.browser.regenerate({ messageId: choose(questions().slice(-2)).id }) : app.send(text),
    ];
    for (let turn = 0; turn < Number(process.env.TURNS ?? 30); turn++) {
      const steps = [choose([[], [lookUp("yes")], [["Wait.", lookUp("yes"), call("find")]], [call("find")], [call("cancel")]])]
        .flat();
      const answer = choose(["Sure?", "Sure?", `Answer ${turn}.`, ["Half", app.stopAt("Half")]]);
      app.model.replies.push(...steps, answer);
      await choose(askings)(choose(["Yes", "Yes", `Question ${turn}?`]));
      if (app.model.replies.length && choose([true, false])) await app.reload();
      if (app.model.replies.length) await app.approve(choose([true, false]));
      if (Array.isArray(answer)) await waitFor(async () => (await app.chat.latest(1))[0].content.startsWith("Half"));
      const [loaded, shown] = [await app.load(), app.browser.messages].map((each) =>
        describe(each).join("\n").replaceAll(" [… stopped]", "")
      );
      assert.equal(loaded, shown);
      if (choose([true, false, false])) await app.reload();
    }
    assert.deepEqual(app.warnings, []);
  });
}
