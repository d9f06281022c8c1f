// Edits, titles, projects and merges. ENGRAM_URL is a node.
import assert from "node:assert/strict";
import { test } from "node:test";

const { Engram } = await import(`${process.env.ENGRAM_JS}/src/index.js`);
const engram = new Engram();
const uniqueId = (name) => `${name} ${Math.random().toString(36).slice(2)}`;

async function ask(user, attributes, options) {
  const chat = user.session(uniqueId("asks"), { recall: false, ...attributes });
  await chat.add("Where do I live?");
  return JSON.stringify(await chat.prompt("openai", options));
}

test("a message is edited in its place, and can be kept from recall", async () => {
  const user = engram.user(uniqueId("ann"));
  const chat = user.session(uniqueId("chat"));
  const [typo] = await chat.addAll([["user", "I live in Oslp."], ["assistant", "Noted."]]);

  const version = await chat.updateMessage(typo, "I live in Oslo.");

  assert.deepEqual((await chat.messages().all()).map((each) => each.content), ["I live in Oslo.", "Noted."]);
  assert.equal((await chat.message(typo.id)).version, version);
  await assert.rejects(chat.updateMessage(typo, { content: "No.", if_version: typo.index }), {
    name: "ConflictError",
    status: 412,
  });
  assert.match(await ask(user), /Oslo/);
  assert.doesNotMatch(await ask(user, {}, { recall: "off" }), /Oslo/);
  await user.session().updateMessage((await user.search("Oslo")).results[0], { recall: false });
  assert.doesNotMatch(await ask(user), /Oslo/);
});

test("a chat is renamed, and moves to a project with its own facts and files", async () => {
  const user = engram.user(uniqueId("ann"));
  const chat = user.session(uniqueId("chat"), { project: "trip" });
  await chat.add("I live in Oslo.");
  await user.pin("The house is red.", { project: "7" });
  await user.addFile("deed.txt", "Where I live is called Bakken.", { project: "7" });

  await chat.update({ title: "Home", project: "7" });
  await chat.add("The same object goes on.");

  assert.deepEqual((await user.sessions({ project: "7" }).all()).map((each) => each.title), ["Home"]);
  for (const word of [/Oslo/, /is red/, /Bakken/]) {
    assert.match(await ask(user, { project: "7" }), word);
    assert.match((await user.context("Where do I live?", { project: "7" })).text, word);
    assert.doesNotMatch(await ask(user), word);
  }
  assert.equal(await user.unpin("The house is red.", { project: "7" }), true);
  await assert.rejects(chat.update({}), /nothing is given/);
});

test("an account takes over a guest, and a session without an owner", async () => {
  const [user, guest] = [engram.user(uniqueId("ann")), engram.user(uniqueId("guest"))];
  const unowned = engram.session(uniqueId("unowned"));
  await guest.session(uniqueId("chat")).add("I live in Oslo.");
  await unowned.add("I live by the harbour.");

  assert.equal((await user.merge(guest.id)).sessions, 1);
  await unowned.update({ user_id: user.id });

  assert.match(await ask(user), /Oslo.*harbour/);
  assert.deepEqual(await guest.sessions().all(), []);
});
