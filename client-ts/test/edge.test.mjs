// What edge workers and callers with an AbortSignal need, which no other client has to do.
import assert from "node:assert/strict";
import { test } from "node:test";

const { Engram, EngramError } = await import(`${process.env.ENGRAM_JS}/src/index.js`);

const jsonResponse = (value) => Response.json(value, { headers: { "Engram-Index": "1" } });

/** Run `work` while globals have other values. */
async function withGlobals(globals, callback) {
  const originals = Object.fromEntries(Object.keys(globals).map((name) => [name, globalThis[name]]));
  Object.assign(globalThis, globals);
  try {
    return await callback();
  } finally {
    Object.assign(globalThis, originals);
  }
}

test("a client can be created while a module loads, when edge workers allow no timers and requests", async () => {
  const refuse = () => assert.fail("not allowed here");
  const random = Math.random;
  Math.random = refuse;
  try {
    const make = async () => new (await import(`${process.env.ENGRAM_JS}/src/index.js?again`)).Engram({ url: "http://a:1" });
    assert.ok(await withGlobals({ fetch: refuse, setTimeout: refuse }, make));
  } finally {
    Math.random = random;
  }
});

test("a request has no `cache` where a worker does not know it, and `fetch` is called as a function", async () => {
  let sent;
  const Request = class {
    constructor(_, { cache }) {
      if (cache) throw new Error("The 'cache' field on 'RequestInitializerDict' is not implemented.");
    }
  };
  const fetch = function (_, init) {
    assert.equal(this, undefined);
    sent = Object.keys(init).sort();
    return Promise.resolve(jsonResponse({ facts: [] }));
  };
  const fresh = await import(`${process.env.ENGRAM_JS}/src/http.js?fresh`);
  await withGlobals(
    { Request },
    () => fresh.send(fetch, { url: "http://a:1", init: { method: "GET", headers: {} }, idleTimeoutMs: 9 }),
  );
  assert.deepEqual(sent, ["headers", "method", "redirect", "signal"]);
});

test("a write that never reached a node is known not to be done, also as Bun words it", async () => {
  const fetch = () => Promise.reject(Object.assign(new Error("Unable to connect."), { code: "ConnectionRefused" }));
  const session = new Engram({ url: "http://a:1", fetch, timeoutMs: 20, log: () => {} }).session("s");
  await assert.rejects(() => session.add("Hi"), { name: "UnavailableError" });
});

test("an attempt that the timeout cuts short does not hide what the node said before", async () => {
  const responses = [Response.json({ code: "no_leader", detail: "none leads", status: 503 }, { status: 503 })];
  const silent = ({ signal }) => new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)));
  const fetch = (_, init) => responses.length ? Promise.resolve(responses.pop()) : silent(init);
  const session = new Engram({ url: "http://a:1", fetch, timeoutMs: 500, log: () => {} }).session("s");
  await assert.rejects(() => session.facts(), { name: "UnavailableError", code: "no_leader", message: /503 none leads/ });
});

test("a time says in whose day it is", async () => {
  let sent;
  const fetch = (_url, { body }) => {
    sent = JSON.parse(body).now;
    return Promise.resolve(jsonResponse({ context: "" }));
  };
  const now = new Date("2026-05-01T09:30:00Z");
  await new Engram({ url: "http://a:1", fetch }).session("s").context("When?", { now });
  assert.match(sent, /^2026-0[45]-[0-9T:.]+[+-]\d\d:\d\d$/);
  assert.equal(new Date(sent).getTime(), now.getTime());
});

test("ids that `fetch` takes for steps in the path are refused", async () => {
  const session = new Engram({ url: "http://a:1", fetch: () => assert.fail("nothing is sent") }).session("s");
  for (const id of ["", ".", ".."]) await assert.rejects(() => session.forget(id), { name: "InvalidError" });
});

test("an abort ends a wait at once, with the caller's reason, and leaves no listener on the signal", async () => {
  const controller = new AbortController();
  const listeners = new Set();
  const { signal } = controller;
  const [add, remove] = [signal.addEventListener.bind(signal), signal.removeEventListener.bind(signal)];
  signal.addEventListener = (type, each, options) => (listeners.add(each), add(type, each, options));
  signal.removeEventListener = (type, each) => (listeners.delete(each), remove(type, each));
  const busy = new Response("", { status: 503, headers: { "Retry-After": "20" } });
  const responses = [jsonResponse({ facts: [] }), busy];
  const session = new Engram({ url: "http://a:1", fetch: () => Promise.resolve(responses.shift()) }).session("s");
  await session.facts({ signal });
  assert.equal(listeners.size, 0);
  setTimeout(() => controller.abort(new Error("enough")), 20);
  await assert.rejects(() => session.facts({ signal }), { message: "enough" });
  assert.equal(listeners.size, 1, "only that of the wait, which the signal removed itself");
});

test("an overloaded read pauses before it asks the next member", async () => {
  const controller = new AbortController();
  const problem = { type: "x", title: "x", status: 503, detail: "busy", code: "overloaded", request_id: "r" };
  let requestCount = 0;
  const fetch = () => {
    requestCount += 1;
    setTimeout(() => controller.abort(new Error("enough")), 50);
    return Promise.resolve(new Response(JSON.stringify(problem), { status: 503, headers: { "Retry-After": "10" } }));
  };
  const session = new Engram({ url: ["http://a:1", "http://b:1"], fetch }).session("s");
  await assert.rejects(() => session.facts({ signal: controller.signal }), { message: "enough" });
  assert.equal(requestCount, 1);
});

test("an overloaded write pauses, and asks only the same node", async () => {
  const problem = { type: "x", title: "x", status: 503, detail: "busy", code: "overloaded", request_id: "r" };
  const hosts = [];
  const fetch = (url) => {
    hosts.push(new URL(url).host);
    return Promise.resolve(new Response(JSON.stringify(problem), { status: 503, headers: { "Retry-After": "1" } }));
  };
  const session = new Engram({ url: ["http://a:1", "http://b:1"], fetch, timeoutMs: 2_000 }).session("s");
  await assert.rejects(() => session.add("Is the ferry late?"), { code: "overloaded" });
  assert.deepEqual(hosts, [hosts[0], hosts[0]]);
});

test("a slow write is not given up at a member that was overloaded", async () => {
  const problem = { type: "x", title: "x", status: 503, detail: "busy", code: "overloaded", request_id: "r" };
  const hosts = [];
  const fetch = async (url, { signal }) => {
    if (hosts.push(new URL(url).host) === 1) return new Response(JSON.stringify(problem), { status: 503 });
    await new Promise((resolve) => setTimeout(resolve, 3_300));
    signal.throwIfAborted();
    return jsonResponse({ messages: [{ id: "m1", index: 1, status: "created" }] });
  };
  await new Engram({ url: ["http://a:1", "http://b:1"], fetch }).session("s").add("Is the ferry late?");
  assert.deepEqual(hosts, [hosts[0], hosts[0]]);
});

test("an abort ends a stream of events, on which nothing happens", async () => {
  const controller = new AbortController();
  const events = new Engram().events({ after: Number.MAX_SAFE_INTEGER, signal: controller.signal });
  setTimeout(() => controller.abort(new Error("enough")), 200);
  await assert.rejects(async () => {
    for await (const event of events) assert.fail(`nothing can have happened: ${event.type}`);
  }, { message: "enough" });
});

test("a key that changes is asked for at each request, and no error repeats it", async () => {
  const sent = [];
  const fetch = (_, { headers }) => {
    sent.push(headers.Authorization);
    return Promise.resolve(jsonResponse({ facts: [] }));
  };
  const keys = ["one", "two", "not a key"];
  const session = new Engram({ url: "http://a:1", fetch, key: () => Promise.resolve(keys.shift()) }).session("s");
  await session.facts();
  await session.facts();
  assert.deepEqual(sent, ["Bearer one", "Bearer two"]);
  await assert.rejects(() => session.facts(), (error) => error instanceof EngramError && !error.message.includes("not a key"));
});

test("where a browser hides the address in a redirect, the cluster names the leader", async () => {
  const sent = [];
  const fetch = (target) => {
    const { hostname, pathname } = new URL(target);
    sent.push(hostname);
    if (pathname === "/cluster") {
      return Promise.resolve(
        jsonResponse({ leader_id: 2, members: [{ id: 1, http_addr: "a:1" }, { id: 2, http_addr: "b:1" }] }),
      );
    }
    if (hostname === "b") return Promise.resolve(new Response(null, { status: 204, headers: { "Engram-Index": "1" } }));
    return Promise.resolve({ type: "opaqueredirect", status: 0, ok: false, headers: new Headers(), body: null });
  };
  await new Engram({ url: "http://a:1", fetch }).session("s").forget("m");
  assert.deepEqual(sent, ["a", "a", "b"]);
});
