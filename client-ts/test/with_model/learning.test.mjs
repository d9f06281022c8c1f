// Notes and answers. ENGRAM_URL is a node with the model of tests/fake_note_taker.py, which reads messages only on request.
// The model takes some seconds for a prompt with "slowly", and fails for one with "breakdown".
import assert from "node:assert/strict";
import { test } from "node:test";

const { Engram } = await import(`${process.env.ENGRAM_JS}/src/index.js`);
const engram = new Engram();
const uniqueId = (name) => `${name} ${Math.random().toString(36).slice(2)}`;
const listTexts = async (notes, options) => (await notes.list(options).all()).map((note) => note.text);

/** Return a new user, and a session in which the user has said `texts`. */
async function createConversation(...texts) {
  const user = engram.user(uniqueId("ann"));
  const session = engram.session(uniqueId("monday"), { user_id: user.id });
  await session.addAll(texts.map((text) => ["user", text]));
  return { user, session };
}

/** Return a client, and the URLs that it has requested. */
function createWatchedClient(options = {}, send = fetch) {
  const urls = [];
  const watched = (url, init) => {
    urls.push(url);
    return send(url, init);
  };
  return { client: new Engram({ log: () => {}, ...options, fetch: watched }), urls };
}

for (const kind of ["user", "session"]) {
  test(`the notes of a ${kind} are learned, listed, corrected and forgotten`, async () => {
    const { [kind]: owner, session } = await createConversation("[home] I live in Oslo");
    assert.equal((await owner.learn({ wait: 0 })).pending_messages, 1);
    const { notes: [oslo], pending_messages } = await owner.learn();
    assert.deepEqual([oslo.text, pending_messages], ["Noted: I live in Oslo", 0]);
    await session.add("[home replaces Oslo] I live in Porto [likes] I like trains");
    await owner.learn({ wait: 20 });

    const [porto] = await owner.notes.list({ kind: "home" }).all();
    assert.equal((await listTexts(owner.notes, { history: true })).length, 3);
    assert.equal((await owner.notes.correct(porto, { text: "Lives in Braga." })).by, "client");
    assert.deepEqual(await listTexts(owner.notes, { query: "braga" }), ["Lives in Braga."]);
    assert.deepEqual([await owner.notes.forget(porto), await owner.notes.forget(porto.id)], [true, false]);
    assert.deepEqual(await listTexts(owner.notes, { kind: "home" }), [oslo.text]);
    await assert.rejects(owner.notes.correct(porto, { kind: "other" }), { name: "NotFoundError" });
  });

  test(`an answer for a ${kind} cites its memory`, async () => {
    const { [kind]: owner } = await createConversation("My boat is at the lake.");

    const { supported, citations } = await owner.answer("Where is my boat?", { max_tokens: 500, now: new Date() });

    assert.deepEqual([supported, citations[0].quote], [true, "My boat is at the lake"]);
  });
}

test("a note that was found is erased, and its message stays", async () => {
  const { user, session } = await createConversation("[home] I live in Oslo");
  await user.learn();
  const [hit] = await user.search("Oslo", { kinds: ["notes"] });
  assert.match(String(hit), /\] note: Noted: I live in Oslo$/);

  assert.deepEqual([await user.session().forget(hit), await session.forget(hit)], [true, false]);

  assert.deepEqual(await listTexts(user.notes), []);
  assert.equal((await session.message(hit.source.message_id)).content, "[home] I live in Oslo");
});

test("a session that does not exist has no notes, and answers from its user", async () => {
  const { user } = await createConversation("My boat is at the lake.");
  const session = engram.session(uniqueId("tuesday"), { user_id: user.id });

  assert.deepEqual(await listTexts(session.notes), []);
  assert.equal((await session.learn()).pending_messages, 0);
  assert.equal((await session.answer("Where is my boat?")).answer, "");
  assert.equal((await session.answer("Where is my boat?", { scope: "user" })).supported, true);
});

test("no call reaches the notes or answers of another user's session", async () => {
  const { session } = await createConversation("[likes] I like boats");
  const [note] = (await session.learn()).notes;
  const bobs = engram.session(session.id, { user_id: "bob" });

  for (
    const call of [
      () => bobs.notes.list().all(),
      () => bobs.notes.correct(note, { kind: "other" }),
      () => bobs.notes.forget(note),
      () => bobs.learn(),
      () => bobs.answer("What about boats?"),
    ]
  ) await assert.rejects(call, { name: "ConflictError" }, String(call));
});

test("profile false leaves the notes out", async () => {
  const { user } = await createConversation("[diet] I eat no meat");
  await user.learn();

  const withNotes = await user.context(undefined, { profile: true });
  const without = await user.context(undefined, { profile: false });

  assert.deepEqual([withNotes, without].map(({ context }) => context.includes("Noted:")), [true, false]);
});

test("settings change only where they are given, and again reads with the new ones", async () => {
  const { user } = await createConversation("[likes] I like boats");
  await user.learn();

  await engram.learning.configure({ instructions: "Be brief." });
  await engram.learning.configure({ excluded_kinds: ["health"] });

  const { model, enabled, instructions, excluded_kinds } = await engram.learning.status();
  assert.deepEqual([model, enabled, instructions, excluded_kinds], ["fake-note-taker", true, "Be brief.", ["health"]]);
  assert.equal((await user.learn({ wait: 0 })).pending_messages, 0);
  assert.equal((await user.learn({ wait: 0, again: true })).pending_messages, 1);
  const skipped = await user.learn({ wait: 0, skipped: true, until: 1 });
  assert.deepEqual([skipped.pending_messages, skipped.until, (await engram.learning.status()).skipped_messages], [0, 1, 0]);
});

test("learn and answer outlast the timeouts of the client and of an attempt", async () => {
  const { user } = await createConversation("[likes] I row slowly");
  const url = [process.env.ENGRAM_URL, "http://second.invalid:1"];
  const send = (target, init) => fetch(target.replace(url[1], url[0]), init);
  const { client, urls } = createWatchedClient({ url, timeoutMs: 1000 }, send);

  const [progress, answer] = await Promise.all([client.user(user.id).learn(), client.user(user.id).answer("Do I row?")]);

  assert.deepEqual([progress.notes.length, answer.supported, urls.length], [1, true, 2]);
});

test("an answer is not retried once the model may have been called", async () => {
  const { user } = await createConversation("My boat is at the lake.");
  const loseResponse = () => Promise.reject(new TypeError("the response was lost, as planned"));

  for (
    const [question, options, send, code] of [
      ["Has my boat had a breakdown?", {}, fetch, "model_failed"],
      ["Does my boat go slowly?", { timeoutMs: 300 }, fetch, ""],
      ["Where is my boat?", {}, loseResponse, ""],
    ]
  ) {
    const { client, urls } = createWatchedClient({}, send);
    await assert.rejects(client.user(user.id).answer(question, options), { name: "UnavailableError", code });
    assert.equal(urls.length, 1, question);
  }
});

test("an answer is retried if no node has taken it", async () => {
  const { user } = await createConversation("My boat is at the lake.");
  const refusals = [new Response("", { status: 503 })];
  const { client } = createWatchedClient({}, (url, init) => Promise.resolve(refusals.pop() ?? fetch(url, init)));

  assert.equal((await client.user(user.id).answer("Where is my boat?")).supported, true);
});

test("wrong arguments are refused before anything is sent", async () => {
  const { client, urls } = createWatchedClient();
  const user = client.user("ann");

  for (
    const call of [
      () => user.learn({ wait: "long" }),
      () => user.answer({ question: "Where?" }),
      () => user.answer("Where?", { scope: "user" }),
      () => user.notes.correct("n", "Lives in Porto."),
      () => client.learning.configure({ excluded_kinds: "health" }),
      () => client.context("boat", { user_id: "ann", profile: "false" }),
    ]
  ) await assert.rejects(call, { name: "InvalidError" }, String(call));
  assert.deepEqual(urls, []);
});
