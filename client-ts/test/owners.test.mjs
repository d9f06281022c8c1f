// Calls that name an owner, and what deletes report. ENGRAM_URL is a node.
import assert from "node:assert/strict";
import { test } from "node:test";

const { Engram } = await import(`${process.env.ENGRAM_JS}/src/index.js`);
const engram = new Engram();
const uniqueId = (name) => `${name} ${Math.random().toString(36).slice(2)}`;

async function assertConflicts(calls) {
  for (const call of calls) await assert.rejects(call, { name: "ConflictError" }, String(call));
}

for (const field of ["user_id", "agent_id"]) {
  test(`no call reads or changes a session with another ${field}`, async () => {
    const anns = engram.session(uniqueId("monday"), { [field]: "ann" });
    const [message, fact] = [await anns.add("My boat is at the lake."), await anns.pin("Ann rows.")];
    const statement = await anns.knowledge.state("likes", "boats");
    const bobs = engram.session(anns.id, { [field]: "bob" });
    await assertConflicts([
      ...["facts", "view", "pop", "clear", "delete", "summarize"].map((name) => () => bobs[name]()),
      ...["messages", "summaries", "history"].map((name) => () => bobs[name]().all()),
      ...["search", "context"].map((name) => () => bobs[name]("boat")),
      ...["message", "forget"].map((name) => () => bobs[name](message.id)),
      () => bobs.unpin(fact),
      () => bobs.diff(0),
      () => bobs.setVisibility("Shared"),
      () => bobs.update({ title: "Mine" }),
      () => bobs.updateMessage(message, "Mine."),
      () => bobs.knowledge.ask(),
      () => bobs.knowledge.forget(statement),
      () => bobs.graph.related("boats"),
      () => bobs.graph.path("user", "boats"),
      () => bobs.graph.export(),
    ]);
    assert.equal((await anns.message(message.id)).content, "My boat is at the lake.");
  });
}

test("no call reads or changes the documents of another user", async () => {
  const label = uniqueId("shared");
  await engram.documents([label, "notes"], { user_id: "ann" }).put("home", { city: "Porto" });
  const bobs = engram.documents([label, "notes"], { user_id: "bob" });
  await assertConflicts([() => bobs.get("home"), () => bobs.delete("home"), () => bobs.history().all(), () => bobs.diff(0)]);
  await assertConflicts([() => bobs.batch([{ get: { key: "home" } }])]);
  assert.equal((await bobs.batch([{ delete: { key: "home" } }]))[0].problem.code, "session_conflict");
  const above = engram.documents([label], { user_id: "bob" });
  assert.deepEqual([(await above.search()).results, await above.namespaces().all()], [[], []]);
});

test("a delete says whether it found something, and takes what reads return", async () => {
  const user = engram.user(uniqueId("ann"));
  const [monday, tuesday] = ["monday", "tuesday"].map((day) => engram.session(uniqueId(day), { user_id: user.id }));
  const documents = engram.documents([uniqueId("notes")]);
  await monday.add("I have a cat called Tom.");
  const [hit] = (await tuesday.search("cat", { scope: "user" })).results;
  const [written] = await tuesday.addAll([["user", "One"], ["user", "Two"]]);
  await Promise.all([user.pin("Prefers trains."), tuesday.pin("Rows."), documents.put("k", {})]);
  const statement = await user.knowledge.state("likes", "trains");
  await user.knowledge.state("lives_in", "Oslo");
  const [[fact], [edge]] = [await tuesday.facts(), await user.knowledge.ask("lives_in")];
  for (
    const call of [
      () => tuesday.forget(hit),
      () => tuesday.forget(written),
      () => tuesday.unpin(fact),
      () => user.unpin("Prefers trains."),
      () => user.knowledge.forget(statement),
      () => user.knowledge.forget(edge),
      () => documents.delete("k"),
      () => tuesday.clear(),
      () => tuesday.delete(),
    ]
  ) assert.deepEqual([await call(), await call()], [true, false], String(call));
  assert.deepEqual([await monday.latest(1), await user.facts(), await user.knowledge.ask()], [[], [], []]);
  assert.equal(await user.knowledge.forget("favourite_colour"), false);
});

test("a second value of a relation brings a warning, unless the program says whether it replaces", async () => {
  const warnings = [];
  const { knowledge } = new Engram({ log: (line) => warnings.push(line) }).user(uniqueId("ann"));
  await knowledge.state("city", "Oslo");
  await knowledge.state("city", "Bergen");
  await knowledge.state("city", "Porto", { replaces: false });
  assert.equal(warnings.filter((line) => line.includes("replaces")).length, 1);
});

test("a search whose answer is too large for the node is read in pages", async () => {
  const fetch = (_, { body }) => {
    const { limit, offset = 0 } = JSON.parse(body);
    if (limit > 50) return Promise.resolve(Response.json({ code: "answer_too_large", detail: "" }, { status: 413 }));
    const results = Array.from({ length: limit }, (_, number) => ({ namespace: ["a"], key: offset + number }));
    return Promise.resolve(Response.json({ results }, { headers: { "Engram-Index": "1" } }));
  };
  const { results } = await new Engram({ url: "http://a:1", fetch }).documents(["a"]).search("q", { top_k: 120, offset: 5 });
  assert.deepEqual(results.map((hit) => hit.key), Array.from({ length: 120 }, (_, number) => 5 + number));
});

test("a context comes in turns and without what the caller has", async () => {
  const user_id = uniqueId("ann");
  let last;
  for (const name of ["a", "b"]) {
    const session = engram.session(`${user_id} ${name}`, { user_id });
    await session.add(`why do the celery workers of ${name} hang?`);
    last = await session.add(`Celery lacks a heartbeat in ${name}.`, { role: "assistant" });
  }
  const options = { user_id, turns: { count: 2 }, without: { sessions: [`${user_id} a`] } };
  const { context } = await engram.context("celery hangs again", { ...options, now: new Date(), as_of: last.index });
  assert.match(context, /heartbeat in b/);
  assert.doesNotMatch(context, /heartbeat in a/);
});

test("a short reply is searched with the end of its conversation", async () => {
  const user_id = uniqueId("ann");
  await engram.session(user_id, { user_id }).add("Plan a picnic by the lake.");
  const { explain } = await engram.user(user_id).context("yes", { conversation: user_id, explain: true });
  assert.equal(explain.query, "Plan a picnic by the lake.\nyes");
});
