// Sessions for the tests. ENGRAM_URL is a node.
import { setTimeout } from "node:timers/promises";
import { Engram } from "engram-js";

export const PICTURE = "iVBORw0KGgoA";
export const LARGE_PICTURE = PICTURE.repeat(200_000);

/** Return a new user's chat, a function for the lines that it has stored, and the client's warnings. */
export function openChat(settings = {}) {
  const warnings = [];
  const user = new Engram({ log: (line) => warnings.push(line), ...settings }).user(crypto.randomUUID());
  const chat = user.session(crypto.randomUUID());
  const format = ({ role, content, original }) =>
    `${role}: ${[content, ...(original?.tool_calls ?? []).map((call) => `${call.function.name}()`)].filter(Boolean).join(" ")}`;
  return { user, chat, warnings, stored: async () => (await chat.messages().all()).map(format) };
}

/** Return when `condition` holds; fail if it does not within ten seconds. */
export async function waitFor(condition) {
  const deadline = AbortSignal.timeout(10_000);
  while (!await condition()) await setTimeout(5, undefined, { signal: deadline });
}

/** Return a `fetch` for a provider's client, which answers with `reply(body)` and keeps the bodies. */
export function recordRequests(reply) {
  const bodies = [];
  const fetch = (_url, { body }) => {
    bodies.push(JSON.parse(body));
    return Promise.resolve(Response.json(reply(bodies.at(-1), bodies.length)));
  };
  return { fetch, bodies };
}

export const claudeReply = (content = [{ type: "text", text: "Nice." }]) => ({
  id: `msg_${crypto.randomUUID()}`,
  type: "message",
  role: "assistant",
  model: "claude-sonnet-5-5",
  content,
  stop_reason: content.at(-1).type === "tool_use" ? "tool_use" : "end_turn",
  usage: { input_tokens: 1, output_tokens: 1 },
});
