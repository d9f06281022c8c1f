// Clients that write, and read what they wrote, while somebody kills nodes of their cluster: no error is caught. ENGRAM_URL has the
// nodes. After a line on standard input each writes some more, and a line on standard output says so. At the end of standard input they
// stop: then every message must be there once, in order, and must have had one event.
import assert from "node:assert/strict";

const { Engram } = await import(`${process.env.ENGRAM_JS}/src/index.js`);
const WRITERS = 2;
const WRITES_BETWEEN = 20;
const THINK_MS = 20;

const runId = Math.random().toString(36).slice(2);
const durationsMs = [];
const written = Array.from({ length: WRITERS }, () => []);
let isStopping = false;
/** How many messages each client is to have when this is told next. */
let goals;

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

async function timed(work) {
  const started = performance.now();
  const result = await work;
  durationsMs.push(performance.now() - started);
  return result;
}

async function write(number) {
  const session = new Engram().session(`${runId} ${number}`); // a client of its own, which reads from a node of its own
  while (!isStopping) {
    const { id, status } = await timed(session.add(`Message ${written[number].length}`));
    assert.equal(status, "created");
    written[number].push(id);
    const [latest] = await timed(session.latest(1));
    assert.equal(latest.id, id, "a read missed what its own client had written");
    if (goals && written.every((ids, position) => ids.length >= goals[position])) {
      goals = undefined;
      console.log("written on");
    }
    await sleep(THINK_MS);
  }
}

/** Count the events of each message, until `signal` is aborted. */
async function countEvents(eventCounts, signal) {
  try {
    for await (const { type, session_id, message_id } of new Engram().events({ signal })) {
      if (type === "MessageAppended" && session_id.startsWith(runId)) {
        eventCounts.set(message_id, (eventCounts.get(message_id) ?? 0) + 1);
      }
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}

const eventCounts = new Map();
const streamController = new AbortController();
const eventCounter = countEvents(eventCounts, streamController.signal);
process.stdin.on("data", () => goals = written.map((ids) => ids.length + WRITES_BETWEEN));
process.stdin.on("end", () => isStopping = true);
await Promise.all(written.map((_, number) => write(number)));

const reader = new Engram({ consistency: "linearizable" });
for (const [number, ids] of written.entries()) {
  const messages = await reader.session(`${runId} ${number}`).messages().all();
  assert.deepEqual(messages.map((each) => each.id), ids);
}
const all = written.flat();
for (let wait = 0; eventCounts.size < all.length && wait < 600; wait++) await sleep(50);
streamController.abort();
await eventCounter;
assert.deepEqual([...eventCounts].sort(), all.map((id) => [id, 1]).sort());
durationsMs.sort((a, b) => a - b);
console.log(JSON.stringify({
  messages: all.length,
  median_ms: Math.round(10 * durationsMs[durationsMs.length >> 1]) / 10,
  longest_ms: Math.round(durationsMs.at(-1)),
}));
