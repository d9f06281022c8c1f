// Knowledge, the export of a user, and the past of documents. ENGRAM_URL is a node.
import assert from "node:assert/strict";
import { test } from "node:test";

const { Engram } = await import(`${process.env.ENGRAM_JS}/src/index.js`);
const engram = new Engram();
const uniqueId = (name) => `${name} ${Math.random().toString(36).slice(2)}`;
const objects = (edges) => edges.map((edge) => edge.to);

test("a statement ends the one before it, until it is forgotten", async () => {
  const { knowledge } = engram.user(uniqueId("ann"));
  await knowledge.state("lives_in", "Porto", { valid_from: new Date("2020-05-01T00:00:00Z") });
  await knowledge.state("likes", "trains");
  const oslo = await knowledge.state("lives_in", "Oslo", { valid_from: "2020-08-01T00:00:00Z" });
  assert.deepEqual(oslo.ended, ["Porto"]);
  assert.deepEqual(objects(await knowledge.ask("lives_in")), ["Oslo"]);
  assert.deepEqual(objects(await knowledge.ask(undefined, { valid_at: new Date("2020-06-01") })), ["Porto"]);
  assert.deepEqual(objects(await knowledge.ask("lives_in", { as_of: oslo.index - 1 })), ["Porto"]);
  assert.deepEqual(objects(await knowledge.history("lives_in")), ["Porto", "Oslo"]);
  await knowledge.forget(oslo.id);
  assert.deepEqual(objects(await knowledge.ask("lives_in")), ["Porto"]);
});

test("a statement whose answer was lost counts once", async () => {
  let losses = 1;
  const lossyFetch = async (target, init) => {
    const response = await fetch(target, init);
    if (losses-- <= 0) return response;
    await response.text();
    throw new TypeError("the answer was lost, as planned");
  };
  const { knowledge } = new Engram({ fetch: lossyFetch }).user(uniqueId("ann"));
  await knowledge.state("likes", "trains");
  assert.deepEqual((await knowledge.ask()).map((edge) => edge.sources.length), [1]);
});

test("more statements than a request or a page holds are all there, and an error says how many were written", async () => {
  const { knowledge } = engram.user(uniqueId("ann"));
  const many = Array.from({ length: 205 }, (_, position) => ({ relation: "likes", object: `thing ${position}` }));
  assert.equal((await knowledge.stateAll(many)).length, 205);
  assert.deepEqual(objects(await knowledge.ask()), many.map((each) => each.object));
  const invalid = [...many.slice(0, 100), { relation: "", object: "" }];
  await assert.rejects(() => knowledge.stateAll(invalid), { name: "InvalidError", message: /the first 100 statements/ });
  await assert.rejects(() => knowledge.stateAll(["likes"]), { name: "InvalidError" });
});

test("what a session knows is a graph, which it can share", async () => {
  const [user_id, ana, firm] = [uniqueId("ann"), uniqueId("Ana"), uniqueId("Firm")];
  const session = engram.session(uniqueId("graph"), { user_id });
  await session.knowledge.state("works_at", firm, { subject: ana });
  assert.equal((await session.view()).user_id, user_id);
  assert.equal((await session.view()).title, null);
  assert.deepEqual((await session.graph.related(ana)).map((each) => each.name), [firm]);
  assert.deepEqual(await session.graph.related("nobody"), []);
  assert.equal(await session.graph.path(firm, ana), null);
  assert.equal((await session.graph.path(firm, ana, { direction: "any" })).length, 1);
  assert.deepEqual(objects((await session.graph.export()).edges), [firm]);
  assert.deepEqual(await engram.shared.related(ana), []);
  await session.setVisibility("Shared");
  assert.deepEqual(await engram.shared.sources(ana), [session.id]);
  assert.deepEqual(objects(await engram.shared.path(ana, firm)), [firm]);
  assert.ok(objects((await engram.shared.view()).edges).includes(firm));
  assert.ok(Array.isArray(await engram.shared.conflicts()));
  await session.delete();
});

async function readText(chunks) {
  const all = [];
  for await (const chunk of chunks) all.push(chunk);
  return await new Blob(all).text();
}

test("the export of a user has that user's words alone", async () => {
  const user_id = uniqueId("ann");
  await engram.session(uniqueId("hers"), { user_id }).add("Where is my boat?");
  await engram.session(uniqueId("his"), { user_id: uniqueId("bob") }).add("Where is my bicycle?");
  const lines = await readText(engram.user(user_id).export());
  assert.ok(lines.includes("my boat") && !lines.includes("my bicycle"), lines);
});

test("an export that breaks off says so", async () => {
  const body = new ReadableStream({ pull: (controller) => controller.error(new TypeError("terminated")) });
  const fetch = () => Promise.resolve(new Response(body, { headers: { "Engram-Index": "1" } }));
  await assert.rejects(() => readText(new Engram({ url: "http://a:1", fetch }).user("ann").export()), {
    name: "UnavailableError",
  });
});

test("each version of a document is an event, and two moments can be compared", async () => {
  const documents = engram.documents(["past", uniqueId("ann")]);
  const first = await documents.put("home", { city: "Porto" });
  await documents.put("home", { city: "Oslo" });
  const versions = (await documents.history({ order: "desc" }).all()).filter((event) => event.type === "RecordPut");
  assert.deepEqual(versions.map((event) => event.value.city), ["Oslo", "Porto"]);
  const { changed } = await documents.diff(first);
  assert.deepEqual(changed.map((each) => [each.value_before.city, each.value.city]), [["Porto", "Oslo"]]);
});
