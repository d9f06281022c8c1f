// Files of users and agents. ENGRAM_URL is a node.
import assert from "node:assert/strict";
import { test } from "node:test";

const { Engram } = await import(`${process.env.ENGRAM_JS}/src/index.js`);
const engram = new Engram();
const uniqueId = (name) => `${name} ${Math.random().toString(36).slice(2)}`;
const CATS = "Zoë's cats are allowed in the flat.";
const QUESTION = "Are cats allowed in the flat?";

test("a file is in its user's contexts, unless files are off", async () => {
  const [ann, bob] = [engram.user(uniqueId("ann")), engram.user(uniqueId("bob"))];
  await ann.addFile("flat/lease.txt", CATS);
  await ann.add(QUESTION);

  const readPrompt = async (options) => (await ann.prompt("openai", options)).context;
  for (const context of [(options) => ann.context(QUESTION, options), readPrompt]) {
    assert.ok((await context()).text.includes(`- [flat/lease.txt] ${CATS}`));
    assert.ok(!(await context({ files: "off" })).text.includes(CATS));
  }
  assert.equal((await bob.context(QUESTION)).text, "");
});

test("a file may have the name of a route", async () => {
  assert.equal((await engram.user(uniqueId("ann")).addFile("search", CATS)).name, "search");
});

test("a text, bytes, a part of a buffer and a Blob are the same file", async () => {
  const user = engram.user(uniqueId("ann"));
  const bytes = new TextEncoder().encode(CATS);
  const part = new TextEncoder().encode(`xx${CATS}yy`).subarray(2, -2);
  const statuses = [];
  for (const content of [CATS, bytes, bytes.slice().buffer, part, new Blob([bytes])]) {
    statuses.push((await user.addFile("a.txt", content)).status);
  }
  assert.deepEqual(statuses, ["created", "unchanged", "unchanged", "unchanged", "unchanged"]);
});

test("other content under a name is refused with replaces: false, and an error page in any case", async () => {
  const user = engram.user(uniqueId("ann"));
  await user.addFile("pets.txt", CATS, { replaces: false });

  await assert.rejects(user.addFile("pets.txt", "No cats.", { replaces: false }), {
    name: "ConflictError",
    code: "file_conflict",
  });
  await assert.rejects(user.addFile("pets.txt", "<html><h1>404 Not Found</h1></html>"), { code: "unreadable_file" });

  assert.equal((await user.addFile("pets.txt", CATS, { replaces: false })).status, "unchanged");
});

test("files are listed, read, searched and forgotten only as a whole", async () => {
  const [user, agent_id] = [engram.user(uniqueId("ann")), uniqueId("shop")];
  const first = await user.files.add("flat/100% lease?.txt", CATS);
  await user.files.add(first.name, "No cats any more.");
  await engram.files({ agent_id }).add("rules.txt", "Cats may not use the lift.");

  const [listed] = await user.files.list({ prefix: "flat/" }).all();
  const hits = await user.files.search("cats");

  assert.equal((await user.files.read(listed, { as_of: first.index })).text.trim(), CATS);
  assert.equal(String(hits), `[${first.name}] No cats any more.`);
  assert.equal((await user.files.search("cats", { agent_id })).results.length, 2);
  await assert.rejects(user.session().forget(hits.results[0]), /user\.files\.forget\(.*erases the whole file/);
  assert.deepEqual([await user.files.forget(listed), await user.files.forget(first.name)], [true, false]);
});

test("wrong input is refused before anything is sent", async () => {
  const offline = new Engram({ fetch: () => assert.fail("sent"), timeoutMs: 1 });
  const user = offline.user("ann");
  const large = { size: 50 * 1024 * 1024 + 1, arrayBuffer: () => assert.fail("read") };

  await assert.rejects(user.addFile("a.pdf", large), { name: "TooLargeError", message: /52428801 bytes/ });
  await assert.rejects(user.addFile(new Blob(["Hi"])), /pass the name first/);
  await assert.rejects(user.addFile("lease.pdf"), /content is undefined/);
  assert.throws(() => offline.files({}), /pass \{ user_id \} or \{ agent_id \}/);
});
