// The behaviours that all clients share (tests/client/behaviours.json), by this one; tests/client/test_behaviours.py explains them.
// ENGRAM_URL is a node, and ENGRAM_JS the folder of the package.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createServer } from "node:net";
import { test } from "node:test";

const client = await import(`${process.env.ENGRAM_JS}/src/index.js`);
const runId = Math.random().toString(36).slice(2);
const LONG_TEXT = "Where is my boat? ".repeat(400);

/** Return a `fetch` that fails as planned, in front of the node. */
function createFaultyFetch(plan, sent) {
  return async (target, init) => {
    sent.push({ host: "node", headers: init.headers });
    const fault = plan.shift();
    if (fault === "request lost") throw new TypeError("fetch failed", { cause: { code: "EHOSTUNREACH" } });
    if (typeof fault === "number") return new Response("", { status: fault });
    const response = await fetch(target, init);
    if (!fault) return response;
    await response.text();
    throw new TypeError("the answer was lost, as planned");
  };
}

/** Return a `fetch` of nodes that answer as told; one with a list of answers gives them in turn. */
function createMockFetch(nodes, sent) {
  const respond = (target) => {
    const { hostname, pathname } = new URL(target);
    const scripted = Array.isArray(nodes[hostname]) ? nodes[hostname].shift() : nodes[hostname];
    const index = { "Engram-Index": "1" };
    if (scripted.cluster && pathname === "/cluster") {
      const members = scripted.cluster.map((each, at) => ({ id: at + 1, addr: "x:1", http_addr: `${each}:1`, voter: true }));
      return Response.json({ members }, { headers: index });
    }
    if (scripted.moved) {
      return new Response(null, { status: 307, headers: { Location: `http://${scripted.moved}:1${pathname}` } });
    }
    const { body, headers, status = body === undefined ? 204 : 200 } = scripted;
    const text = typeof body === "string" ? body : JSON.stringify(body) ?? null;
    return new Response(text, { status, headers: { ...index, ...headers } });
  };
  return (target, init) => {
    sent.push({ host: new URL(target).hostname, headers: init.headers });
    return Promise.resolve(respond(target));
  };
}

/** Return the URL of a port of this machine at which nothing listens. */
function findUnusedUrl() {
  return new Promise((resolve) => {
    const server = createServer().listen(0, "127.0.0.1", () => {
      const { port } = server.address();
      server.close(() => resolve(`http://127.0.0.1:${port}`));
    });
  });
}

/** Return the options of the client for a behaviour. */
async function buildClientOptions({ nodes, known: seedNodes, faults = [], listens, key, timeout_s = 30 }, sent) {
  const options = { key, timeoutMs: 1000 * timeout_s, log: () => {} };
  if (listens === false) return { ...options, url: await findUnusedUrl() };
  if (!nodes) return { ...options, fetch: createFaultyFetch([...faults], sent) };
  const url = (seedNodes ?? Object.keys(nodes)).map((name) => name.includes("//") ? name : `http://${name}:1`);
  return { ...options, url, fetch: createMockFetch(nodes, sent) };
}

/** Return a value with what its words stand for. */
function substitutePlaceholders(value, placeholders) {
  if (Array.isArray(value)) return value.map((each) => substitutePlaceholders(each, placeholders));
  if (value && typeof value === "object") {
    return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, substitutePlaceholders(each, placeholders)]));
  }
  return typeof value === "string" && value in placeholders ? placeholders[value] : value;
}

/** Return whether a result has all that is expected; it may have more fields. */
function matchesExpected(actual, expected) {
  if (expected === null || expected === "") return !actual;
  if (Array.isArray(expected)) {
    return (actual ?? []).length === expected.length &&
      expected.every((each, position) => matchesExpected(actual[position], each));
  }
  if (typeof expected === "object") {
    return Boolean(actual) && Object.entries(expected).every(([name, each]) => matchesExpected(actual[name], each));
  }
  return actual === expected;
}

const toCamelCase = (name) => name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());

/** Return what a call returns. */
async function invoke(targets, { call, with: args = [], named, take }) {
  const [target, method, then] = call.split(".").map(toCamelCase);
  // Options follow the arguments, of which the first may be left out.
  const padding = ["context", "search"].includes(method) && !args.length ? [undefined] : [];
  const result = targets[target][method](...args, ...padding, ...(named ? [named] : []));
  if (take === undefined) return await (then ? result[then]() : result);
  const items = [];
  for await (const each of result) {
    if (items.push(each) === take) break;
  }
  return items;
}

/** Make a call, check what came of it, and return its result. */
async function runStep(targets, step) {
  if (step.fails) {
    await assert.rejects(() => invoke(targets, step), (error) => {
      assert.equal(error.name, step.fails, String(error));
      assert.ok(error instanceof client[step.fails]);
      assert.ok(error.message.includes(step.says ?? ""), error.message);
      if (step.code) assert.equal(error.code, step.code);
      if (step.ids) assert.deepEqual([...error.ids], step.ids);
      return true;
    });
    return;
  }
  const actual = await invoke(targets, step);
  if ("gives" in step) assert.ok(matchesExpected(actual, step.gives), `${step.call} gives ${JSON.stringify(actual)}`);
  if (step.says) assert.ok(JSON.stringify(actual).includes(step.says), JSON.stringify(actual));
  if ("counts" in step) assert.equal(actual.length, step.counts);
  if (step.prints) assert.ok(String(actual).includes(step.prints), String(actual));
  return actual;
}

const behaviours = JSON.parse(readFileSync(new URL("../../tests/client/behaviours.json", import.meta.url), "utf8"));
for (const [number, behaviour] of behaviours.entries()) {
  test(behaviour.name, async () => {
    const sent = [];
    const id = `${behaviour.id ?? "session"} ${runId} ${number}`;
    const engram = new client.Engram(await buildClientOptions(behaviour, sent));
    const targets = {
      engram,
      session: engram.session(id, { user_id: id }),
      other: engram.session(id, { user_id: "x" }),
      next: engram.session(`${id} next`, { user_id: id }),
      user: engram.user(id),
      userKnowledge: engram.user(id).knowledge,
      sessionKnowledge: engram.session(id, { user_id: id }).knowledge,
      documents: engram.documents(["behaviours", `${runId} ${number}`]),
    };
    const many = Array.from({ length: behaviour.many ?? 0 }, (_, position) => ["user", `Message ${position}`]);
    const placeholders = { $id: id, $many: many, $long: LONG_TEXT };
    for (const step of behaviour.do) {
      const result = await runStep(targets, substitutePlaceholders(step, placeholders));
      placeholders.$hit = result?.results?.[0] ?? placeholders.$hit;
    }
    if ("requests" in behaviour) assert.equal(sent.length, behaviour.requests);
    if (behaviour.asked) assert.match(sent.map((each) => each.host).join(""), new RegExp(behaviour.asked));
    for (const [name, value] of Object.entries(behaviour.sends ?? {})) assert.equal(sent.at(-1).headers[name], value);
  });
}
