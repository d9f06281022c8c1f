// Finds the context that an agent had for an answer: its recorded recall, or else the state of memory just before the answer.

import { ignoreForbidden, request } from "./api.js";
import { extractToolCalls, MEMORY_TOOL } from "./messages.js";

/** @import { Context, MessageList, MessageView, RecallList, RecallView, SessionView } from "./answers.d.ts" */
/** @import { Route } from "./router.js" */
/** @typedef {{ route: Route, answer?: MessageView, recall?: RecallView }} ContextRequest */

const PRECEDING_MESSAGES = 20;
const QUERY_MAX = 500;
const RECALLS_MAX = 200;
const LAST_RECALLS = 10;

/** The API parameter for each query parameter of the context screen. Any other is in `more`, a JSON object. */
export const API_PARAMETER_NAMES = {
  q: "query",
  budget: "max_tokens",
  recall: "recall",
  max_matches: "max_matches",
  top: "long_term_top_k",
  threshold: "similarity_threshold",
  scope: "scope",
  at: "as_of",
  now: "now",
  today: "today",
  profile: "profile",
  files: "files",
  summaries: "summaries",
  format: "format",
};

const PROMPT_PARAMETERS = { prompt: "openai", same_agent: true };

/** The query parameters that give what `POST /sessions/ID/prompt` does by default. */
export const PROMPT_SETTINGS = {
  today: "true",
  summaries: "false",
  more: JSON.stringify(PROMPT_PARAMETERS),
};

/**
 * Return the trace of the last context or prompt of a session, if the key may see traces.
 *
 * @param {string} id
 * @param {number | undefined} before A log index.
 * @param {AbortSignal} signal
 */
export async function fetchLastTrace(id, before, signal) {
  const parameters = { session_id: id, before, limit: LAST_RECALLS };
  /** @type {RecallList | null} */
  const list = await request(["recalls"], { parameters, signal }).catch(ignoreForbidden);
  return list?.recalls.find((recall) => recall.kind === "context");
}

/**
 * Return a session's route with the settings of its last trace, if that had no summaries, as that of a prompt.
 *
 * @param {Route} route
 * @param {AbortSignal} signal
 * @returns {Promise<Route>}
 */
export async function applyChatSettings(route, signal) {
  const trace = await fetchLastTrace(route.path[1], undefined, signal);
  if (trace?.parameters.summaries !== false) return route;
  const { query } = recallToRoute(trace);
  for (const name of ["q", "at", "now", "sent"]) query.delete(name);
  return { ...route, query };
}

/**
 * Return the route of the context screen that repeats a recorded recall, with all of its parameters. The link is complete
 * without the trace, and `sent` in it describes the original response.
 *
 * @param {RecallView} recall
 * @returns {Route}
 */
export function recallToRoute(recall) {
  const { session_id: session, parameters: { user_id: user, agent_id: agent } } = recall;
  /** @type {Record<string, unknown>} */
  const more = { ...recall.parameters, query: recall.query, as_of: recall.index, now: recall.now };
  for (const name of recall.json_parameters ?? []) more[name] = JSON.parse(String(more[name]));
  if (session) more.scope ??= "session";
  else delete more[user ? "user_id" : "agent_id"];
  const query = new URLSearchParams();
  for (const [name, parameter] of Object.entries(API_PARAMETER_NAMES)) {
    if ((more[parameter] ?? null) !== null) query.set(name, String(more[parameter]));
    delete more[parameter];
  }
  if (Object.keys(more).length) query.set("more", JSON.stringify(more));
  query.set("sent", `${recall.tokens}-${recall.checksum}`);
  const owner = session ? ["sessions", session] : user ? ["users", String(user)] : ["agents", String(agent)];
  return { path: [...owner, "context"], query };
}

/**
 * Compare a context with the response that the route's trace describes; null if the route repeats no trace.
 *
 * @param {Route} route
 * @param {Context} context
 */
export function compareWithTrace({ query }, context) {
  const [tokens, checksum] = query.get("sent")?.split("-") ?? [];
  if (!tokens) return null;
  const items = [...context.sections, ...context.look_ups ?? []].flatMap((part) => part.items);
  const lines = items.map((item) => `${item.index} ${item.tokens} ${item.id}\n`).join("");
  return {
    tokens: Number(tokens),
    isSame: context.tokens === Number(tokens) && computeCrc32(lines) === Number(checksum),
  };
}

/** @param {string} text */
function computeCrc32(text) {
  let crc = -1;
  for (const byte of new TextEncoder().encode(text)) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0xEDB88320 : 0);
  }
  return ~crc >>> 0;
}

/**
 * Return the route of the context for the answer in the `for` parameter, if any. Other query parameters take precedence.
 *
 * @param {Route} route
 * @param {SessionView} session
 * @param {AbortSignal} signal
 * @returns {Promise<ContextRequest>}
 */
export async function resolveContextRequest(route, session, signal) {
  const { path: [, id], query } = route;
  const answerId = query.get("for");
  if (!answerId) return { route };
  const parameters = { after: answerId, order: "desc", limit: PRECEDING_MESSAGES };
  const [answer, { messages }] = await Promise.all([
    /** @type {Promise<MessageView>} */ (request(["sessions", id, "messages", answerId], { signal })),
    /** @type {Promise<MessageList>} */ (request(["sessions", id, "messages"], { parameters, signal })),
  ]);
  const position = messages.findIndex((message) => message.role === "user");
  const question = messages[position];
  const earlier = messages.slice(position + 1).find((message) => message.role === "assistant" && message.content);
  const turnEnd = await findInterruptedTurnEnd(id, answer, messages, signal);
  const [from, before] = turnEnd ? [turnEnd, turnEnd + 1] : [earlier?.index ?? 0, answer.index];
  const recall = await findRecall(session, question, from, before, signal) ??
    (turnEnd ? await findRecall(session, question, from, answer.index, signal) : undefined);
  const moment = { ...answer, index: before };
  const found = recall ? recallToRoute(recall) : buildRouteBeforeAnswer(session, moment, question, messages);
  for (const [name, value] of query) {
    if (name in API_PARAMETER_NAMES && found.query.get(name) !== value) found.query.delete("sent");
    found.query.set(name, value);
  }
  return { route: found, answer, recall };
}

/**
 * Return the log index of a linked answer's question, or of its last step, if others have written since. A bot reads its prompt as of that.
 *
 * @param {string} id
 * @param {MessageView} answer
 * @param {MessageView[]} preceding
 * @param {AbortSignal} signal
 */
async function findInterruptedTurnEnd(id, { reply_to: link, index }, preceding, signal) {
  if (!link) return 0;
  /** @type {MessageView | null} */
  const last = preceding.find((each) => each.index < index && [each.id, each.reply_to].includes(link)) ??
    await request(["sessions", id, "messages", link], { signal }).catch(() => null);
  return last && preceding.some((each) => each.index > last.index && each.index < index) ? last.index : 0;
}

/**
 * Return the last context that was requested between two log indexes: of the session, or else of its owner. An owner has other
 * conversations, so that context must be for this question, or leave out this session, as the one under way.
 *
 * @param {SessionView} session
 * @param {MessageView | undefined} question
 * @param {number} from
 * @param {number} before
 * @param {AbortSignal} signal
 */
async function findRecall({ session_id: id, user_id: user, agent_id: agent }, question, from, before, signal) {
  const listContexts = async (/** @type {Record<string, string | null>} */ owner) => {
    const parameters = { ...owner, before, limit: RECALLS_MAX };
    /** @type {RecallList | null} */
    const list = await request(["recalls"], { parameters, signal }).catch(ignoreForbidden);
    return list?.recalls.filter((recall) => recall.kind === "context" && recall.index >= from) ?? [];
  };
  const [ofSession] = await listContexts({ session_id: id });
  if (ofSession || !(user || agent)) return ofSession;
  return (await listContexts({ user_id: user })).find(({ session_id: session, query, parameters }) =>
    !session && (parameters.user_id ?? null) === user && (parameters.agent_id ?? agent) === agent &&
    (query === question?.content || JSON.parse(String(parameters.without ?? "{}")).sessions?.includes(id))
  );
}

/**
 * Return the route for the moment before an answer. If one write stored both question and answer, that moment precedes the
 * question too, so the question is passed as `q`.
 *
 * @param {SessionView} session
 * @param {MessageView} answer
 * @param {MessageView | undefined} question
 * @param {MessageView[]} preceding
 * @returns {Route}
 */
function buildRouteBeforeAnswer({ session_id: id, user_id: user, agent_id: agent }, answer, question, preceding) {
  const query = new URLSearchParams({ at: String(answer.index - 1) });
  if (question?.content && question.index >= answer.index) query.set("q", question.content.slice(0, QUERY_MAX));
  // Before its first log entry the session did not exist, so use the context of its user or agent.
  if (preceding.every((message) => message.index === answer.index)) {
    if (user) return { path: ["users", user, "context"], query };
    if (agent) return { path: ["agents", agent, "context"], query };
    query.set("at", String(answer.index));
  }
  if (hasLookUp(preceding) && !query.has("q")) { // only a prompt has the results
    const more = JSON.stringify({ ...PROMPT_PARAMETERS, memory_tool: true });
    for (const [name, value] of Object.entries({ ...PROMPT_SETTINGS, more })) query.set(name, value);
  }
  return { path: ["sessions", id, "context"], query };
}

/**
 * An app's own tool may have the same name, but its results are stored.
 *
 * @param {MessageView[]} messages
 */
function hasLookUp(messages) {
  const results = messages.filter(({ role, content }) => role !== "assistant" && content);
  const stored = JSON.stringify(results.map(({ original }) => original));
  return messages.flatMap(extractToolCalls).some(({ id, name }) =>
    name === MEMORY_TOOL && !stored.includes(`"${id ?? name}"`)
  );
}
